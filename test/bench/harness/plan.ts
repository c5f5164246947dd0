/** Turns the command-line options into the list of points (workload, clients, members) to measure. */

/** All workloads, in the order in which they run. */
export const workloadNames = [
  "put",
  "put-paced",
  "txn",
  "range",
  "range-serializable",
  "list",
  "lease",
  "keep-alive",
  "watch",
  "kubernetes",
] as const;
export type WorkloadName = (typeof workloadNames)[number];

/** One row of the results table. For `watch`, `clients` is the number of watchers. */
export interface Point {
  readonly workload: WorkloadName;
  readonly clients: number;
  readonly members: number;
}

const titles: Readonly<Record<WorkloadName, string>> = {
  put: "put",
  "put-paced": "put, fixed rate",
  txn: "txn (compare, put, get)",
  range: "get, linearizable",
  "range-serializable": "get, serializable",
  list: "list of 1,000 keys",
  lease: "lease grant",
  "keep-alive": "lease keep-alive",
  watch: "watch fan-out, events",
  kubernetes: "Kubernetes mix, updates",
};

export function titleOf({ workload, members }: Point): string {
  return members === 1 ? titles[workload] : `${titles[workload]}, ${members} members`;
}

export interface PlanOptions {
  readonly only: readonly string[] | undefined;
  readonly clients: readonly number[] | undefined;
  readonly members: number | undefined;
  readonly isQuick: boolean;
}

/** Default client counts of each workload (watcher counts for `watch`). */
const clientCounts: Readonly<Record<WorkloadName, readonly number[]>> = {
  put: [1, 10, 100, 1_000],
  "put-paced": [1_000],
  txn: [100, 1_000],
  range: [100, 1_000],
  "range-serializable": [100, 1_000],
  list: [100],
  lease: [100, 1_000],
  "keep-alive": [100, 1_000],
  watch: [100, 1_000, 10_000],
  kubernetes: [50],
};
const quickCounts: Partial<typeof clientCounts> = { put: [1, 100] };
const CLUSTER_MEMBERS = 3;
const clusterCounts = [100, 1_000];

/**
 * Returns the points to measure. If `members` is not set, all workloads run on one member, and a run that is
 * not `--quick` also measures puts on three members.
 *
 * @throws Error if `only` names an unknown workload.
 */
export function planOf({ only, clients, members, isQuick }: PlanOptions): Point[] {
  const unknown = only?.filter((name) => !workloadNames.some((known) => known === name)) ?? [];
  if (unknown.length > 0) {
    throw new Error(
      `--only accepts ${workloadNames.join(", ")}, store and growth; got ${unknown.join(", ")}`,
    );
  }
  const countsOf = (workload: WorkloadName): readonly number[] =>
    clients ?? (isQuick ? (quickCounts[workload] ?? [100]) : clientCounts[workload]);
  const chosen = workloadNames.filter((name) => only?.includes(name) ?? true);
  const points = chosen.flatMap((workload) =>
    countsOf(workload).map((count) => ({ workload, clients: count, members: members ?? 1 })),
  );
  if (members !== undefined || isQuick || !chosen.includes("put")) return points;
  const cluster = (clients ?? clusterCounts).map((count) => ({
    ...{ workload: "put" as const, clients: count },
    members: CLUSTER_MEMBERS,
  }));
  return [...points, ...cluster];
}

/** Groups the points by workload and cluster size. The points of a group run on the same servers. */
export function groupsOf(points: readonly Point[]): Point[][] {
  const groups = new Map<string, Point[]>();
  for (const point of points) {
    const key = `${point.workload} ${point.members}`;
    groups.set(key, [...(groups.get(key) ?? []), point]);
  }
  return [...groups.values()];
}
