/**
 * A backup from before timelines does not record the one that its cluster got in the upgrade. Compared as it is, it would seem to
 * have diverged from all later data of that cluster.
 */

import type { DataEnd } from "../../lib/timeline.ts";

/** The cluster ID is 0 for etcd's data, and undefined if the source does not report it. */
type Copy = DataEnd & { readonly clusterId?: bigint | undefined };

/** Gives such a backup the timeline that another copy of its cluster shows for its time. Any other copy is returned as it is. */
export function withKnownTimeline<Own extends Copy>(own: Own, others: readonly Copy[]): Own {
  const { timelines, clusterId, timeMs = 0 } = own;
  if (timelines.length > 0 || !clusterId) return own;
  const timeline = others
    .filter((other) => (other.clusterId ?? clusterId) === clusterId)
    .flatMap((other) => other.timelines)
    .find((each) => each.timeMs <= timeMs);
  return timeline === undefined ? own : { ...own, timelines: [timeline] };
}
