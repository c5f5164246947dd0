/** Finds the parts of an archive that lead to a cluster's current state, across restores. It needs only the catalog. */

import { UsageError } from "../../lib/errors.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { type Catalog, type Chain, isRestorable, type RestorableChain } from "../archive/index.ts";
import type { Span } from "./change-source.ts";

/** Time by which the clock of a point may differ from the commit times around it. */
export const SKEW_MS_MAX = 10_000;

/** One timeline, with the revisions of it that the current timeline contains. */
export interface Ancestor extends Span {
  readonly record: TimelineRecord;
  /** In log order, including the damaged ones. */
  readonly chains: readonly Chain[];
}

/**
 * Returns a timeline and its ancestors, newest first. Revisions never go backwards, so their spans descend.
 * @param records - The cluster's timelines, newest first. Without a cluster, the newest timeline of the archive is used.
 */
export function lineageOf(catalog: Catalog, records: readonly TimelineRecord[] | undefined): Ancestor[] {
  const archived = catalog.timelines.map(([first]) => first!.timeline);
  const known = new Map([...archived, ...(records ?? [])].map((record) => [record.id, record]));
  const lineage: Ancestor[] = [];
  let to = Number.POSITIVE_INFINITY;
  for (let record = records ? records[0] : archived.at(-1); record; record = known.get(record.parentId)) {
    const { id, parentId, firstRevision, forkRevision } = record;
    known.delete(id);
    const chains = catalog.timelines.find(([first]) => first!.timeline.id === id) ?? [];
    lineage.push({ record, chains, from: parentId === "" ? 2 : firstRevision + 1, to });
    to = Math.min(to, forkRevision);
  }
  return lineage;
}

/**
 * Returns the revisions that may have been committed at about `timeMs`. All earlier ones are older, and all later ones are newer.
 * @throws UsageError if the time is ambiguous, because a clock was set back.
 */
export function spanAround(lineage: readonly Ancestor[], timeMs: number): Span {
  let [before, after] = [0, Number.POSITIVE_INFINITY];
  for (const { record, chains, from, to } of lineage) {
    const start = { revision: from - 1, timeMs: record.timeMs };
    for (const point of [start, ...chains.flatMap(({ points }) => points)]) {
      if (point.timeMs < timeMs - SKEW_MS_MAX) before = Math.max(before, Math.min(point.revision, to));
      else if (point.timeMs > timeMs + SKEW_MS_MAX && point.revision <= to && point !== start)
        after = Math.min(after, point.revision);
    }
  }
  if (before <= after) return { from: before + 1, to: after };
  throw new UsageError(
    `the time ${new Date(timeMs).toISOString()} is ambiguous, because the cluster's clock was set back: it may mean revision ${after} or ${before}, or one in between`,
    "specify revisions with --rev instead",
  );
}

/**
 * Returns the chain from which to read the newest changes of `span`, and the first revision to read from it. Older chains have the rest.
 * A base contains the changes that the cluster had not compacted, so a chain can also fill a gap before it.
 *
 * @param chains - The chains of one timeline that have not been read, in log order.
 */
export function newestChainFor(
  chains: readonly Chain[],
  span: Span,
): { readonly chain: RestorableChain; readonly from: number } | undefined {
  const intact = chains.filter(isRestorable);
  for (let chain = intact.pop(); chain !== undefined; chain = intact.pop()) {
    const { start, end, lastIndex } = chain.restorable;
    const olderEnd = Math.max(0, ...intact.map(({ restorable }) => restorable.end.revision));
    // Each entry after the last checkpoint can create a revision.
    const last = Math.min(span.to, end.revision + lastIndex - end.index);
    if (last > olderEnd && last >= span.from)
      return { chain, from: Math.max(span.from, Math.min(start.revision, olderEnd) + 1) };
  }
  return undefined;
}
