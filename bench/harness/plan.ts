/** Defines the workloads, and turns the command-line options into the list of points to measure. */

import type { Engine, Security } from "./server-under-test.ts";

/** The report's tables of workloads. */
export type Section = "production" | "kubernetes" | "small" | "large" | "during" | "bulk";

/** Returns whether a section reports the time and CPU of one long operation instead of a throughput. */
export const isLongOperation = (section: Section): boolean => section === "during" || section === "bulk";

export interface Workload {
  readonly title: string;
  readonly section: Section;
  /** Default client counts (watcher counts for `watch`). */
  readonly clients: readonly number[];
  /** The load generator's name for the workload, if it differs. */
  readonly generatorName?: string;
  /** Whether a single member is measured with RocksDB as well as with the memory engine by default. */
  readonly hasRocksDb?: true;
  /** Whether the workload runs only if `--only` names it. */
  readonly isOptional?: true;
  /** Whether the workload is omitted by default if `--members` or `--tls` is set, because it has its own transport. */
  readonly hasOwnTransport?: true;
  /** Number of keys to preload and access, instead of `--keys`. */
  readonly keys?: number;
  /** Size of a value. Defaults to 256. */
  readonly valueBytes?: number;
  readonly security?: Security;
  /** Default size of the cluster, if it is not 1. */
  readonly members?: number;
  /** Workloads of the same group run on the same servers, in order. Other workloads get new servers. */
  readonly group?: string;
}

const CLUSTER_MEMBERS = 3;
/** From this number of clients, each client of the production cluster has its own connection. */
const OWN_CONNECTION_CLIENTS_MIN = 1_000;

const production = {
  section: "production",
  clients: [1, 10, 100, 1_000],
  security: "mutual TLS",
  members: CLUSTER_MEMBERS,
  group: "production",
} as const;
const small = { section: "small", clients: [100] } as const;
const large = { section: "large", clients: [10], hasRocksDb: true } as const;
const values50Kb = { ...large, keys: 1_000, valueBytes: 50_000, group: "50 KB" };
const values1Mb = { ...large, keys: 50, valueBytes: 1_000_000, group: "1 MB" };
const mutualTls = { ...small, hasOwnTransport: true, security: "mutual TLS", group: "TLS" } as const;
const gateway = { ...small, hasOwnTransport: true, group: "gateway" } as const;
const during = { section: "during", clients: [1], hasRocksDb: true, keys: 100_000, group: "during" } as const;
const bulk = { section: "bulk", clients: [1], hasRocksDb: true } as const;

// Within a group, reads come first, because puts add history to the store.
const definitions = {
  "production-range": { ...production, title: "get, production", generatorName: "range" },
  "production-put": { ...production, title: "put, production", generatorName: "put" },
  // The load generator creates this workload's objects itself.
  kubernetes: { title: "Kubernetes mix", section: "kubernetes", clients: [50], hasRocksDb: true, keys: 0 },
  put: { ...small, title: "put", clients: [1, 100, 1_000], hasRocksDb: true },
  "put-paced": { ...small, title: "put, fixed rate", clients: [1_000], generatorName: "put" },
  "put-rounds": { ...small, title: "put with compactions", isOptional: true },
  txn: { ...small, title: "txn" },
  range: { ...small, title: "get", hasRocksDb: true, group: "reads" },
  "range-serializable": { ...small, title: "serializable get", isOptional: true, group: "reads" },
  list: { ...small, title: "list of 1,000 keys", hasRocksDb: true, group: "reads" },
  lease: { ...small, title: "lease grant" },
  "keep-alive": { ...small, title: "lease keep-alive" },
  watch: { ...small, title: "watch events", clients: [100, 10_000] },
  "range-50kb": { ...values50Kb, title: "get of 50 KB", generatorName: "range" },
  "put-50kb": { ...values50Kb, title: "put of 50 KB", generatorName: "put-compacting" },
  "range-1mb": { ...values1Mb, title: "get of 1 MB", generatorName: "range" },
  "put-1mb": { ...values1Mb, title: "put of 1 MB", generatorName: "put-compacting" },
  "mtls-range": { ...mutualTls, title: "get, mutual TLS", generatorName: "range" },
  "mtls-put": { ...mutualTls, title: "put, mutual TLS", generatorName: "put" },
  "gateway-range": { ...gateway, title: "get, JSON gateway" },
  "gateway-put": { ...gateway, title: "put, JSON gateway" },
  "during-list": { ...during, title: "gets during a large list" },
  "during-backup": { ...during, title: "gets during a backup" },
  "during-compaction": { ...during, title: "gets during a compaction" },
  "filtered-scan": { ...bulk, title: "filtered scan in pages", keys: 30_000, valueBytes: 80 },
  // The load generator writes the keys again before each delete.
  "delete-prefix": { ...bulk, title: "delete of 50,000 keys", keys: 50_000, valueBytes: 16 },
} satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof definitions;
export const workloads: Readonly<Record<WorkloadName, Workload>> = definitions;
/** All workloads, in the order in which they run. */
export const workloadNames = Object.keys(definitions) as readonly WorkloadName[];

/** A workload with its client count and cluster size. For `watch`, `clients` is the number of watchers. */
export interface Point {
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly members: number;
}

/** Returns whether each client has its own connection. Otherwise 20 or more clients share one. */
export const hasOwnConnections = ({ workload, clients }: Point): boolean =>
  workloads[workload].section === "production" && clients >= OWN_CONNECTION_CLIENTS_MIN;

/** Returns a label that identifies a point, such as "put, 3 members, 100 clients". */
export function titleOf(point: Point): string {
  const { workload, clients, members } = point;
  const { title, section, members: defaultMembers = 1 } = workloads[workload];
  const parts = members === defaultMembers ? [title] : [title, `${members} members`];
  if (isLongOperation(section)) return parts.join(", ");
  const noun = workload === "watch" ? "watcher" : hasOwnConnections(point) ? "connection" : "client";
  const unit = `${noun}${clients === 1 ? "" : "s"}`;
  return [...parts, `${clients.toLocaleString("en-US")} ${unit}`].join(", ");
}

/** Returns the engines that measure a point unless `--storage` is set. */
export function defaultEnginesOf({ workload, members }: Point): readonly Engine[] {
  return workloads[workload].hasRocksDb && members === 1 ? ["memory", "rocksdb"] : ["memory"];
}

export interface PlanOptions {
  readonly only: readonly string[] | undefined;
  readonly clients: readonly number[] | undefined;
  readonly members: number | undefined;
  readonly isTls: boolean;
}

const CLUSTER_CLIENTS = [1, 100];

/**
 * Returns the points to measure. If `members` is not set, the production workloads run on three members, the others on
 * one, and plain puts on both. `members` and `isTls` omit by default the workloads that they do not apply to.
 *
 * @throws Error if `only` names an unknown workload.
 */
export function planOf({ only, clients, members, isTls }: PlanOptions): Point[] {
  const unknown = only?.filter((name) => !workloadNames.some((known) => known === name)) ?? [];
  if (unknown.length > 0) {
    throw new Error(
      `--only accepts ${workloadNames.join(", ")}, store, growth and bare; got ${unknown.join(", ")}`,
    );
  }
  const isDefault = ({ isOptional, hasOwnTransport, section }: Workload): boolean =>
    section === "production"
      ? (members ?? CLUSTER_MEMBERS) === CLUSTER_MEMBERS && !isTls
      : !isOptional && (((members ?? 1) === 1 && !isTls) || !hasOwnTransport);
  const pointsOf = (workload: WorkloadName, counts: readonly number[], size: number): Point[] =>
    (clients ?? counts).map((count) => ({ workload, clients: count, members: size }));
  return workloadNames
    .filter((name) => only?.includes(name) ?? isDefault(workloads[name]))
    .flatMap((name) => [
      ...pointsOf(name, workloads[name].clients, members ?? workloads[name].members ?? 1),
      ...(name === "put" && members === undefined ? pointsOf(name, CLUSTER_CLIENTS, CLUSTER_MEMBERS) : []),
    ]);
}

/** Groups the points that run on the same servers. */
export function groupsOf(points: readonly Point[]): Point[][] {
  const groups = new Map<string, Point[]>();
  for (const point of points) {
    const key = `${workloads[point.workload].group ?? point.workload} ${point.members}`;
    groups.set(key, [...(groups.get(key) ?? []), point]);
  }
  return [...groups.values()];
}
