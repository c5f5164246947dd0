/** Renders the Helm chart, and describes the parts of Kubernetes' objects that the tests read. */
import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { run } from "./tools.ts";

export const CHART = "deploy/kubernetes";
export const NAMESPACE = "test";

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

export interface ContainerSpec {
  readonly command: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string };
      readonly secretKeyRef?: { readonly name: string; readonly key: string };
    };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly resources: { readonly limits: { readonly memory: string } };
  readonly volumeMounts: readonly {
    readonly name: string;
    readonly mountPath: string;
    readonly readOnly?: boolean;
  }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

export interface PodTemplate {
  readonly spec: {
    readonly containers: readonly [ContainerSpec];
    readonly securityContext: { readonly runAsUser: number; readonly fsGroup: number };
    readonly volumes: readonly {
      readonly name: string;
      readonly configMap?: { readonly name: string };
      readonly secret?: { readonly secretName: string };
      readonly persistentVolumeClaim?: { readonly claimName: string };
    }[];
  };
}

interface Kinds {
  ConfigMap: { data: Record<string, string> };
  CronJob: { spec: { jobTemplate: { spec: { template: PodTemplate } } } };
  PrometheusRule: { spec: object };
  ServiceMonitor: { spec: { endpoints: { relabelings: { replacement?: string }[] }[] } };
  StatefulSet: {
    spec: { replicas: number; minReadySeconds: number; serviceName: string; template: PodTemplate };
  };
}

/** Converts settings such as "replicas=5" to Helm's arguments. */
export const helmArguments = (settings: readonly string[]): string[] => [
  `--namespace=${NAMESPACE}`,
  ...settings.map((setting) => `--set=${setting}`),
];

/** Returns the manifests of a release named "metastore". */
export const render = (settings: readonly string[]): Promise<string> =>
  run("helm", "template", "metastore", CHART, ...helmArguments(settings));

/** Returns the first object of a kind in the manifests. */
export function objectOf<Kind extends keyof Kinds>(manifests: string, kind: Kind): Kinds[Kind] {
  const document = parseAllDocuments(manifests).find((each) => each.get("kind") === kind);
  return document?.toJS() ?? assert.fail(`the chart rendered no ${kind}`);
}
