/**
 * Filters and limits the records of a range while a storage engine scans it. A filtered or sorted read then holds
 * only the records of its result, and a filtered read in key order stops at its limit.
 */

import type { RangeSelection, RecordOrder, SelectedRead, VersionedRecord } from "./engine.ts";

/** Keeps the records of a scan that a `RangeSelection` selects. */
export class RecordSelector {
  readonly #accepts: RangeSelection["accepts"];
  readonly #order: RecordOrder | undefined;
  readonly #countMax: number;
  /** The selected records. With an order, they form a binary heap whose root is the last of them in that order. */
  readonly records: VersionedRecord[] = [];
  #hasMore = false;
  #addedCount = 0;
  #coveredCount = 0;

  /** @param extra - Number of records to keep beyond the limit of the selection. */
  constructor({ accepts, order, limit }: Omit<RangeSelection, "name">, extra = 0) {
    this.#accepts = accepts;
    this.#order = limit === 0 ? undefined : order;
    this.#countMax = limit === 0 ? Number.POSITIVE_INFINITY : limit + extra;
  }

  /** True if later records cannot change the result, so that the scan can stop. */
  get isComplete(): boolean {
    return this.#hasMore && this.#order === undefined;
  }

  /** Number of records that have been passed to `add`. */
  get addedCount(): number {
    return this.#addedCount;
  }

  /**
   * Adds the next record in key order. Returns the record that is discarded as a result, if any. That is either
   * `record` or an earlier one that it displaces.
   */
  add(record: VersionedRecord): VersionedRecord | undefined {
    this.#addedCount++;
    if (!this.#accepts(record)) return record;
    const { records } = this;
    const order = this.#order;
    if (records.length < this.#countMax) {
      this.#coveredCount = this.#addedCount;
      if (order === undefined) records.push(record);
      else pushToHeap(records, record, order);
      return undefined;
    }
    this.#hasMore = true;
    const last = records[0] as VersionedRecord;
    if (order === undefined || order(record, last) > 0) return record;
    replaceRoot(records, record, order);
    return last;
  }

  /** Returns the result, for a range of `count` keys. */
  finish(count: number): SelectedRead {
    return { records: this.records, count, hasMore: this.#hasMore, coveredCount: this.#coveredCount };
  }
}

function pushToHeap(heap: VersionedRecord[], record: VersionedRecord, order: RecordOrder): void {
  let at = heap.push(record) - 1;
  while (at > 0) {
    const parentAt = (at - 1) >> 1;
    const parent = heap[parentAt] as VersionedRecord;
    if (order(parent, record) > 0) break;
    heap[at] = parent;
    at = parentAt;
  }
  heap[at] = record;
}

function replaceRoot(heap: VersionedRecord[], record: VersionedRecord, order: RecordOrder): void {
  let at = 0;
  for (let childAt = 1; childAt < heap.length; childAt = 2 * at + 1) {
    const right = heap[childAt + 1];
    if (right !== undefined && order(right, heap[childAt] as VersionedRecord) > 0) childAt++;
    const child = heap[childAt] as VersionedRecord;
    if (order(record, child) > 0) break;
    heap[at] = child;
    at = childAt;
  }
  heap[at] = record;
}
