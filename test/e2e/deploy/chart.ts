/** Renders the Helm chart, and describes the parts of Kubernetes' objects that the tests read. */
import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { run } from "./tools.ts";

export const CHART = "deploy/kubernetes";
export const NAMESPACE = "test";

interface Container {
  readonly command: readonly [string, ...string[]];
  readonly args?: readonly string[];
  readonly image: string;
  readonly env: readonly { name: string; value?: string }[];
}

export interface PodTemplate {
  readonly metadata: { readonly labels: Record<string, string> };
  readonly spec: {
    readonly affinity: object;
    readonly volumes: readonly { name: string }[];
    readonly containers: readonly [Container];
  };
}

interface Kinds {
  Certificate: { spec: { commonName: string } };
  ConfigMap: { data: Record<string, string> };
  CronJob: { spec: { concurrencyPolicy: string; jobTemplate: { spec: { template: PodTemplate } } } };
  Deployment: { spec: { strategy: { type: string }; template: PodTemplate } };
  Job: { metadata: { annotations: Record<string, string> }; spec: { template: PodTemplate } };
  NetworkPolicy: {
    spec: {
      ingress: { ports: [{ port: number }]; from?: { podSelector?: { matchLabels?: object } }[] }[];
    };
  };
  PodDisruptionBudget: { spec: { minAvailable?: number } };
  PrometheusRule: { spec: object };
  ServiceMonitor: { spec: { endpoints: { relabelings: { replacement?: string }[] }[] } };
  StatefulSet: { spec: { template: PodTemplate } };
}

/** Converts settings such as "replicas=5" to Helm's arguments. */
export const helmArguments = (settings: readonly string[]): string[] => [
  `--namespace=${NAMESPACE}`,
  ...settings.map((setting) => `--set=${setting}`),
];

/** Returns the manifests of a release named "metastore". */
export const render = (settings: readonly string[], ...flags: string[]): Promise<string> =>
  run("helm", "template", "metastore", CHART, ...helmArguments(settings), ...flags);

/** Returns the object whose name is the release's name followed by `suffix`. */
export function objectOf<Kind extends keyof Kinds>(manifests: string, kind: Kind, suffix = ""): Kinds[Kind] {
  const name = `metastore${suffix}`;
  const document = parseAllDocuments(manifests).find(
    (each) => each.get("kind") === kind && each.getIn(["metadata", "name"]) === name,
  );
  return document?.toJS() ?? assert.fail(`the chart rendered no ${kind} named ${name}`);
}

/** Returns a definition of a custom resource that accepts any fields. */
export function permissiveDefinition(apiVersion: string, kind: string): object {
  const [group, version] = apiVersion.split("/");
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{ name: version, served: true, storage: true, schema }],
    },
  };
}
