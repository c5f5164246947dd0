/** Creates history records for the archives of tests. */

import { type HistoryRecord, historyReason } from "../../../src/lib/history.ts";

/** Returns the record of a bootstrap, unless `fields` says otherwise. Its ID repeats `digit`. */
export function historyOf(digit: number, timeMs: number, fields: Partial<HistoryRecord> = {}): HistoryRecord {
  const id = String(digit).repeat(16);
  const reason = historyReason.bootstrap;
  return { id, reason, timeMs, firstRevision: 1, parentId: "", forkRevision: 0, ...fields };
}
