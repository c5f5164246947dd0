/** Lets the rotation of backups count and compare those of earlier releases. */

import { type DataEnd, timelineStartMs } from "../../lib/timeline.ts";

/** The number of revisions that a forced recovery skipped before timelines. */
const BUMPED_REVISIONS = 1_000_000_000;

/** Returns a generated name in today's form. Its end had a term and an index at first, and then a history. */
export function upgradeBackupName(name: string): string {
  return name.replace(/(-r\d+)-t\d+-i\d+(?=\.snap)/, "$1").replace(/(-r\d+)-h(?=[\da-f]{16}-)/, "$1-tl");
}

/**
 * Returns whether a backup from before timelines was followed by a forced recovery, or by a new cluster. Both can keep the cluster
 * ID and reach a higher revision, but lack writes of that backup.
 */
export function isAbandoned(earlier: DataEnd & { readonly clusterId: bigint }, later: DataEnd): boolean {
  if (earlier.timelines.length > 0 || earlier.clusterId === 0n) return false;
  // The survivor may have lagged, so the two revisions can be less than a whole bump apart.
  const isBumped = later.revision - earlier.revision > BUMPED_REVISIONS / 2;
  return isBumped || timelineStartMs(later) > (earlier.timeMs ?? 0);
}
