/** Evaluates the compares of a transaction with etcd's semantics. */

import { type Compare, compareResult, compareTarget } from "../../../codec/index.ts";
import { compare, EMPTY } from "../../../lib/bytes.ts";
import type { VersionedRecord } from "../../storage/index.ts";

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
