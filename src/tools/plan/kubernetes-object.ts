/** Names the Kubernetes object that a step writes. The names come from the key, and no value is decoded. */

import { toBytes } from "../../lib/bytes.ts";
import { type KubernetesObject, parseKubernetesKey } from "../../undo/index.ts";
import { keyText } from "../cli/output/escape.ts";
import type { Step } from "./plan.ts";

/** The start of a value in protobuf, encrypted, or in JSON. Other applications use `/registry/` too. */
const VALUE_START = /^(k8s|\{"(apiVersion|kind)")/;

export function kubernetesObjectOf({ key, before, after }: Step): KubernetesObject | undefined {
  return VALUE_START.test(after ?? before ?? "") ? parseKubernetesKey(keyText(toBytes(key))) : undefined;
}
