import { type RangeRequest, sortOrder, sortTarget } from "../../../codec/index.ts";
import type { Steps } from "../../../lib/async/time-slicing.ts";
import { compare } from "../../../lib/bytes.ts";
import type { VersionedRecord } from "../../storage/index.ts";

type RecordOrder = (left: VersionedRecord, right: VersionedRecord) => number;

/** To sort a record takes as long as to copy two. */
const COPIES_PER_SORT = 2;

const orders = new Map<number, RecordOrder>([
  [sortTarget.key, (left, right) => compare(left.key, right.key)],
  [sortTarget.version, (left, right) => left.version - right.version],
  [sortTarget.create, (left, right) => left.createRevision - right.createRevision],
  [sortTarget.mod, (left, right) => left.modRevision - right.modRevision],
  [sortTarget.value, (left, right) => compare(left.value, right.value)],
]);

/** Whether the records, which come in key order, have to be put in another one. */
export function isReordered(request: RangeRequest): boolean {
  return request.sortTarget !== sortTarget.key || request.sortOrder === sortOrder.descend;
}

/**
 * The records, which come in key order, in the order that is asked for; equal ones stay as they were. Where there is a
 * limit, as many as that of the first ones are enough. `copiedMax`: so many records could be copied in one turn.
 */
export function* inOrder(
  records: VersionedRecord[],
  request: RangeRequest,
  copiedMax: number,
): Steps<VersionedRecord[]> {
  const perTurnMax = Math.ceil(copiedMax / COPIES_PER_SORT);
  const isDescending = request.sortOrder === sortOrder.descend;
  const ascending = orders.get(request.sortTarget) as RecordOrder;
  const order: RecordOrder = isDescending ? (left, right) => ascending(right, left) : ascending;
  if (records.length <= perTurnMax) return records.sort(order);
  const countMax = request.limit > 0 ? request.limit : records.length;
  let parts: VersionedRecord[][] = [];
  for (let from = 0; from < records.length; from += perTurnMax) {
    if (from > 0) yield;
    const part = records.slice(from, from + perTurnMax).sort(order);
    parts.push(countMax < part.length ? part.slice(0, countMax) : part);
  }
  while (parts.length > 1) {
    const merged: VersionedRecord[][] = [];
    for (let i = 0; i < parts.length; i += 2) {
      const [left, right] = [parts[i] as VersionedRecord[], parts[i + 1]];
      merged.push(right === undefined ? left : yield* merge(left, right, order, countMax, perTurnMax));
    }
    parts = merged;
  }
  return parts[0] as VersionedRecord[];
}

/** The first `countMax` of two sorted lists; of equal records the left ones come first. */
function* merge(
  left: readonly VersionedRecord[],
  right: readonly VersionedRecord[],
  order: RecordOrder,
  countMax: number,
  perTurnMax: number,
): Steps<VersionedRecord[]> {
  const merged: VersionedRecord[] = [];
  const count = Math.min(countMax, left.length + right.length);
  for (let i = 0, j = 0; merged.length < count; ) {
    const isLeft =
      j === right.length ||
      (i < left.length && order(left[i] as VersionedRecord, right[j] as VersionedRecord) <= 0);
    merged.push((isLeft ? left[i++] : right[j++]) as VersionedRecord);
    if (merged.length % perTurnMax === 0) yield;
  }
  return merged;
}
