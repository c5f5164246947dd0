/** Names the Kubernetes object that a step writes. The names come from the key, and no value is decoded. */

import { toBytes } from "../../lib/bytes.ts";
import { keyText } from "../cli/output/escape.ts";
import type { Step } from "./plan.ts";

/** A key of kube-apiserver: an API group if the resource is not built in, the resource, any namespace, and the name. */
const KEY = /^\/registry\/(?:([^/.]+\.[^/]+)\/)?(services\/[^/]+|[^/]+)\/(?:([^/]+)\/)?([^/]+)$/;
/** The start of a value in protobuf, encrypted, or in JSON. Other applications use `/registry/` too. */
const VALUE_START = /^(k8s|\{"(apiVersion|kind)")/;

/** The resources that kubectl names differently than their keys do. */
const resources = new Map([
  ["services/specs", "services"],
  ["services/endpoints", "endpoints"],
  ["minions", "nodes"],
  ["controllers", "replicationcontrollers"],
  ["ingress", "ingresses"],
]);

export interface KubernetesObject {
  readonly resource: string;
  readonly namespace?: string;
  readonly name: string;
}

export function kubernetesObjectOf({ key, before, after }: Step): KubernetesObject | undefined {
  if (!VALUE_START.test(after ?? before ?? "")) return undefined;
  const [, group, stored, namespace, name] = KEY.exec(keyText(toBytes(key))) ?? [];
  if (stored === undefined || name === undefined) return undefined;
  const resource = group === undefined ? (resources.get(stored) ?? stored) : `${stored}.${group}`;
  return { resource, ...(namespace !== undefined && { namespace }), name };
}
