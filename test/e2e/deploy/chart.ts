/** Renders the Helm chart, and describes the parts of Kubernetes' objects that the tests read. */
import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { run } from "./tools.ts";

export const CHART = "deploy/kubernetes";
export const NAMESPACE = "test";

interface PodTemplate {
  readonly metadata: { readonly labels: Record<string, string> };
  readonly spec: {
    readonly containers: readonly [{ readonly command: readonly string[] }];
  };
}

interface Kinds {
  ConfigMap: { data: Record<string, string> };
  CronJob: { spec: { concurrencyPolicy: string; jobTemplate: { spec: { template: PodTemplate } } } };
  Deployment: { spec: { strategy: { type: string }; template: PodTemplate } };
  Job: { spec: { template: PodTemplate } };
  NetworkPolicy: {
    spec: {
      ingress: { ports: [{ port: number }]; from?: { podSelector?: { matchLabels?: object } }[] }[];
    };
  };
  PodDisruptionBudget: { spec: { minAvailable?: number } };
  PrometheusRule: { spec: object };
  Secret: { data: Record<string, string> };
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

/** Returns the command line of a hook's Job. */
export const commandOf = (manifests: string, hook: string): string =>
  objectOf(manifests, "Job", `-${hook}`).spec.template.spec.containers[0].command.join(" ");
