import type { RangeRequest, RequestOp, TxnRequest } from "../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import type { KeyInterval } from "../../storage/index.ts";
import { fetchLimit } from "../range/range-read.ts";

/** To find the ends of an interval costs as much as looking at so many keys. */
const INTERVAL_KEYS = 10;

/** How many keys there are in an interval, or in one of its past. */
export type KeyCount = (interval: KeyInterval, isPast: boolean) => number;

/**
 * Whether a transaction looks at no more than `keysMax` keys. Both branches count, for which of them runs is known
 * only when the compares have been looked at. Where keys are counted as they are before it, all members say the same.
 */
export function isAffordable(request: TxnRequest, keysMax: number, countKeys: KeyCount): boolean {
  return new TxnBudget(keysMax, countKeys).coversTxn(request);
}

/** How many of the `count` keys in its interval a range looks at. */
export function keysVisited(request: RangeRequest, count: number): number {
  if (request.revision > 0) return count;
  const limit = request.countOnly ? 1 : fetchLimit(request);
  return limit > 0 && limit < count ? limit : count;
}

class TxnBudget {
  readonly #countKeys: KeyCount;
  #keysLeft: number;
  /** So many keys more than before may be in an interval by now. */
  #keysPut = 0;

  constructor(keysMax: number, countKeys: KeyCount) {
    this.#keysLeft = keysMax;
    this.#countKeys = countKeys;
  }

  /** Depth is bounded by validation. */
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

  /** Compares look at the state before the transaction, deletes at what it has put too. */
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
