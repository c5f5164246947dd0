/**
 * The part of request validation that looks for conflicting writes to the same key within one transaction.
 */

import type { RequestOp, TxnRequest } from "../../../codec/index.ts";
import { type ByteString, compare, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";

/**
 * Throws a "duplicate key" error if either branch of a transaction could write the same key twice.
 *
 * As in etcd, these overlaps are allowed:
 * - Two deletes may cover the same key.
 * - A nested transaction may delete a key that an earlier nested transaction puts.
 * - A range delete with no upper bound may cover a key that is put. MetaStore rejects this if the put sets
 *   ignore_value or ignore_lease, a case in which etcd panics.
 */
export function assertNoDuplicates(request: TxnRequest): void {
  collect(request.success);
  collect(request.failure);
}

/** The keys that a list of operations may write. */
interface WriteSet {
  /**
   * The keys that the operations may put. A key maps to true if any put of it sets ignore_value or
   * ignore_lease.
   */
  puts: Map<ByteString, boolean>;
  deletes: DeletedKeys;
}

/**
 * Returns the keys that a transaction's operations may put or delete. Throws if two of the writes conflict,
 * such as two puts of the same key.
 *
 * This function recurses into nested transactions, so the caller must have checked the nesting depth. For
 * speed, it always merges the smaller set of keys into the larger.
 */
function collect(operations: readonly RequestOp[]): WriteSet {
  const all: WriteSet = { puts: new Map(), deletes: new DeletedKeys() };
  for (const operation of operations) {
    if (operation.case === "deleteRange") all.deletes.add(operation.request.key, operation.request.rangeEnd);
  }
  for (const operation of operations) {
    if (operation.case !== "txn") continue;
    const success = collect(operation.request.success);
    const failure = collect(operation.request.failure);
    assertDisjoint(all, success.puts);
    assertDisjoint(all, failure.puts);
    // Only one of the two branches runs, so a key that appears in both is not a duplicate.
    all.puts = union(all.puts, union(success.puts, failure.puts));
    all.deletes = all.deletes.union(success.deletes).union(failure.deletes);
  }
  for (const operation of operations) {
    if (operation.case !== "put") continue;
    const { key, ignoreValue, ignoreLease } = operation.request;
    const isKeeping = ignoreValue || ignoreLease;
    if (all.puts.has(key) || all.deletes.forbids(key, isKeeping)) throw new RequestError("duplicateKey");
    all.puts.set(key, isKeeping);
  }
  return all;
}

function assertDisjoint(all: WriteSet, puts: ReadonlyMap<ByteString, boolean>): void {
  const [fewer, more] = all.puts.size < puts.size ? [all.puts, puts] : [puts, all.puts];
  for (const key of fewer.keys()) if (more.has(key)) throw new RequestError("duplicateKey");
  if (all.deletes.isEmpty) return;
  for (const [key, isKeeping] of puts) {
    if (all.deletes.forbids(key, isKeeping)) throw new RequestError("duplicateKey");
  }
}

/**
 * Returns the union of two maps of keys that a transaction puts. To avoid copying, the larger map is modified
 * and returned.
 */
function union(left: Map<ByteString, boolean>, right: Map<ByteString, boolean>): Map<ByteString, boolean> {
  const [smaller, larger] = left.size < right.size ? [left, right] : [right, left];
  for (const [key, isKeeping] of smaller) larger.set(key, isKeeping || larger.get(key) === true);
  return larger;
}

interface Interval {
  readonly start: ByteString;
  readonly end: ByteString;
}

/** A set of keys and key intervals. */
class DeletedKeys {
  #points = new Set<ByteString>();
  #intervals: Interval[] = [];
  /** True if the list of deleted key ranges is currently sorted and has no overlaps. */
  #isOrdered = true;
  /**
   * The lowest start key among the transaction's range deletes that extend to the end of the keyspace.
   * Undefined if there are none.
   */
  #openStart: ByteString | undefined = undefined;

  get isEmpty(): boolean {
    return this.#points.size === 0 && this.#intervals.length === 0 && this.#openStart === undefined;
  }

  add(start: ByteString, end: ByteString): void {
    if (end === EMPTY) {
      this.#points.add(start);
    } else if (end === OPEN_END) {
      if (this.#openStart === undefined || start < this.#openStart) this.#openStart = start;
    } else if (start < end) {
      this.#intervals.push({ start, end });
      this.#isOrdered = false;
    }
  }

  /** Combines two sets of deleted keys by adding the smaller set to the larger, and returns the larger. */
  union(other: DeletedKeys): DeletedKeys {
    const [smaller, larger] =
      this.#points.size + this.#intervals.length < other.#points.size + other.#intervals.length
        ? [this, other]
        : [other, this];
    for (const key of smaller.#points) larger.#points.add(key);
    for (const { start, end } of smaller.#intervals) larger.add(start, end);
    if (smaller.#openStart !== undefined) larger.add(smaller.#openStart, OPEN_END);
    return larger;
  }

  /** Returns whether a put of `key` conflicts with the deletes of the same transaction. */
  forbids(key: ByteString, isKeeping: boolean): boolean {
    if (this.#points.has(key)) return true;
    if (isKeeping && this.#openStart !== undefined && key >= this.#openStart) return true;
    return this.#isInInterval(key);
  }

  #isInInterval(key: ByteString): boolean {
    if (!this.#isOrdered) this.#order();
    let low = 0;
    let high = this.#intervals.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#intervals[middle] as Interval).end <= key) low = middle + 1;
      else high = middle;
    }
    const interval = this.#intervals[low];
    return interval !== undefined && interval.start <= key;
  }

  #order(): void {
    this.#intervals.sort((left, right) => compare(left.start, right.start));
    const disjoint: Interval[] = [];
    for (const interval of this.#intervals) {
      const last = disjoint.at(-1);
      if (last === undefined || last.end < interval.start) disjoint.push(interval);
      else if (last.end < interval.end)
        disjoint[disjoint.length - 1] = { start: last.start, end: interval.end };
    }
    this.#intervals = disjoint;
    this.#isOrdered = true;
  }
}
