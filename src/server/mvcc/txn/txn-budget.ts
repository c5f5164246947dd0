/**
 * Limits the keys and the bytes that one transaction may examine, so that a small request cannot cause an
 * unbounded amount of work. The keys are counted in advance, and the bytes while the transaction runs.
 */

import type { RangeRequest, RequestOp, TxnRequest } from "../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { KeyInterval } from "../../storage/index.ts";
import { fetchLimit } from "../range/range-read.ts";

/**
 * A transaction may examine only a limited number of keys. Each key range in it counts as this many extra
 * keys, to cover the cost of finding the range's start and end.
 */
const INTERVAL_KEYS = 10;

/**
 * Returns the number of keys in a range, or a lower bound on that number. For a read at a past revision
 * (`isHistorical`), the count may include keys that have been deleted.
 */
export type KeyCount = (interval: KeyInterval, isHistorical: boolean) => number;

/**
 * Estimates how many keys a transaction will examine, and returns whether that number is at most `keysMax`.
 * The success and failure branches are both counted, because it is not yet known which one will run.
 */
export function isAffordable(request: TxnRequest, keysMax: number, countKeys: KeyCount): boolean {
  return new TxnBudget(keysMax, countKeys).coversTxn(request);
}

/**
 * Estimates how many keys the store must examine to serve a Range request. `count` is the total number of
 * keys in the requested range.
 */
export function keysVisited(request: RangeRequest, count: number): number {
  if (request.revision > 0) return count;
  const limit = request.countOnly ? 1 : fetchLimit(request);
  return limit > 0 && limit < count ? limit : count;
}

/** Counts the bytes that a replicated transaction visits. All other writes wait while it runs. */
export class VisitedBytes {
  #comparedBytes = 0;
  #readBytes = 0;
  #hasSkippedRange = false;

  /** True if the response is incomplete, because `admitsRange` has returned false. */
  get hasSkippedRange(): boolean {
    return this.#hasSkippedRange;
  }

  /**
   * Counts a record that a comparison visits. Every member must count the same records.
   *
   * @throws RequestError `txnKeysTooMany` at the limit. Comparisons precede the transaction's first change.
   */
  addCompared(sizeBytes: number): void {
    this.#comparedBytes += sizeBytes;
    if (this.#comparedBytes <= limits.txnVisitedBytesMax) return;
    const detail = `its comparisons read more than ${limits.txnVisitedBytesMax} bytes of keys and values`;
    throw new RequestError("txnKeysTooMany", detail);
  }

  /** Counts work for a range read. It affects only the response, so the count may depend on the engine. */
  addRead(sizeBytes: number): void {
    this.#readBytes += sizeBytes;
  }

  /** Returns whether the next range read may run. The first one always may. */
  admitsRange(): boolean {
    this.#hasSkippedRange = this.#readBytes > limits.txnVisitedBytesMax;
    return !this.#hasSkippedRange;
  }
}

class TxnBudget {
  readonly #countKeys: KeyCount;
  #keysLeft: number;
  /**
   * Number of put operations seen so far while estimating a transaction's cost. Each put may add a key that a
   * later range read in the transaction must examine.
   */
  #keysPut = 0;

  constructor(keysMax: number, countKeys: KeyCount) {
    this.#keysLeft = keysMax;
    this.#countKeys = countKeys;
  }

  /**
   * Counts the keys that a transaction examines, and returns false if the running total exceeds the limit on
   * examined keys. The caller must already have checked that transactions are not nested too deeply.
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
   * Counts all keys in the range of a delete or compare operation towards the transaction's limit on examined
   * keys. For a delete, the transaction's earlier puts are counted as well. Returns false if the limit is
   * exceeded.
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
