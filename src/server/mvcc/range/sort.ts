/**
 * Sorts the result of a Range request. Large results are merge-sorted in time slices, so that the event loop
 * is not blocked.
 */

import { type RangeRequest, sortOrder, sortTarget } from "../../../codec/index.ts";
import { compare } from "../../../lib/bytes.ts";
import type { RecordOrder, VersionedRecord } from "../../storage/index.ts";
import type { Steps } from "../../util/time-slicing.ts";

/** The estimated cost of sorting one record, as a multiple of the cost of copying one record. */
const COPIES_PER_SORT = 2;
/** Keys are compared in every order, to break ties. Up to this size, the limit on their number bounds that work. */
const SHORT_KEY_BYTES = 256;

const orders = new Map<number, RecordOrder>([
  [sortTarget.key, (left, right) => compare(left.key, right.key)],
  [sortTarget.version, (left, right) => left.version - right.version],
  [sortTarget.create, (left, right) => left.createRevision - right.createRevision],
  [sortTarget.mod, (left, right) => left.modRevision - right.modRevision],
  [sortTarget.value, (left, right) => compare(left.value, right.value)],
]);

/** Receives the most bytes that one step of a sort may have to compare. */
export type OnCompared = (sizeBytes: number) => void;

/** Returns whether the request asks for an order other than ascending by key. */
export function isReordered(request: RangeRequest): boolean {
  return request.sortTarget !== sortTarget.key || request.sortOrder === sortOrder.descend;
}

/** Returns the order that a request specifies. Records with equal sort fields are in ascending key order. */
export function orderOf(request: RangeRequest, onCompared?: OnCompared): RecordOrder {
  const ascending = orders.get(request.sortTarget) as RecordOrder;
  const sign = request.sortOrder === sortOrder.descend ? -1 : 1;
  const order: RecordOrder = (left, right) => sign * ascending(left, right) || compare(left.key, right.key);
  if (onCompared === undefined) return order;
  const isByValue = request.sortTarget === sortTarget.value;
  return (left, right) => {
    const keyBytes = Math.max(0, Math.min(left.key.length, right.key.length) - SHORT_KEY_BYTES);
    onCompared(keyBytes + (isByValue ? Math.min(left.value.length, right.value.length) : 0));
    return order(left, right);
  };
}

/**
 * Sorts the records of a Range result in the order that the request specifies.
 *
 * @param copiedMax - The sort yields to the event loop after about the time needed to copy this many records.
 */
export function* sortRecords(
  records: VersionedRecord[],
  request: RangeRequest,
  copiedMax: number,
  onCompared?: OnCompared,
): Steps<VersionedRecord[]> {
  const perSliceMax = Math.ceil(copiedMax / COPIES_PER_SORT);
  const order = orderOf(request, onCompared);
  if (records.length <= perSliceMax) return records.sort(order);
  let parts: VersionedRecord[][] = [];
  for (let from = 0; from < records.length; from += perSliceMax) {
    if (from > 0) yield;
    parts.push(records.slice(from, from + perSliceMax).sort(order));
  }
  while (parts.length > 1) {
    const merged: VersionedRecord[][] = [];
    for (let i = 0; i < parts.length; i += 2) {
      const [left, right] = [parts[i] as VersionedRecord[], parts[i + 1]];
      merged.push(right === undefined ? left : yield* merge(left, right, order, perSliceMax));
    }
    parts = merged;
  }
  return parts[0] as VersionedRecord[];
}

/** Merges two sorted lists. */
function* merge(
  left: readonly VersionedRecord[],
  right: readonly VersionedRecord[],
  order: RecordOrder,
  perSliceMax: number,
): Steps<VersionedRecord[]> {
  const merged: VersionedRecord[] = [];
  const count = left.length + right.length;
  for (let i = 0, j = 0; merged.length < count;) {
    const isLeft =
      j === right.length ||
      (i < left.length && order(left[i] as VersionedRecord, right[j] as VersionedRecord) <= 0);
    merged.push((isLeft ? left[i++] : right[j++]) as VersionedRecord);
    if (merged.length % perSliceMax === 0) yield;
  }
  return merged;
}
