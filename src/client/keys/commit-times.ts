/** Converts between revisions and the times at which they were committed. Only MetaStore records these times. */

import type { CommitTimesRequest, CommitTimesResponse } from "../../codec/index.ts";
import { limits } from "../../lib/limits.ts";
import { CompactedError, isUnimplemented, MetaStoreError } from "../errors.ts";
import { allKeys } from "../kv/key.ts";
import { type CallOptions, callOptionKinds, sharedDeadline } from "../options.ts";
import type { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";

/** The result of {@link Namespace.oldest}. */
export interface OldestRevision {
  /** The oldest revision that can be read. It is 1 if the store was never compacted. */
  readonly revision: number;
  /** The commit time of the oldest readable revision, or undefined if it is unknown. */
  readonly time: Date | undefined;
}

/** Returns the latest revision that was committed at or before `time`. */
export async function revisionAt(
  scope: Scope,
  operation: string,
  time: Date,
  options: CallOptions,
): Promise<number> {
  checkArgument(operation, "the time", time, kinds.date);
  checkOptions(operation, options, callOptionKinds);
  const response = await call(scope, { revisions: [], timeMs: time.getTime() }, options);
  if (response.revision > 0) return response.revision;
  const oldestTime = toDate(response.earliestTimeMs);
  const available = oldestTime
    ? `the earliest available time is ${oldestTime.toISOString()}`
    : "the server has not recorded the time of any revision yet";
  const isDiscarded = oldestTime !== undefined && oldestTime < time;
  const message = isDiscarded
    ? `the history lacks ${time.toISOString()}, because a restore has discarded the writes of that time`
    : `the history does not reach back to ${time.toISOString()}: ${available}, and the oldest available revision is ${response.earliestRevision}`;
  throw new CompactedError(response.earliestRevision, "", {
    message,
    operation,
    isForTime: true,
    oldestTime,
    isDiscarded,
  });
}

/** Throws a TypeError if the options of a read select both a time and a revision. */
export function checkAt(operation: string, options: { at?: Date; revision?: number }): void {
  if (options.at !== undefined && options.revision !== undefined)
    throw new TypeError(`${operation}: the options at and revision cannot be combined`);
}

/** Returns the commit time of each revision, or undefined where it is unknown. */
export async function commitTimes(
  scope: Scope,
  revisions: readonly number[],
  options: CallOptions,
): Promise<(Date | undefined)[]> {
  checkArgument("commitTimes", "the revisions", revisions, kinds.list);
  for (const revision of revisions) checkArgument("commitTimes", "each revision", revision, kinds.whole);
  checkOptions("commitTimes", options, callOptionKinds);
  const remaining = [...revisions];
  return scope.run("commitTimes", allKeys, async () => {
    const times: (Date | undefined)[] = [];
    while (remaining.length > 0) {
      const request = { revisions: remaining.splice(0, limits.commitTimesPerRequestMax), timeMs: 0 };
      for (const timeMs of (await call(scope, request, options)).timesMs) times.push(toDate(timeMs));
    }
    return times;
  });
}

/** Returns the oldest readable revision, with its commit time if the server knows it. */
export async function oldest(scope: Scope, options: CallOptions): Promise<OldestRevision> {
  checkOptions("oldest", options, callOptionKinds);
  const callOptions = sharedDeadline(options, scope.parts);
  return scope.run("oldest", allKeys, async () => {
    try {
      const response = await call(scope, { revisions: [], timeMs: 0 }, callOptions());
      return { revision: response.oldestRevision, time: toDate(response.oldestTimeMs) };
    } catch (error) {
      if (!isUnimplemented(error)) throw error;
      return { revision: await searchOldest(scope, callOptions), time: undefined };
    }
  });
}

/** How far back undo reaches on the member that the header names. */
export interface MemberReach {
  readonly header: { readonly clusterId: bigint; readonly memberId: bigint; readonly revision: number };
  /** The oldest revision after which no change is missing. */
  readonly revision: number;
  /** The time from which on no change is missing, or 0 if it is unknown. */
  readonly timeMs: number;
}

export async function undoReach(scope: Scope, options: CallOptions): Promise<MemberReach> {
  const response = await call(scope, { revisions: [], timeMs: 0 }, options);
  return { header: response.header!, revision: response.earliestRevision, timeMs: response.earliestTimeMs };
}

/** Finds the oldest readable revision by binary search, because no unary call of etcd's API returns it. */
async function searchOldest(scope: Scope, callOptions: () => CallOptions): Promise<number> {
  const read = (revision: number) => scope.kv.range("\0", { ...callOptions(), revision, countOnly: true });
  let low = 1;
  let high = (await read(0)).header.revision;
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    try {
      await read(middle);
      high = middle;
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.etcdCode !== "compacted") throw error;
      low = middle + 1;
    }
  }
  return low;
}

async function call(
  scope: Scope,
  request: CommitTimesRequest,
  options: CallOptions,
): Promise<CommitTimesResponse> {
  try {
    return await scope.parts.innerCaller.callWithRetries(methods.commitTimes, request, options);
  } catch (error) {
    if (!isUnimplemented(error)) throw error;
    throw error.with({
      message: `the server at ${error.endpoint} does not record commit times, because it is etcd; use a revision instead of a time`,
    });
  }
}

function toDate(timeMs: number): Date | undefined {
  return timeMs === 0 ? undefined : new Date(timeMs);
}
