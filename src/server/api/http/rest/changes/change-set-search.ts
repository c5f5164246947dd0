/**
 * Finds one page of change sets, newest first. The search ends between two revisions, when it has enough sets or its time is up.
 * The sets that are open at that point are returned as partial, so the server keeps no state between pages.
 */

import type { ChangeRecord, PageQuery, Change as StoredChange } from "../../../../../change-log/index.ts";
import { StatusError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import { isWithinPause, meetsConditions, type SetConditions } from "../../../../../undo/change-list.ts";
import {
  type Change,
  type ChangeSet,
  ChangeSetGrouper,
  hasLease,
  originOf,
} from "../../../../../undo/index.ts";
import { FIRST_REVISION } from "../../../../mvcc/index.ts";
import { revisionAt } from "../../../services/history-reads.ts";
import type { RestRequest } from "../route.ts";
import { jsonStampOf } from "../schemas.ts";
import { ChangePages, jsonTime } from "./change-pages.ts";

/** Number of changes that are read at a time. */
const BATCH_CHANGES = 1_000;
/** Number of different authors and notes at which a page ends. Each can have an open set, which `limit` does not count. */
const ORIGINS_MAX = 1_000;
/** Time by which the search extends the period at both ends, so that it finds the whole of a set that overlaps the period. */
const PERIOD_MARGIN_MS = 10 * 60_000;

interface SearchOptions extends SetConditions {
  readonly limit: number;
  readonly prefix?: string | undefined;
  readonly before?: number | undefined;
}

type SearchRequest = RestRequest<SearchOptions>;

/** Returns the fields of a `ChangeList`. Call this inside `withHistory`. */
export async function searchChangeSets(
  request: SearchRequest,
  selection: Pick<PageQuery, "ranges" | "authors" | "note">,
) {
  const { query } = request;
  const revision = request.operations.node.kv.currentRevision;
  const period = await periodOf(request, revision);
  // The previous version shows whether a deleted key had a lease.
  const pages = new ChangePages(request, {
    ...selection,
    ...period,
    keysOnly: true,
    hasPrevious: true,
    limit: BATCH_CHANGES,
  });
  // A set that may continue a partial set of the preceding page is needed to complete that set, whatever the conditions.
  const pageTime = query.before === undefined ? undefined : await timeOf(request, query.before);
  const isWanted = (set: ChangeSet) =>
    set.isPartial ||
    meetsConditions(set, query) ||
    (query.before !== undefined && isWithinPause(set.endTime, pageTime));

  const grouper = new ChangeSetGrouper([query.prefix ?? ""]);
  const { complete, next } = await group(request, pages, grouper, isWanted);
  const { isCutOff, ...times } = await endOf(request, pages, next, period.sinceMs);
  const open = grouper.remaining(isCutOff).map((set) => ({
    ...set,
    isPartial: set.isPartial && isWithinPause(times.searchedTime, set.stamp.time),
  }));
  const sets = [...complete, ...open.filter(isWanted)].sort((left, right) => right.from - left.from);
  return { revision, sets, leasedCount: grouper.leasedCount, ...times, next, ...pages.omissions(next) };
}

/** Returns the revisions and the times to search. The revisions only save work, so an unknown one is no error. */
async function periodOf(request: SearchRequest, latest: number) {
  const { query } = request;
  const sinceMs = query.since === undefined ? 0 : Date.parse(query.since) - PERIOD_MARGIN_MS;
  const untilMs = query.until === undefined ? 0 : Date.parse(query.until) + PERIOD_MARGIN_MS;
  const revisionOr = async (fallback: number, timeMs: number) => {
    try {
      return (timeMs > 0 && (await revisionAt(request, timeMs, { hasBudget: true }))) || fallback;
    } catch (error) {
      if (error instanceof StatusError) return fallback;
      throw error;
    }
  };
  const to = Math.min(
    latest,
    await revisionOr(latest, untilMs),
    (query.before ?? Number.POSITIVE_INFINITY) - 1,
  );
  return { from: await revisionOr(FIRST_REVISION, sinceMs), to, sinceMs, untilMs };
}

/** Adds changes to the grouper until the page ends. Returns the complete sets, and the `before` of the next page if there is one. */
async function group(
  request: SearchRequest,
  pages: ChangePages,
  grouper: ChangeSetGrouper,
  isWanted: (set: ChangeSet) => boolean,
): Promise<{ readonly complete: readonly ChangeSet[]; readonly next?: number }> {
  const { clock, query } = request;
  const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
  const complete: ChangeSet[] = [];
  const origins = new Set<string>();
  let last: Change | undefined;
  for await (const { changes, next } of pages) {
    for (const stored of changes) {
      const change = toChange(request, stored, last);
      const isFull = complete.length >= query.limit || origins.size >= ORIGINS_MAX;
      if (isFull && change.revision !== last?.revision) return { complete, next: change.revision + 1 };
      complete.push(...grouper.add(change).filter(isWanted));
      if (!hasLease(change.after ?? change.before)) origins.add(originOf(change.stamp));
      last = change;
    }
    if (next?.sub === 0 && clock.nowMs() >= deadlineMs) return { complete, next: next.revision + 1 };
  }
  return { complete };
}

/** Returns the times at which the search has ended, and whether older changes may exist. */
async function endOf(request: SearchRequest, pages: ChangePages, next: number | undefined, sinceMs: number) {
  if (next !== undefined) return { isCutOff: true, searchedTime: await timeOf(request, next - 1) };
  const start = pages.gaps.find(({ isStart }) => isStart);
  if (start === undefined && sinceMs > 0) return { isCutOff: true, searchedTime: jsonTime(sinceMs) };
  const startTime =
    start === undefined ? await timeOf(request, FIRST_REVISION + 1) : jsonTime(start.toTimeMs);
  return { isCutOff: start !== undefined, searchedTime: startTime, startTime };
}

async function timeOf(
  { operations: { node } }: SearchRequest,
  revision: number,
): Promise<string | undefined> {
  return jsonTime(node.commitTimes.timeOf(revision) ?? (await node.changeLog.timesOf([revision]))[0]);
}

/** Converts a change. The changes of one revision share a stamp, which is taken from `last` because formatting its time is slow. */
function toChange(
  { operations }: SearchRequest,
  { record, previous }: StoredChange,
  last: Change | undefined,
): Change {
  const toVersion = ({ value, lease, createRevision, modRevision }: ChangeRecord) => ({
    value,
    lease: hexId(lease),
    createRevision,
    modRevision,
  });
  return {
    key: record.key,
    revision: record.modRevision,
    before: previous && toVersion(previous),
    after: record.tombstone ? undefined : toVersion(record),
    stamp: last?.revision === record.modRevision ? last.stamp : jsonStampOf(record, operations.node),
  };
}
