import { UsageError } from "../../lib/errors.ts";

/**
 * The versions of the log and of the state, as etcd's clients are told them. A cluster is at a version once its log says
 * so, which it does when every member knows it: only then may the log hold what came with it, and only then are rules
 * kept that came with it. An older member would end at the one, and answer differently by the other. The names are those of
 * etcd's releases, so versions between two of them have the same.
 */
export const clusterVersions = ["3.6.0", "3.7.0", "3.7.0"] as const;

/** The newest version that this build knows: an index of clusterVersions. */
export const clusterVersionKnown = clusterVersions.length - 1;

/** What the log may hold, and what the state does, only from a version on: an index of clusterVersions. */
export const features = {
  /** The command clusterVersion itself is proposed when all members know the version that it names. */
  clusterVersion: 1,
  /** Members ask the leader for a membership change, which tells at once that it cannot be. */
  memberChangeCall: 1,
  /** The state knows what it has applied of each member's commands, so one may come into the log twice. */
  sessions: 1,
  /** A transaction that looks at more than limits.txnKeysMax keys is refused when it is applied. */
  txnKeysMax: 1,
  /** A delete that asks for more of what it deletes than limits.previousBytesMax is refused. */
  previousBounded: 1,
  /** A voter that is added to a single one comes as a learner, and the state knows that it is to vote. */
  votersToBe: 1,
  /** Users, roles and permissions. */
  auth: 1,
  /** A transaction has more levels than limits.txnDepthEarlierMax: to an older member it would mean nothing. */
  deepTxns: 2,
} as const;

export type Feature = keyof typeof features;

/** As etcd's clients are told it: "X.Y.Z". */
export function clusterVersionText(version: number): string {
  return clusterVersions[version] ?? `later than ${clusterVersions[clusterVersionKnown]}`;
}

/** Throws UsageError for a version that came after this build: it would read log and state wrong. */
export function assertClusterVersionKnown(version: number): void {
  if (version <= clusterVersionKnown) return;
  throw new UsageError(
    `the cluster is at a version that is ${clusterVersionText(version)}, the newest that this MetaStore knows`,
    "Start the newer MetaStore that this data was written by, or a later one. Going back takes a backup from before the upgrade.",
  );
}
