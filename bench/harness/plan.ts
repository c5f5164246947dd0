/** Defines the workloads, and turns the command-line options into the list of points to measure. */

import type { Target } from "./deployment.ts";
import type { Engine } from "./server-under-test.ts";

/** The report's tables of workloads that run on the production cluster. */
const PRODUCTION_SECTIONS = ["production", "zones", "footprint", "cold", "etcd-tool"] as const;

/** The report's tables of workloads. */
export type Section =
  (typeof PRODUCTION_SECTIONS)[number] | "kubernetes" | "small" | "large" | "during" | "bulk";

export const isProduction = (section: string): boolean =>
  PRODUCTION_SECTIONS.some((name) => name === section);

/** Returns whether a section reports the time and CPU of one long operation instead of a throughput. */
export const isLongOperation = (section: Section): boolean => section === "during" || section === "bulk";

export interface Workload {
  readonly title: string;
  readonly section: Section;
  /** Default client counts (watcher counts for `watch`). */
  readonly clients: readonly number[];
  /** The load generator's name for the workload, if it differs. */
  readonly generatorName?: string;
  /** The engines that are measured unless `--storage` is set. Defaults to the memory engine. */
  readonly engines?: readonly Engine[];
  /** Whether each server gets uninterrupted runs, because the work cannot be cut into slices. */
  readonly hasWholeRuns?: true;
  /** Multiplies the length of a whole run, so that the server's memory reaches a steady state. */
  readonly lengthFactor?: number;
  /** A fixed number of requests to a cluster that has had no warm-up, and the number in each slice. */
  readonly firstRequests?: { readonly total: number; readonly perSlice: number };
  /** Whether the workload runs only if `--only` names it. */
  readonly isOptional?: true;
  /** Whether the workload is omitted by default if `--members` or `--tls` is set, because it has its own transport. */
  readonly hasOwnTransport?: true;
  /** Number of keys to preload and access, instead of `--keys`. */
  readonly keys?: number;
  /** Size of a value. Defaults to 256. */
  readonly valueBytes?: number;
  /** Whether the store starts without the keys. */
  readonly isInitiallyEmpty?: true;
  /** Whether the client has the root role, which a compaction needs. */
  readonly isRoot?: true;
  /** Whether the production cluster runs without its memory limit. */
  readonly isMemoryUnlimited?: true;
  /** One-way delay between the members. */
  readonly peerDelayMs?: number;
  /** The members that clients connect to, instead of `--to`. */
  readonly to?: Target;
  /** Workloads of the same group run on the same servers, in order. Other workloads get new servers. */
  readonly group?: string;
}

const CLUSTER_MEMBERS = 3;
/** From this number of clients, each client of the production cluster has its own connection. */
const OWN_CONNECTION_CLIENTS_MIN = 1_000;

const BOTH_ENGINES = ["memory", "rocksdb"] as const;

const get = { generatorName: "range" } as const;
const put = { generatorName: "put" } as const;
const production = { section: "production", clients: [1, 10, 100, 1_000], group: "production" } as const;
const cold = {
  ...production,
  section: "cold",
  clients: [1],
  firstRequests: { total: 500, perSlice: 25 },
} as const;
const zones = { section: "zones", clients: [1], peerDelayMs: 1, to: "follower", group: "zones" } as const;
const small = { section: "small", clients: [100] } as const;
const large = { section: "large", clients: [10] } as const;
const values50Kb = { ...large, keys: 1_000, valueBytes: 50_000, group: "50 KB", isOptional: true } as const;
const values1Mb = { ...large, keys: 50, valueBytes: 1_000_000, group: "1 MB" };
// Much of the work for large puts is deferred, and would slow down the next server's slice.
const largePuts = {
  generatorName: "put-compacting",
  engines: BOTH_ENGINES,
  hasWholeRuns: true,
  lengthFactor: 10,
} as const;
const rounds = { generatorName: "put-rounds", clients: [100], hasWholeRuns: true, lengthFactor: 3 } as const;
const gateway = { ...small, hasOwnTransport: true, group: "gateway" } as const;
const during = {
  section: "during",
  clients: [1],
  hasWholeRuns: true,
  keys: 100_000,
  group: "during",
} as const;
const bulk = { section: "bulk", clients: [1], hasWholeRuns: true } as const;
const footprint = {
  ...put,
  title: "100,000 puts",
  section: "footprint",
  isInitiallyEmpty: true,
  clients: [100],
  firstRequests: { total: 100_000, perSlice: 100_000 },
} as const;

const definitions = {
  "cold-range": { ...cold, ...get, title: "get, cold" },
  "cold-put": { ...cold, ...put, title: "put, cold" },
  "production-range": { ...production, ...get, title: "get, production" },
  "production-put": { ...production, ...put, title: "put, production" },
  "etcd-tool-range": {
    ...production,
    ...get,
    title: "get, etcd's generator",
    section: "etcd-tool",
    clients: [1, 10, 1_000],
    hasWholeRuns: true,
  },
  "production-put-rounds": {
    ...rounds,
    title: "put with compactions, production",
    section: "production",
    isRoot: true,
  },
  "production-put-50kb": {
    ...values50Kb,
    title: "put of 50 KB, production",
    section: "production",
    generatorName: "put-compacting",
    isRoot: true,
    isInitiallyEmpty: true,
    group: "production, 50 KB",
  },
  "zones-range": { ...zones, ...get, title: "get on a follower, 1 ms delay" },
  "zones-put": { ...zones, ...put, title: "put on a follower, 1 ms delay" },
  footprint,
  "footprint-unlimited": {
    ...footprint,
    title: "100,000 puts, no memory limit",
    isMemoryUnlimited: true,
    isOptional: true,
  },
  // The load generator creates this workload's objects itself.
  kubernetes: {
    title: "Kubernetes mix",
    section: "kubernetes",
    clients: [50],
    engines: BOTH_ENGINES,
    hasWholeRuns: true,
    keys: 0,
  },
  "keep-alive": { ...small, title: "lease keep-alive", group: "small" },
  put: { ...small, title: "put", engines: BOTH_ENGINES, group: "small" },
  "put-rounds": { ...small, ...rounds, title: "put with compactions", engines: BOTH_ENGINES },
  txn: { ...small, title: "txn", isOptional: true },
  range: { ...small, title: "get", isOptional: true, group: "reads" },
  "range-serializable": { ...small, title: "serializable get", isOptional: true, group: "reads" },
  list: { ...small, title: "list of 1,000 keys", isOptional: true, group: "reads" },
  lease: { ...small, title: "lease grant", isOptional: true },
  watch: { ...small, title: "watch events", clients: [10_000], hasWholeRuns: true },
  "gateway-range": { ...gateway, title: "get, JSON gateway", isOptional: true },
  "gateway-put": { ...gateway, title: "put, JSON gateway" },
  "range-50kb": { ...values50Kb, ...get, title: "get of 50 KB" },
  "put-50kb": { ...values50Kb, ...largePuts, title: "put of 50 KB" },
  "range-1mb": { ...values1Mb, ...get, title: "get of 1 MB" },
  "put-1mb": { ...values1Mb, ...largePuts, title: "put of 1 MB" },
  "during-list": { ...during, title: "gets during a large list" },
  "during-backup": { ...during, title: "gets during a backup" },
  "during-compaction": { ...during, title: "gets during a compaction", engines: ["rocksdb"] },
  "filtered-scan": {
    ...bulk,
    title: "filtered scan in pages",
    keys: 30_000,
    valueBytes: 80,
    isOptional: true,
  },
  // The load generator writes the keys again before each delete.
  "delete-prefix": {
    ...bulk,
    title: "delete of 50,000 keys",
    keys: 50_000,
    valueBytes: 16,
    engines: ["rocksdb"],
  },
} satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof definitions;
export const workloads: Readonly<Record<WorkloadName, Workload>> = definitions;
/** All workloads, in the order in which they run. */
export const workloadNames = Object.keys(definitions) as readonly WorkloadName[];

/** Returns the size of a workload's cluster unless `--members` is set. */
export const defaultMembersOf = (workload: WorkloadName): number =>
  isProduction(workloads[workload].section) ? CLUSTER_MEMBERS : 1;

/** A workload with its client count and cluster size. For `watch`, `clients` is the number of watchers. */
export interface Point {
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly members: number;
}

/** Returns whether each client has its own connection. Otherwise 20 or more clients share one. */
export const hasOwnConnections = ({ workload, clients }: Point): boolean =>
  isProduction(workloads[workload].section) && clients >= OWN_CONNECTION_CLIENTS_MIN;

/** Returns a label that identifies a point, such as "put, 3 members, 100 clients". */
export function titleOf(point: Point): string {
  const { workload, clients, members } = point;
  const { title, section } = workloads[workload];
  const parts = members === defaultMembersOf(workload) ? [title] : [title, `${members} members`];
  if (isLongOperation(section)) return parts.join(", ");
  const noun = workload === "watch" ? "watcher" : hasOwnConnections(point) ? "connection" : "client";
  const unit = `${noun}${clients === 1 ? "" : "s"}`;
  return [...parts, `${clients.toLocaleString("en-US")} ${unit}`].join(", ");
}

export interface PlanOptions {
  readonly only: readonly string[] | undefined;
  readonly clients: readonly number[] | undefined;
  readonly members: number | undefined;
  readonly isTls: boolean;
}

/**
 * Returns the points to measure. If `members` is not set, the production workloads run on three members, and the others on
 * one. `members` and `isTls` omit by default the workloads that they do not apply to.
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
    !isOptional &&
    (isProduction(section)
      ? (members ?? CLUSTER_MEMBERS) === CLUSTER_MEMBERS && !isTls
      : ((members ?? 1) === 1 && !isTls) || !hasOwnTransport);
  return workloadNames
    .filter((name) => only?.includes(name) ?? isDefault(workloads[name]))
    .flatMap((workload) =>
      (clients ?? workloads[workload].clients).map((count) => ({
        workload,
        clients: count,
        members: members ?? defaultMembersOf(workload),
      })),
    );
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
