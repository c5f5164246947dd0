/** Puts the result of `findDiscontinuity` into words, for plans, `mirror` and `edit`. */

import type { ClusterPoint } from "../history/index.ts";
import { findDiscontinuity } from "../lib/timeline.ts";

/** Returns why `later` does not continue `earlier`, or undefined if it does. The text follows "the cluster" in a message. */
export function describeDiscontinuity(earlier: ClusterPoint, later: ClusterPoint): string | undefined {
  const discontinuity = findDiscontinuity(earlier, later);
  if (discontinuity === undefined) return undefined;
  const change = {
    timeline: `its timeline changed from ${earlier.timelineId} to ${later.timelineId}`,
    clusterId: `its ID changed from ${earlier.clusterId} to ${later.clusterId}`,
    revision: `its revision decreased from ${earlier.revision} to ${later.revision}`,
  }[discontinuity];
  return `was restored, recovered or created again, or is another cluster (${change})`;
}
