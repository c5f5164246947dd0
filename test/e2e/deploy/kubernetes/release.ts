/** Reads the state of the scenario's Helm release from Kubernetes, and connects to its members. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import { run } from "../tools.ts";
import { workFolder } from "./guide.ts";
import { kubectl, list } from "./kubectl.ts";

export const NAMESPACE = "scenario";
export const SERVICE_HOST = `metastore.${NAMESPACE}.svc.cluster.local`;
/** Timeout of the calls that set up or check a step. */
const CALL_TIMEOUT_MS = 60_000;

export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly spec: {
    readonly nodeName: string;
    readonly containers: readonly [{ readonly image: string }];
  };
  readonly status: {
    readonly phase: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly containerStatuses?: readonly [{ readonly restartCount: number }];
  };
}

export const hostOf = (pod: string): string => `${pod}.metastore-headless.${NAMESPACE}.svc.cluster.local`;
export const memberNames = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `metastore-${i}`);
export const readWorkFile = (name: string): string => readFileSync(join(workFolder, name), "utf8");

export const podsOf = (component: "member" | "archiver"): Promise<Pod[]> =>
  list("pods", `--selector=app.kubernetes.io/component=${component}`);

export async function memberPod(name: string): Promise<Pod> {
  const pods = await podsOf("member");
  return pods.find(({ metadata }) => metadata.name === name) ?? assert.fail(`the pod ${name} does not exist`);
}

export const isReady = ({ status }: Pod): boolean =>
  status.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;

/** Returns a value that changes if a member's pod is replaced or its container restarts. */
export async function incarnations(): Promise<string[]> {
  return (await podsOf("member")).map(
    ({ metadata, status }) =>
      `${metadata.name} ${metadata.uid} ${status.containerStatuses?.[0].restartCount ?? 0}`,
  );
}

/** Returns the members' pod template as text. It is empty if the release does not exist. */
export const podTemplate = (): Promise<string> =>
  kubectl("get", "statefulset/metastore", "--ignore-not-found", "--output=jsonpath={.spec.template}");

/** Returns the number of the release's latest revision. */
export async function latestRevision(): Promise<number> {
  return JSON.parse(await run("helm", "get", "metadata", "metastore", "--output=json")).revision;
}

/** Connects to a host of the release with the certificate of this name. */
export function connectAs(name: string, host = SERVICE_HOST): MetaStoreClient {
  const [ca, cert, key] = [readWorkFile("ca.pem"), readWorkFile(`${name}.pem`), readWorkFile(`${name}.key`)];
  return connect({ endpoints: host, timeoutMs: CALL_TIMEOUT_MS, tls: { ca, cert, key } });
}

/** Returns a function that connects to a host of the release, as the guide's application if the members use TLS. */
export async function connector(): Promise<(host: string) => MetaStoreClient> {
  const hasTls = (await podTemplate()).includes("metastore-server-tls");
  return (host) =>
    hasTls ? connectAs("webapp", host) : connect({ endpoints: host, timeoutMs: CALL_TIMEOUT_MS });
}

/** Returns the pods, the latest warnings and the end of each pod's log, for the report of a failure. */
export async function describeRelease(): Promise<string> {
  const reports = [
    ["get", "pods,persistentvolumeclaims", "--output=wide"],
    ["events", "--types=Warning"],
    ["logs", "--selector=app.kubernetes.io/instance=metastore", "--prefix", "--tail=10", "--ignore-errors"],
  ].map((args) => kubectl(...args, "--request-timeout=20s").catch(String));
  const lastLines = (text: string): string => text.split("\n").slice(-100).join("\n");
  return (await Promise.all(reports)).map(lastLines).join("\n");
}
