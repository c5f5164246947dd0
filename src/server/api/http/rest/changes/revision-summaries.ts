/**
 * Summarizes the revisions that changed keys under a prefix, newest first. The history can be read only forwards,
 * so the search goes back in windows of revisions that double in size.
 */

import type { ChangeFilter, ChangeKind } from "../../../../../lib/api/rest-types.ts";
import type { ByteString } from "../../../../../lib/bytes.ts";
import type { Clock } from "../../../../../lib/clock.ts";
import { limits } from "../../../../../lib/limits.ts";
import { FIRST_REVISION } from "../../../../mvcc/index.ts";
import type { VersionedRecord } from "../../../../storage/index.ts";
import type { HistoryScan } from "./history-scan.ts";

const WINDOW_REVISIONS_MAX = 1_024;

export interface Summary {
  readonly revision: number;
  readonly stamp: VersionedRecord["stamp"];
  readonly counts: Record<ChangeKind, number>;
  readonly keys: { readonly key: ByteString; readonly kind: ChangeKind }[];
  /** Total size of the keys seen so far, including those that are not listed. */
  keyBytes: number;
}

interface SummaryQuery {
  readonly before?: number | undefined;
  readonly limit: number;
  readonly filter: ChangeFilter;
}

/**
 * Returns up to `limit` summaries, and the `before` of the next page if older revisions remain.
 *
 * The search is limited by revisions and by time. A limit on records would reveal, through `next`, how many
 * keys outside the prefix have changed.
 */
export async function summarizeRevisions(
  scan: HistoryScan,
  { before = Number.POSITIVE_INFINITY, limit, filter }: SummaryQuery,
  clock: Pick<Clock, "nowMs">,
): Promise<{ readonly summaries: readonly Summary[]; readonly next: number | undefined }> {
  const deadlineMs = clock.nowMs() + limits.httpChangesSearchMsMax;
  const oldest = Math.max(FIRST_REVISION + 1, scan.compactRevision);
  let next = Math.min(before, scan.revision + 1);
  const end = Math.max(oldest, next - limits.httpChangesSearchRevisionsMax);
  const summaries: Summary[] = [];
  for (
    let size = 1;
    next > end && summaries.length < limit;
    size = Math.min(2 * size, WINDOW_REVISIONS_MAX)
  ) {
    const from = Math.max(end, next - size);
    // The first window is one revision and is always completed, so that every request makes progress.
    const isTimeUp = () => size > 1 && clock.nowMs() >= deadlineMs;
    const found = await summarizeWindow(scan, from, next - 1, filter, isTimeUp);
    if (found === undefined) break;
    summaries.push(...found.reverse().slice(0, limit - summaries.length));
    next = summaries.length === limit ? summaries.at(-1)!.revision : from;
  }
  return { summaries, next: next > oldest ? next : undefined };
}

/** Returns the summaries that pass the filter, oldest first, or undefined if the time was up before the end. */
async function summarizeWindow(
  scan: HistoryScan,
  from: number,
  to: number,
  filter: ChangeFilter,
  isTimeUp: () => boolean,
): Promise<Summary[] | undefined> {
  const summaries = new Map<number, Summary>();
  for await (const batch of scan.batches(from, to)) {
    if (isTimeUp()) return undefined;
    for (const record of batch) addRecord(summaries, record);
  }
  return [...summaries.values()].filter(({ counts }) => filter === "all" || counts.deleted > 0);
}

function addRecord(summaries: Map<number, Summary>, record: VersionedRecord): void {
  const { key, modRevision: revision, stamp, tombstone, version } = record;
  let summary = summaries.get(revision);
  if (summary === undefined) {
    const counts = { created: 0, updated: 0, deleted: 0 };
    summary = { revision, stamp, counts, keys: [], keyBytes: 0 };
    summaries.set(revision, summary);
  }
  const kind = tombstone ? "deleted" : version === 1 ? "created" : "updated";
  summary.counts[kind]++;
  summary.keyBytes += key.length;
  if (summary.keys.length < limits.httpSampleKeysMax && summary.keyBytes <= limits.httpSampleBytesMax)
    summary.keys.push({ key, kind });
}
