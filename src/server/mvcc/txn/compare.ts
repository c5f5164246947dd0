/** Evaluates the compares of a transaction with etcd's semantics. */

import { type Compare, compareResult, compareTarget } from "../../../codec/index.ts";
import { compare, EMPTY } from "../../../lib/bytes.ts";
import { limits } from "../../../lib/limits.ts";
import type { VersionedRecord } from "../../storage/index.ts";
import type { VisitedBytes } from "./txn-budget.ts";

/**
 * Size of the records that still count as visited after a condition has turned out false, in bytes. The disk engine
 * loads a page of about this size at a time.
 */
const READ_AHEAD_BYTES = 1_048_576;

/**
 * The field values that a transaction's comparison uses for a key that does not exist. The exception is a
 * comparison of such a key's value, which always fails.
 */
const missing = { version: 0, createRevision: 0, modRevision: 0, value: EMPTY, lease: 0n };
type Comparable = Pick<VersionedRecord, keyof typeof missing>;

/**
 * Returns whether a transaction's condition is true for every key in the condition's key range. `records` are
 * the keys that exist in that range. If there are none, the condition is evaluated for one missing key.
 */
export function holds(condition: Compare, records: readonly VersionedRecord[]): boolean {
  if (records.length === 0) {
    // A missing key has no value, so every compare of its value fails.
    return condition.target !== compareTarget.value && holdsFor(condition, missing);
  }
  return records.every((record) => holdsFor(condition, record));
}

/** Evaluates a condition page by page. Neither the result nor the bytes counted depend on where the pages end. */
export class CompareScan {
  isTrue = true;
  readonly #condition: Compare;
  readonly #visited: VisitedBytes;
  #readAheadBytes = 0;

  constructor(condition: Compare, visited: VisitedBytes) {
    this.#condition = condition;
    this.#visited = visited;
  }

  /** Takes the next records of the range, or none if the range is empty. Returns whether it needs further records. */
  add(records: readonly VersionedRecord[]): boolean {
    if (records.length === 0) this.isTrue &&= holds(this.#condition, records);
    for (const record of records) {
      const sizeBytes = record.key.length + record.value.length;
      this.#visited.addCompared(sizeBytes);
      if (this.isTrue) this.isTrue = holdsFor(this.#condition, record);
      else this.#readAheadBytes += sizeBytes + limits.recordOverheadBytes;
      if (this.#readAheadBytes >= READ_AHEAD_BYTES) return false;
    }
    return true;
  }
}

function holdsFor(condition: Compare, record: Comparable): boolean {
  const difference = compareTo(condition, record);
  switch (condition.result) {
    case compareResult.equal:
      return difference === 0;
    case compareResult.notEqual:
      return difference !== 0;
    case compareResult.greater:
      return difference > 0;
    case compareResult.less:
      return difference < 0;
    default:
      // etcd treats an unknown comparison operator as true.
      return true;
  }
}

/**
 * Compares one field of a key (the compare's target, such as its version or value) with the operand given in
 * a transaction. Returns a negative number if the field is less, zero if it is equal, and a positive number
 * if it is greater. An operand of the wrong type counts as zero or empty. An unknown target compares as
 * equal.
 */
function compareTo({ target, union }: Compare, record: Comparable): number {
  switch (target) {
    case compareTarget.version:
      return record.version - (union.case === "version" ? union.value : 0);
    case compareTarget.create:
      return record.createRevision - (union.case === "createRevision" ? union.value : 0);
    case compareTarget.mod:
      return record.modRevision - (union.case === "modRevision" ? union.value : 0);
    case compareTarget.value:
      return compare(record.value, union.case === "value" ? union.value : EMPTY);
    case compareTarget.lease: {
      const comparand = union.case === "lease" ? union.value : 0n;
      return record.lease < comparand ? -1 : record.lease > comparand ? 1 : 0;
    }
    default:
      return 0;
  }
}
