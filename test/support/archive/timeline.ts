/** Creates timeline records for the archives of tests. */

import { type TimelineRecord, timelineReason } from "../../../src/lib/timeline.ts";

/** Returns the record of a bootstrap, unless `fields` says otherwise. Its ID repeats `digit`. */
export function timelineOf(
  digit: number,
  timeMs: number,
  fields: Partial<TimelineRecord> = {},
): TimelineRecord {
  const id = String(digit).repeat(16);
  const reason = timelineReason.bootstrap;
  return { id, reason, timeMs, firstRevision: 1, parentId: "", forkRevision: 0, ...fields };
}
