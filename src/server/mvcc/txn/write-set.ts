/**
 * The part of request validation that looks for conflicting writes to the same key within one transaction.
 */

import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../../../codec/index.ts";
import { type ByteString, compare, EMPTY, keyAfter, OPEN_END } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";

/**
 * Throws a "duplicate key" error if either branch of a transaction could write the same key twice.
 *
 * As in etcd, these overlaps are allowed:
 * - Two deletes may cover the same key.
 * - A nested transaction may delete a key that an earlier nested transaction puts.
 * - A range delete with no upper bound may cover a key that is put. MetaStore rejects this if the put sets
 *   ignore_value or ignore_lease, a case in which etcd panics.
 *
 * This function recurses into nested transactions, so the caller must have checked the nesting depth. It takes
 * O(n log² n) steps for n operations, however they are nested.
 */
export function assertNoDuplicates(request: TxnRequest): void {
  const putKeys: ByteString[] = [];
  const writeCounts = new Map<Branch, number>();
  const survey = (branch: Branch): number => {
    let count = 0;
    for (const operation of branch) {
      if (operation.case === "put") putKeys.push(operation.request.key);
      if (operation.case === "txn")
        count += survey(operation.request.success) + survey(operation.request.failure);
      else if (operation.case !== "range") count++;
    }
    writeCounts.set(branch, count);
    return count;
  };
  const writeCount = survey(request.success) + survey(request.failure);
  if (writeCount > 1 && putKeys.length > 0) new WriteSet(putKeys.sort(compare), writeCounts).addTxn(request);
}

type Branch = readonly RequestOp[];

/** A half-open range of positions in a `WriteSet`. */
type Span = readonly [from: number, to: number];

/**
 * Counts, for each key that a transaction puts, the earlier writes that conflict with that put.
 *
 * A key's position is its index among the sorted keys, so every write covers one span. Deletes without an upper
 * bound use a second run of positions, because they conflict with fewer puts.
 */
class WriteSet {
  readonly #keys: readonly ByteString[];
  readonly #writeCounts: ReadonlyMap<Branch, number>;
  /** A Fenwick tree whose prefix sums are the counts. */
  readonly #tree: number[];
  readonly #spans: Span[] = [];

  constructor(sortedKeys: readonly ByteString[], writeCounts: ReadonlyMap<Branch, number>) {
    this.#keys = sortedKeys;
    this.#writeCounts = writeCounts;
    this.#tree = new Array<number>(2 * sortedKeys.length + 1).fill(0);
  }

  /**
   * Adds both branches of a transaction. Only one of them runs, so the writes of the first are withdrawn while the
   * second is checked. Taking the smaller branch first limits how often a write is withdrawn.
   */
  addTxn({ success, failure }: TxnRequest): void {
    const isSuccessSmaller = this.#writeCounts.get(success)! < this.#writeCounts.get(failure)!;
    const from = this.#spans.length;
    this.#addBranch(isSuccessSmaller ? success : failure);
    const withdrawn = this.#spans.slice(from);
    for (const span of withdrawn) this.#change(span, -1);
    this.#addBranch(isSuccessSmaller ? failure : success);
    for (const span of withdrawn) this.#change(span, 1);
  }

  /** Adds the writes of a branch in the order in which etcd checks them. */
  #addBranch(branch: Branch): void {
    for (const operation of branch) if (operation.case === "deleteRange") this.#addDelete(operation.request);
    for (const operation of branch) if (operation.case === "txn") this.addTxn(operation.request);
    for (const operation of branch) if (operation.case === "put") this.#addPut(operation.request);
  }

  #addDelete({ key, rangeEnd }: DeleteRangeRequest): void {
    const { length } = this.#keys;
    const from = this.#positionOf(key);
    if (rangeEnd === OPEN_END) this.#add([length + from, 2 * length]);
    else this.#add([from, Math.max(from, this.#positionOf(rangeEnd === EMPTY ? keyAfter(key) : rangeEnd))]);
  }

  #addPut({ key, ignoreValue, ignoreLease }: PutRequest): void {
    const at = this.#positionOf(key);
    if (this.#countAt(at) > 0 || ((ignoreValue || ignoreLease) && this.#countAt(this.#keys.length + at) > 0))
      throw new RequestError("duplicateKey");
    this.#add([at, at + 1]);
  }

  #add(span: Span): void {
    this.#spans.push(span);
    this.#change(span, 1);
  }

  #change([from, to]: Span, amount: number): void {
    const tree = this.#tree;
    for (let i = from + 1; i < tree.length; i += i & -i) tree[i]! += amount;
    for (let i = to + 1; i < tree.length; i += i & -i) tree[i]! -= amount;
  }

  #countAt(position: number): number {
    let count = 0;
    for (let i = position + 1; i > 0; i -= i & -i) count += this.#tree[i]!;
    return count;
  }

  /** Returns the position of the first key that is not below `key`. */
  #positionOf(key: ByteString): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
