/**
 * Finds one page of change sets, newest first. The search ends between two revisions, when it has enough sets or its time is up.
 * The sets that are open at that point are returned as partial, so the server keeps no state between pages.
 */

import type { Interval } from "../../../../../lib/api/change-query.ts";
import { limits } from "../../../../../lib/limits.ts";
import { type ChangeSet, ChangeSetReader, type Filter, selectAll } from "../../../../../undo/index.ts";
import { FIRST_REVISION } from "../../../../mvcc/index.ts";
import type { RestRequest } from "../route.ts";
import { jsonTime } from "./change-pages.ts";
import { MemberStore } from "./member-store.ts";

/** Number of begun sets and runs at which a page ends. `limit` does not count them. */
const PENDING_MAX = 1_000;

/** Returns the fields of a `ChangeList`. Call this inside `withHistory` for `ranges`. */
export async function searchChangeSets(
  request: RestRequest<{ readonly limit: number }>,
  ranges: readonly Interval[],
  filter: Filter,
) {
  const { clock, query } = request;
  const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
  const store = new MemberStore(request, ranges);
  const selection = await selectAll(store, filter);
  const reader = new ChangeSetReader(store, selection);
  const { grouper } = reader;
  const sets: ChangeSet[] = [];
  const isEnough = () =>
    (sets.length >= query.limit && !reader.isWithinDeletion) ||
    clock.nowMs() >= deadlineMs ||
    reader.pendingSets().length + grouper.busy.runs.length >= PENDING_MAX;
  while (!reader.isDone && !(store.next?.sub === 0 && isEnough())) sets.push(...(await reader.readPage()));
  await reader.close();
  const next = store.next && store.next.revision + 1;
  return {
    revision: selection.point.revision,
    sets: [...sets, ...reader.pendingSets()],
    busy: grouper.busy.runs,
    leasedCount: grouper.leasedCount,
    ...(await endOf(request, store, filter)),
    next,
    ...store.listed?.omissions(next),
  };
}

/** Returns the time back to which the search has reached, and whether the history starts there. */
async function endOf(request: RestRequest, { listed, next }: MemberStore, { since }: Filter) {
  if (next !== undefined) return { searchedTime: await timeOf(request, next.revision) };
  const start = listed?.gaps.find(({ isStart }) => isStart);
  if (start === undefined && since !== undefined) return { searchedTime: since.toISOString() };
  const startTime =
    start === undefined ? await timeOf(request, FIRST_REVISION + 1) : jsonTime(start.toTimeMs);
  return { searchedTime: startTime, startTime };
}

async function timeOf({ operations: { node } }: RestRequest, revision: number): Promise<string | undefined> {
  return jsonTime(node.commitTimes.timeOf(revision) ?? (await node.changeLog.timesOf([revision]))[0]);
}
