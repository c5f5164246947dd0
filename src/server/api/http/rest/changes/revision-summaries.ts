/** Summarizes the revisions that changed keys under a prefix, newest first. */

import type { ChangeFilter, ChangeKind } from "../../../../../lib/api/rest-types.ts";
import type { ByteString } from "../../../../../lib/bytes.ts";
import type { ChangeRecord } from "../../../../../lib/change-log/index.ts";
import type { Clock } from "../../../../../lib/clock.ts";
import { limits } from "../../../../../lib/limits.ts";
import type { ChangePages } from "./change-pages.ts";

export interface Summary {
  readonly revision: number;
  readonly stamp: ChangeRecord["stamp"];
  readonly counts: Record<ChangeKind, number>;
  readonly keys: { readonly key: ByteString; readonly kind: ChangeKind }[];
  /** Total size of the keys seen so far, including those that are not listed. */
  keyBytes: number;
}

/**
 * Returns up to `limit` summaries, and the `before` of the next page if older revisions may remain. If the time for the search
 * runs out, it still completes the current revision.
 */
export async function summarizeRevisions(
  pages: ChangePages,
  { limit, filter }: { readonly limit: number; readonly filter: ChangeFilter },
  clock: Pick<Clock, "nowMs">,
): Promise<{ readonly summaries: readonly Summary[]; readonly next: number | undefined }> {
  const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
  const summaries: Summary[] = [];
  const dropLastUnlessWanted = (): void => {
    if (filter === "deletions" && summaries.at(-1)?.counts.deleted === 0) summaries.pop();
  };
  for await (const { changes, next } of pages) {
    for (const { record } of changes) {
      if (record.modRevision !== summaries.at(-1)?.revision) {
        dropLastUnlessWanted();
        if (summaries.length === limit) return { summaries, next: summaries.at(-1)?.revision };
      }
      addRecord(summaries, record);
    }
    if (next !== undefined && next.sub > 0) continue;
    dropLastUnlessWanted();
    if (next !== undefined && clock.nowMs() >= deadlineMs) return { summaries, next: next.revision + 1 };
  }
  return { summaries, next: undefined };
}

function addRecord(summaries: Summary[], record: ChangeRecord): void {
  const { key, modRevision: revision, stamp, tombstone, version } = record;
  let summary = summaries.at(-1);
  if (summary?.revision !== revision) {
    summary = { revision, stamp, counts: { created: 0, updated: 0, deleted: 0 }, keys: [], keyBytes: 0 };
    summaries.push(summary);
  }
  const kind = tombstone ? "deleted" : version === 1 ? "created" : "updated";
  summary.counts[kind]++;
  summary.keyBytes += key.length;
  if (summary.keys.length < limits.httpSampleKeysMax && summary.keyBytes <= limits.httpSampleBytesMax)
    summary.keys.push({ key, kind });
}
