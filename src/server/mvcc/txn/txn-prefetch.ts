/**
 * This module runs very large transactions on the disk engine. It loads their keys from disk a few at a time,
 * so that their memory use stays bounded.
 */

import type {
  Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../../codec/index.ts";
import { type ByteString, keyAfter } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { type Engine, type KeyInterval, keysLoadedMin, type VersionedRecord } from "../../storage/index.ts";
import { readSetOfDeleteRange, readSetOfKeys, readSetOfPage, readSetOfRange } from "../prefetch.ts";
import { headerAt } from "../revision.ts";
import { CompareScan } from "./compare.ts";
import type { VisitedBytes } from "./txn-budget.ts";
import type { WriteSteps, WriteTransaction } from "./write-transaction.ts";

/** The fields of a transaction's operation that are needed to prefetch its data. */
type Operation =
  { readonly case: "put"; readonly request: PutRequest } | { readonly case: "range" | "deleteRange" | "txn" };

export interface TxnPrefetcherOptions {
  readonly engine: Engine;
  readonly writes: WriteTransaction;
  readonly visited: VisitedBytes;
  readonly keysPerPageMax: number;
  /**
   * Maximum total size of the keys and values in the transaction's response, in bytes. It is 0 if no client
   * is waiting for the response.
   */
  readonly responseBytesMax: number;
}

/**
 * Runs a transaction whose data is too large to load from disk at once, by loading each operation's data just
 * before it runs. If the response grows too large, results are left out of it, but all writes still happen.
 */
export class TxnPrefetcher {
  readonly #options: TxnPrefetcherOptions;
  #responseBytesLeft: number;
  /**
   * Counts the put operations whose keys have been loaded from disk but that have not run yet. The keys of
   * consecutive puts are loaded in batches.
   */
  #putsLoaded = 0;

  constructor(options: TxnPrefetcherOptions) {
    this.#options = options;
    this.#responseBytesLeft = options.responseBytesMax;
  }

  /** True if the transaction's response exceeded its size limit, so that some results were left out. */
  get isResponseTruncated(): boolean {
    return this.#responseBytesLeft < 0;
  }

  *holds(condition: Compare): WriteSteps<boolean> {
    const { engine, writes, visited, keysPerPageMax } = this.#options;
    const scan = new CompareScan(condition, visited);
    let interval: KeyInterval = { start: condition.key, end: condition.rangeEnd };
    for (;;) {
      yield* writes.prefetch(readSetOfPage(interval, keysPerPageMax));
      const { records, isLast } = engine.page(interval, keysPerPageMax);
      if (!scan.add(records) || isLast) return scan.isTrue;
      interval = { start: keyAfter((records.at(-1) as VersionedRecord).key), end: interval.end };
    }
  }

  /**
   * Loads a put's key from disk if the put sets ignore_value or ignore_lease. Such a put is valid only if the
   * key exists, which is checked before the put runs.
   */
  *beforeChecking({ key, ignoreValue, ignoreLease }: PutRequest): WriteSteps<void> {
    if (ignoreValue || ignoreLease) yield* this.#options.writes.prefetch(readSetOfKeys([key]));
  }

  /**
   * Runs one put operation of a transaction, first loading its key from disk if necessary. `at` is the put's
   * index in `operations`.
   */
  *put(operations: readonly Operation[], at: number, request: PutRequest): WriteSteps<PutResponse> {
    const { writes } = this.#options;
    if (this.#putsLoaded === 0) {
      const keys = keysOfPuts(operations, at);
      this.#putsLoaded = keys.length;
      yield* writes.prefetch(readSetOfKeys(keys));
    }
    this.#putsLoaded--;
    const response = writes.put(request);
    const { prevKv } = response;
    return prevKv === undefined || this.#keeps(prevKv) ? response : { ...response, prevKv: undefined };
  }

  *deleteRange(request: DeleteRangeRequest): WriteSteps<DeleteRangeResponse> {
    const { writes, keysPerPageMax } = this.#options;
    yield* writes.prefetch(readSetOfDeleteRange(request, keysPerPageMax));
    return yield* writes.deleteRange(request, (record) => this.#keeps(record));
  }

  *range(request: RangeRequest): WriteSteps<RangeResponse> {
    const { engine, writes, visited } = this.#options;
    yield* writes.prefetch(readSetOfRange(request));
    visited.addRead(engine.loader?.scannedBytes?.() ?? 0);
    try {
      const response = yield* writes.range(request, visited);
      return { ...response, kvs: response.kvs.filter((record) => this.#keeps(record)) };
    } catch (error) {
      if (!(error instanceof RequestError) || error.code !== "responseTooLarge") throw error;
      this.#responseBytesLeft = -1;
      return { header: headerAt(writes.revision), kvs: [], more: false, count: 0 };
    }
  }

  #keeps({ key, value }: Pick<VersionedRecord, "key" | "value">): boolean {
    if (!this.isResponseTruncated) this.#responseBytesLeft -= key.length + value.length + 1;
    return !this.isResponseTruncated;
  }
}

/**
 * Returns the keys of the consecutive puts that start at index `at` of a transaction's operations, so that the keys
 * can be loaded from disk together. Returns at most one batch of keys.
 */
function keysOfPuts(operations: readonly Operation[], at: number): ByteString[] {
  const keys: ByteString[] = [];
  for (let i = at; i < operations.length && keys.length < keysLoadedMin; i++) {
    const operation = operations[i] as Operation;
    if (operation.case !== "put") break;
    keys.push(operation.request.key);
  }
  return keys;
}
