import { type RangeRequest, type RangeResponse, sortOrder, sortTarget } from "../../../codec/index.ts";
import type { Steps } from "../../../lib/async/time-slicing.ts";
import type { EngineView, KeyInterval, RangeRead, VersionedRecord } from "../../storage/index.ts";
import { blankRecord } from "../record.ts";
import { headerAt } from "../revision.ts";
import { inOrder, isReordered } from "./sort.ts";

/**
 * Answers a Range in the order of semantics-kv-mvcc 3.4: fetch, filter, sort, limit, blank. `currentRevision` is
 * where revision 0 reads and what the header says. The revision asked for has been checked (assertReadable), and what can
 * be read there stays until the end (Compactor.pin). `isCounted` as in KvReader.range.
 */
export function* readRange(
  engine: EngineView,
  request: RangeRequest,
  currentRevision: number,
  isCounted = true,
): Steps<RangeResponse> {
  const interval: KeyInterval = { start: request.key, end: request.rangeEnd };
  const revision = request.revision <= 0 ? currentRevision : request.revision;
  const header = headerAt(currentRevision);
  if (request.countOnly) {
    return { header, kvs: [], more: false, count: yield* count(engine, interval, revision) };
  }
  const fetched = yield* fetch(engine, interval, revision, fetchLimit(request), isCounted);
  let records = fetched.records;
  if (hasFilter(request)) records = yield* passing(records, request, engine.keysPerSlice);
  const more = request.limit > 0 && records.length > request.limit;
  if (isReordered(request)) records = yield* inOrder(records, request, engine.keysPerSlice);
  if (request.limit > 0 && records.length > request.limit) records = records.slice(0, request.limit);
  if (request.keysOnly) records = yield* blank(records, request, engine.keysPerSlice);
  return { header, kvs: records, more, count: fetched.count };
}

/** EngineView.range, in bites where that may take long. */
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
 * How many records to fetch, 0 = all. etcd looks at the order only: with a sort target but no order the limit cuts
 * by key before the sort.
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

function* passing(
  records: readonly VersionedRecord[],
  request: RangeRequest,
  perTurnMax: number,
): Steps<VersionedRecord[]> {
  const found: VersionedRecord[] = [];
  for (const [i, record] of records.entries()) {
    if (i > 0 && i % perTurnMax === 0) yield;
    if (passesFilters(record, request)) found.push(record);
  }
  return found;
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
 * Without values. etcd answers keys_only from its index, which knows no leases, unless it had to read the values for the
 * sort.
 */
function* blank(
  records: readonly VersionedRecord[],
  request: RangeRequest,
  perTurnMax: number,
): Steps<VersionedRecord[]> {
  const hasLeases = request.sortTarget === sortTarget.value;
  const blanks: VersionedRecord[] = [];
  for (const record of records) {
    blanks.push(blankRecord(record, hasLeases ? record.lease : 0n));
    if (blanks.length % perTurnMax === 0) yield;
  }
  return blanks;
}
