/** Creates and deletes nodes and Deployments, and waits until the controllers have acted on them. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ApiServer } from "./api-server.ts";
import type { ControlPlane } from "./control-plane.ts";
import { forEachConcurrently } from "./objects.ts";

export const PODS = "/api/v1/namespaces/default/pods";
const NODES = "/api/v1/nodes";
const DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments";
const REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets";
/** The format that kubectl requests. It costs the API server much less than whole objects in JSON. */
const TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1";
const REPLICAS_MAX = 100;
export const PODS_PER_NODE_MAX = 110;
const POLL_MS = 1_000;
const PROGRESS_MS = 10_000;
/** Time without progress after which a wait fails. The controllers retry for up to a minute after an outage. */
const STALL_MS_MAX = 180_000;

/** The columns that `kubectl get` shows for an object. The first is its name. */
export type Row = readonly (string | number)[];

interface Table {
  readonly metadata: { readonly continue?: string; readonly remainingItemCount?: number };
  readonly rows: readonly { readonly cells: Row }[];
}

export const namesOf = (kind: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${kind}-${String(i).padStart(5, "0")}`);

/** Returns the metadata and specification of a pod of typical size. */
export function podTemplate(app: string): { readonly metadata: object; readonly spec: object } {
  const container = {
    name: "server",
    image: "registry.example/server:1.0",
    ports: [{ name: "http", containerPort: 8080 }],
    env: namesOf("SETTING", 8).map((name) => ({ name, value: `the value of ${name} for ${app}` })),
    resources: { requests: { cpu: "100m", memory: "128Mi" }, limits: { memory: "256Mi" } },
    readinessProbe: { httpGet: { path: "/ready", port: "http" } },
  };
  return { metadata: { labels: { app } }, spec: { containers: [container] } };
}

async function readPage(server: ApiServer, path: string, limit: number, next = ""): Promise<Table> {
  const query = `includeObject=None&limit=${limit}&continue=${encodeURIComponent(next)}`;
  return JSON.parse(await server.expect("GET", `${path}?${query}`, undefined, { accept: TABLE })) as Table;
}

/** Lists the current objects at `path`. A page size of 0 lists them in one request. */
export async function listRows(server: ApiServer, path: string, pageSize = 0): Promise<Row[]> {
  const pages = [await readPage(server, path, pageSize)];
  for (let next = pages[0]!.metadata.continue; next; next = pages.at(-1)!.metadata.continue)
    pages.push(await readPage(server, path, pageSize, next));
  return pages.flatMap(({ rows }) => rows.map(({ cells }) => cells));
}

export class Workload {
  readonly #plane: ControlPlane;
  readonly #server: ApiServer;

  constructor(plane: ControlPlane) {
    this.#plane = plane;
    this.#server = plane.apiServer;
  }

  /** Creates nodes, and waits until they are ready. */
  async createNodes(count: number): Promise<void> {
    const capacity = { cpu: "32", memory: "256Gi", pods: String(PODS_PER_NODE_MAX) };
    await forEachConcurrently(namesOf("node", count), (name) =>
      this.#server.expect("POST", NODES, {
        metadata: { name, labels: { "kubernetes.io/hostname": name, "kubernetes.io/os": "linux" } },
        status: { capacity, allocatable: capacity },
      }),
    );
    await this.#waitFor("ready nodes", count, async () => {
      const rows = await listRows(this.#server, NODES);
      return rows.filter(([, status]) => status === "Ready").length;
    });
  }

  /** Creates Deployments with `count` replicas in total, and waits until all replicas are available. */
  async createPods(count: number): Promise<void> {
    let remaining = count;
    await forEachConcurrently(namesOf("app", Math.ceil(count / REPLICAS_MAX)), (name) => {
      const replicas = Math.min(remaining, REPLICAS_MAX);
      remaining -= replicas;
      return this.#server.expect("POST", DEPLOYMENTS, {
        metadata: { name },
        spec: { replicas, selector: { matchLabels: { app: name } }, template: podTemplate(name) },
      });
    });
    await this.#waitFor("available pods", count, async () => {
      const rows = await listRows(this.#server, DEPLOYMENTS);
      return rows.reduce((sum, [, , , available]) => sum + Number(available), 0);
    });
  }

  /** Deletes the Deployments, and waits until the garbage collector and the nodes have removed their pods. */
  async deletePods(): Promise<void> {
    await this.#server.expect("DELETE", DEPLOYMENTS);
    await this.#waitFor("pods", 0, () => this.#count(PODS));
    await this.#waitFor("ReplicaSets", 0, () => this.#count(REPLICA_SETS));
  }

  async #count(path: string): Promise<number> {
    const { metadata, rows } = await readPage(this.#server, path, 1);
    return rows.length + (metadata.remainingItemCount ?? 0);
  }

  async #waitFor(what: string, expected: number, read: () => Promise<number>): Promise<void> {
    let printedMs = performance.now();
    let changedMs = printedMs;
    for (let last: number | undefined; ; await sleep(POLL_MS)) {
      this.#plane.assertRunning();
      const count = await read();
      if (count === expected) return;
      const nowMs = performance.now();
      if (count !== last) [last, changedMs] = [count, nowMs];
      if (nowMs - changedMs > STALL_MS_MAX)
        throw new Error(
          `expected ${expected} ${what}, but the count has been ${count} for ${STALL_MS_MAX} ms`,
        );
      if (nowMs - printedMs < PROGRESS_MS) continue;
      console.log(`     ${count} ${what}, waiting for ${expected}`);
      printedMs = nowMs;
    }
  }
}
