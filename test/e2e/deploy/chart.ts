/** Renders the Helm chart, and describes the parts of Kubernetes' objects that the tests read. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { parseAllDocuments } from "yaml";
import { run } from "./tools.ts";

export const CHART = "deploy/kubernetes";
export const NAMESPACE = "test";

interface Container {
  readonly command: readonly [string, ...string[]];
  readonly args?: readonly string[];
  readonly env: readonly {
    name: string;
    value?: string;
    valueFrom?: { configMapKeyRef?: { name: string; key: string } };
  }[];
}

interface PodTemplate {
  readonly metadata: { readonly labels: Record<string, string> };
  readonly spec: {
    readonly containers: readonly [Container];
  };
}

interface Kinds {
  Certificate: { spec: { commonName: string } };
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

/**
 * Returns the `metastore` command that a hook's Job runs. If a script precedes the command, this runs the script, and
 * throws if it fails.
 *
 * @param installed - The manifests of the release at the time of the hook. By default, no release exists.
 */
export function commandOf(manifests: string, hook: string, installed?: string): string {
  const [{ command, args, env }] = objectOf(manifests, "Job", `-${hook}`).spec.template.spec.containers;
  if (args === undefined) return command.join(" ");
  const variables: Record<string, string | undefined> = { PATH: process.env["PATH"] };
  for (const { name, valueFrom } of env) {
    const source = valueFrom?.configMapKeyRef;
    if (source === undefined || installed === undefined) continue;
    variables[name] = objectOf(installed, "ConfigMap", source.name.replace("metastore", "")).data[source.key];
  }
  const [program, ...script] = command;
  const options = { env: variables, encoding: "utf8", stdio: "pipe" } as const;
  return execFileSync(program, [...script, "echo", ...args], options).trim();
}
