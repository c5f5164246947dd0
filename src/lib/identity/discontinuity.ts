/**
 * Decides whether a cluster may have lost writes between two observations. Saved plans, `mirror` and the rotation of
 * backups all use this rule.
 */

import { eraOf } from "./era.ts";

/** A point in a cluster's history, from the header of a linearizable response or from a backup. */
export interface HistoryPoint<Id = bigint> {
  readonly clusterId: Id;
  readonly term: number;
  readonly revision: number;
}

/**
 * Returns what shows that `later` may not continue the history of `earlier`. A forced recovery keeps the cluster ID and
 * raises the revision, so only the era shows it.
 *
 * The result undefined is no proof of one history. A cluster that is created again with the same flags, or that etcdutl
 * restores, has the same ID and era, and can reach a higher revision.
 */
export function findDiscontinuity<Id>(
  earlier: HistoryPoint<Id>,
  later: HistoryPoint<Id>,
): "clusterId" | "era" | "revision" | undefined {
  if (later.clusterId !== earlier.clusterId) return "clusterId";
  if (eraOf(later.term) !== eraOf(earlier.term)) return "era";
  return later.revision < earlier.revision ? "revision" : undefined;
}

/** Explains a change of the era. The text follows the name of the cluster in a message. */
export function recoveryText(earlier: HistoryPoint<unknown>, later: HistoryPoint<unknown>): string {
  return `was probably recovered with --force-new-cluster or --recover-from (its Raft term changed from ${earlier.term} to ${later.term})`;
}
