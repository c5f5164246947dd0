/**
 * Implements reads of a key or a range of keys in the key-value store, both for Range requests and within
 * transactions.
 */

import { type RangeRequest, type RangeResponse, sortOrder, sortTarget } from "../../../codec/index.ts";
import { EMPTY } from "../../../lib/bytes.ts";
import type {
  EngineView,
  KeyInterval,
  RangeRead,
  RangeSelection,
  VersionedRecord,
} from "../../storage/index.ts";
import type { Steps } from "../../util/time-slicing.ts";
import { blankRecord } from "../record.ts";
import { headerAt } from "../revision.ts";
import { isReordered, type OnCompared, orderOf, sortRecords } from "./sort.ts";

/**
 * Executes a Range request with the result of etcd's steps: fetch, filter, sort, apply the limit, and drop values for
 * keys_only.
 *
 * The caller must have checked that the requested revision is readable, and must keep it from being compacted during
 * the read.
 *
 * @param currentRevision - The revision to read if the request specifies none. It also goes into the response header.
 * @param isCounted - False if the caller does not need the total number of keys in the range.
 * @param onSelected - For a filtered page in key order, receives the number of keys in the range up to its last key.
 */
export function* readRange(
  engine: EngineView,
  request: RangeRequest,
  currentRevision: number,
  isCounted = true,
  onSelected?: (coveredCount: number) => void,
  onCompared?: OnCompared,
): Steps<RangeResponse> {
  const interval: KeyInterval = { start: request.key, end: request.rangeEnd };
  const revision = request.revision <= 0 ? currentRevision : request.revision;
  const header = headerAt(currentRevision);
  if (request.countOnly) {
    return { header, kvs: [], more: false, count: yield* count(engine, interval, revision) };
  }
  const selection = selectionOf(request, onCompared);
  const selected = selection && (yield* engine.select(interval, revision, selection, isCounted));
  if (selected !== undefined) onSelected?.(selected.coveredCount);
  const fetched = selected ?? (yield* fetch(engine, interval, revision, fetchLimit(request), isCounted));
  let records = fetched.records;
  if (interval.end === EMPTY && records[0] !== undefined && !passesFilters(records[0], request)) records = [];
  const more = selected?.hasMore ?? (request.limit > 0 && records.length > request.limit);
  if (isReordered(request)) records = yield* sortRecords(records, request, engine.keysPerStep, onCompared);
  if (request.limit > 0 && records.length > request.limit) records = records.slice(0, request.limit);
  if (request.keysOnly) records = yield* withoutValues(records, engine.keysPerStep);
  return { header, kvs: records, more, count: fetched.count };
}

/**
 * Reads up to `limit` keys of a range (0 means all) as they were at the given revision, and counts the keys
 * in the range. The count may be incomplete if `isCounted` is false. If the storage engine supports it, a
 * long read pauses periodically so that other work can run.
 */
export function* fetch(
  engine: EngineView,
  interval: KeyInterval,
  revision: number,
  limit: number,
  isCounted = true,
): Steps<RangeRead> {
  if (engine.rangeSliced === undefined) return engine.range(interval, revision, limit);
  return yield* engine.rangeSliced(interval, revision, limit, isCounted);
}

function* count(engine: EngineView, interval: KeyInterval, revision: number): Steps<number> {
  if (engine.countSliced === undefined) return engine.count(interval, revision);
  return yield* engine.countSliced(interval, revision);
}

/**
 * Returns how many records a Range request may have to examine, or 0 for all. One record beyond the limit is
 * fetched, to detect whether there are more. As in etcd, a sort target without a sort order does not cause
 * all records to be fetched, so only the fetched records are sorted.
 */
export function fetchLimit(request: RangeRequest): number {
  const isInKeyOrder =
    request.sortOrder === sortOrder.none ||
    (request.sortOrder === sortOrder.ascend && request.sortTarget === sortTarget.key);
  return request.limit > 0 && isInKeyOrder && !hasFilter(request) ? request.limit + 1 : 0;
}

function hasFilter(request: RangeRequest): boolean {
  return (
    request.maxModRevision !== 0 ||
    request.minModRevision !== 0 ||
    request.maxCreateRevision !== 0 ||
    request.minCreateRevision !== 0
  );
}

/**
 * Returns the selection that a storage engine applies while it scans the range of a request. Returns undefined if the
 * request needs a single key, all keys or the first keys.
 */
export function selectionOf(request: RangeRequest, onCompared?: OnCompared): RangeSelection | undefined {
  if (request.rangeEnd === EMPTY || fetchLimit(request) > 0) return undefined;
  const limit = Math.max(0, request.limit);
  if (limit === 0 && !hasFilter(request)) return undefined;
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, keysOnly } = request;
  const bounds = `${minModRevision} ${maxModRevision} ${minCreateRevision} ${maxCreateRevision}`;
  return {
    name: `${bounds} ${request.sortTarget} ${request.sortOrder} ${limit} ${keysOnly}`,
    accepts: (record) => passesFilters(record, request),
    order: isReordered(request) ? orderOf(request, onCompared) : undefined,
    limit,
  };
}

function passesFilters(record: VersionedRecord, request: RangeRequest): boolean {
  return (
    (request.maxModRevision === 0 || record.modRevision <= request.maxModRevision) &&
    (request.minModRevision === 0 || record.modRevision >= request.minModRevision) &&
    (request.maxCreateRevision === 0 || record.createRevision <= request.maxCreateRevision) &&
    (request.minCreateRevision === 0 || record.createRevision >= request.minCreateRevision)
  );
}

/**
 * Removes the values from the result of a keys_only Range request. The lease ids stay, as in etcd 3.6, because
 * clients such as Vitess recognise a held lock by its lease. etcd 3.7 drops them (etcd-io/etcd#22209).
 */
function* withoutValues(records: readonly VersionedRecord[], perSliceMax: number): Steps<VersionedRecord[]> {
  const stripped: VersionedRecord[] = [];
  for (const record of records) {
    stripped.push(blankRecord(record));
    if (stripped.length % perSliceMax === 0) yield;
  }
  return stripped;
}
