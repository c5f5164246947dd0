/** Authorizes and runs the reads of past changes and states, for the History service and the REST API. */

import { createRangeRequest, type RangeRequest } from "../../../codec/index.ts";
import type { Interval, PageQuery } from "../../../history/change-files/index.ts";
import { EMPTY } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { timelineReason } from "../../../lib/timeline.ts";
import {
  type ChangeResult,
  type PastRange,
  type PastRangeQuery,
  queryChanges,
  readPastRange,
  recordsOf,
} from "../../change-log/index.ts";
import type { RangeReader } from "../../mvcc/index.ts";
import { isAnonymous } from "../origin.ts";
import type { CallContext } from "../transport/transport.ts";
import { HistoryReach } from "./history-reach.ts";
import { withDiskReadBudget } from "./kv/disk-reads.ts";
import { readChunk } from "./kv/range-stream.ts";
import { waitForResponseTurn } from "./shared/response-turn.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Factor by which a read from disk asks for fewer keys after their values were too large. */
const LIMIT_DIVISOR = 8;
const KEYS_MAX = 10_000;
const COMMIT_TIME_PRECISION_MS = 1_000;

export type HistoryCall = Pick<ServiceContext, "operations" | "memory" | "config"> & {
  readonly call: CallContext;
};

/** Calls `read` after a read barrier and within {@link withHistoryBudget}, if the caller may read all of the ranges. */
export async function withHistory<T>(
  request: HistoryCall,
  ranges: readonly Interval[],
  read: () => Promise<T>,
): Promise<T> {
  const { operations, call } = request;
  const { node, credentials } = operations;
  if (ranges.some(({ key }) => key === EMPTY)) throw new RequestError("emptyKey");
  const ifPermitted = <Result>(work: () => Result | Promise<Result>) =>
    credentials.authorize(
      call,
      (caller) => {
        for (const range of ranges) node.authorizer.assertRead(range, caller);
      },
      work,
    );
  await node.reads.waitForReadIndex();
  return await ifPermitted(async () => {
    await waitForResponseTurn(request);
    const result = await withHistoryBudget(request, read);
    // The user may have lost the permission meanwhile.
    return await ifPermitted(() => result);
  });
}

/**
 * Calls `read` once memory for a page is reserved, so that only a few such reads run at a time. Every read of the change log for a
 * client needs this, because it holds an open file and that file's index. The calls must not be nested.
 *
 * A read first waits for its user's share. Without authentication, each host counts as a user.
 */
export async function withHistoryBudget<T>(
  { operations, call, memory, config }: HistoryCall,
  read: () => Promise<T>,
): Promise<T> {
  // A page grows to twice its limit before it is cut, and the changes that it is chosen from take as much again.
  const reservedBytes = 4 * (limits.changePageBytesMax + config.requestSizeBytesMax);
  const caller = await operations.credentials.identifyCaller(call);
  const user = caller?.user ?? call.peer.slice(0, call.peer.lastIndexOf(":"));
  return await memory.scanShares.withShareOf(user, (share) =>
    withDiskReadBudget(share, call, reservedBytes, () =>
      withDiskReadBudget(memory.diskReads.scans, call, reservedBytes, read),
    ),
  );
}

/**
 * Returns the parts of a range that the caller may read now.
 * @throws StatusError if there are more parts than a query for changes accepts.
 */
export async function readableRanges(
  { operations, call }: HistoryCall,
  ...wanted: readonly Interval[]
): Promise<Interval[]> {
  const { node, credentials } = operations;
  if (wanted.some(({ key }) => key === EMPTY)) throw new RequestError("emptyKey");
  await node.reads.waitForReadIndex();
  const ranges = await credentials.authorize(
    call,
    (caller) => node.authorizer.assertKnown(caller),
    (caller) => wanted.flatMap((range) => node.authorizer.readablePartsOf(range, caller)),
  );
  if (ranges.length <= limits.changeFiltersMax) return ranges;
  throw new StatusError(
    grpcCode.failedPrecondition,
    `the user may read ${ranges.length} separate key ranges, but a search for changes covers at most ${limits.changeFiltersMax}; give a prefix that contains fewer of them`,
  );
}

/**
 * Returns one page of the changes within the caller's reach. Call this inside {@link withHistory}.
 * @throws RequestError if the query's last revision is in the future.
 */
export async function readChangePage(request: HistoryCall, query: PageQuery): Promise<ChangeResult> {
  const { changeLog, kv, authorizer } = request.operations.node;
  if (query.to > kv.currentRevision) throw new RequestError("futureRevision");
  // A caller with a verified identity expects "alice" to mean the verified alice, and not a client that only claimed that name.
  const matchesUnverifiedNames = isAnonymous(request.call, authorizer.users);
  const reach = await reachOf(request, query.ranges);
  return await reach.readPage({ ...query, matchesUnverifiedNames }, (readable) =>
    queryChanges(changeLog, readable, () => pause(request)),
  );
}

async function reachOf(
  { operations, call }: HistoryCall,
  ranges: readonly Interval[],
): Promise<HistoryReach> {
  return new HistoryReach(operations.node, ranges, await operations.credentials.identifyCaller(call));
}

/**
 * Returns the first keys of a range at any revision, with their stamps. Revision 0 is the current one. Call this inside
 * {@link withHistory}.
 *
 * @throws MissingChangesError if the caller's grants do not reach back to the revision, or if neither the store nor the change log does.
 */
export async function readRangeAt(request: HistoryCall, query: PastRangeQuery): Promise<PastRange> {
  const { changeLog, kv } = request.operations.node;
  const { key, rangeEnd, revision, keysOnly } = query;
  if (revision > 0) await (await reachOf(request, [{ key, rangeEnd }])).assertReaches(revision);
  if (revision === 0 || revision >= kv.compactRevision) {
    // A read of only the keys would drop their stamps.
    const range = createRangeRequest({ key, rangeEnd, revision, limit: query.limit || KEYS_MAX });
    const response = await readFromStore(request, range, kv, true).catch((error: RequestError) => {
      if (error.code !== "compacted") throw error;
    });
    if (response !== undefined) {
      const kvs = recordsOf(response);
      const records = keysOnly ? kvs.map((record) => ({ ...record, value: EMPTY })) : kvs;
      return { records, more: response.more, count: response.count };
    }
  }
  // On RocksDB, counting the rest of a range can read all of its versions, and no page needs that count.
  const readStore = (range: RangeRequest) => readFromStore(request, range, kv.intact, range.countOnly);
  return await readPastRange({ changeLog, readStore, pause: () => pause(request) }, query);
}

/** Reads the first keys of a range, as many as fit in a page. */
async function readFromStore(
  { operations, call, config, memory }: HistoryCall,
  range: RangeRequest,
  kv: RangeReader,
  isCounted: boolean,
) {
  const context = { node: operations.node, config, memory };
  for (let limit = Math.min(range.limit, KEYS_MAX); ; limit = Math.ceil(limit / LIMIT_DIVISOR)) {
    const response = await readChunk({ ...range, limit }, isCounted, call, context, kv);
    if (response === undefined) continue;
    let sizeBytes = 0;
    const kvs = response.kvs.filter(({ key, value }) => {
      const fits = sizeBytes < limits.changePageBytesMax;
      sizeBytes += key.length + value.length;
      return fits;
    });
    return { ...response, kvs, more: response.more || kvs.length < response.kvs.length };
  }
}

/** Ends a step of a search. */
async function pause({ memory, call }: HistoryCall): Promise<void> {
  await memory.clock.timeSlices.nextInTurn();
  if (call.isCancelled) throw new StatusError(grpcCode.canceled, "the client closed the connection");
  // An HTTP/1.1 client that gives up only half-closes its connection, which does not cancel the call.
  if (call.isAbandoned)
    throw new StatusError(grpcCode.deadlineExceeded, "the client no longer waits for the response");
}

/**
 * Returns the latest revision that was committed at or before a time, or undefined if the history does not reach back to it.
 * It is undefined too between the last write that a restore has kept and that restore, because the writes of that time are lost.
 *
 * @param options - Set `hasBudget` inside {@link withHistory}.
 * @throws StatusError if the time is ambiguous.
 */
export async function revisionAt(
  request: HistoryCall,
  timeMs: number,
  { hasBudget = false } = {},
): Promise<number | undefined> {
  const { node } = request.operations;
  const lookUp = async (atMs: number): Promise<number | undefined> => {
    const read = () => node.changeLog.revisionAt(atMs);
    return (
      node.commitTimes.revisionAt(atMs, node.commitTimeProposer.clusterTimeMs()) ??
      (await (hasBudget ? read() : withHistoryBudget(request, read)))
    );
  };
  const revision = await lookUp(timeMs);
  const restore = node.state.timelines.records.findLast(
    (record) => record.reason === timelineReason.restore && timeMs < record.timeMs,
  );
  if (restore === undefined || revision === undefined) return revision;
  if (revision < restore.forkRevision || revision > restore.firstRevision) return revision;
  // The recorded time of the last write itself still selects that write.
  return ((await lookUp(timeMs - COMMIT_TIME_PRECISION_MS)) ?? 0) < restore.forkRevision
    ? revision
    : undefined;
}
