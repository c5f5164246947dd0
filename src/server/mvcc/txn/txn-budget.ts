/**
 * Limits the number of keys that one transaction may examine, so that a small request cannot cause an
 * unbounded amount of work.
 */

import type { RangeRequest, RequestOp, TxnRequest } from "../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import type { KeyInterval } from "../../storage/index.ts";
import { fetchLimit } from "../range/range-read.ts";

/** Cost of locating the ends of an interval, expressed as a number of keys. */
const INTERVAL_KEYS = 10;

/** Returns the number of keys in an interval, or the number that a read at a past revision would visit. */
export type KeyCount = (interval: KeyInterval, isHistorical: boolean) => number;

/**
 * Returns whether a transaction examines at most `keysMax` keys. Both branches count, because the branch is
 * not known before the compares run. If `countKeys` is exact for the state before the transaction, all
 * members get the same result.
 */
export function isAffordable(request: TxnRequest, keysMax: number, countKeys: KeyCount): boolean {
  return new TxnBudget(keysMax, countKeys).coversTxn(request);
}

/** Returns how many of the `count` keys in its interval a range request examines. */
export function keysVisited(request: RangeRequest, count: number): number {
  if (request.revision > 0) return count;
  const limit = request.countOnly ? 1 : fetchLimit(request);
  return limit > 0 && limit < count ? limit : count;
}

class TxnBudget {
  readonly #countKeys: KeyCount;
  #keysLeft: number;
  /** Number of puts so far. Any interval may have gained that many keys. */
  #keysPut = 0;

  constructor(keysMax: number, countKeys: KeyCount) {
    this.#keysLeft = keysMax;
    this.#countKeys = countKeys;
  }

  /**
   * Charges a transaction to the budget and returns whether it fits. Validation has already limited the
   * nesting depth.
   */
  coversTxn({ compare, success, failure }: TxnRequest): boolean {
    return (
      compare.every(({ key, rangeEnd }) => this.#coversAll(key, rangeEnd, false)) &&
      success.every((operation) => this.#covers(operation)) &&
      failure.every((operation) => this.#covers(operation))
    );
  }

  #covers(operation: RequestOp): boolean {
    switch (operation.case) {
      case "put":
        this.#keysPut++;
        return this.#spend(1);
      case "range":
        return this.#coversRange(operation.request);
      case "deleteRange":
        return this.#coversAll(operation.request.key, operation.request.rangeEnd, true);
      case "txn":
        return this.coversTxn(operation.request);
      case undefined:
        return true;
    }
  }

  #coversRange(request: RangeRequest): boolean {
    const { key: start, rangeEnd: end, revision } = request;
    if (end === EMPTY) return this.#spend(1);
    const count = this.#keysPut + this.#countKeys({ start, end }, revision > 0);
    return this.#spend(INTERVAL_KEYS + keysVisited(request, count));
  }

  /**
   * Charges all keys of an interval. A delete also sees the keys that the transaction has put, but a compare
   * does not.
   */
  #coversAll(start: ByteString, end: ByteString, isAfterPuts: boolean): boolean {
    if (end === EMPTY) return this.#spend(1);
    const count = this.#countKeys({ start, end }, false);
    return this.#spend(INTERVAL_KEYS + count + (isAfterPuts ? this.#keysPut : 0));
  }

  #spend(keys: number): boolean {
    this.#keysLeft -= keys;
    return this.#keysLeft >= 0;
  }
}
