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
import { holds } from "./compare.ts";
import type { WriteSteps, WriteTransaction } from "./write-transaction.ts";

/** What is looked at of the operations that are to run. */
type Operation =
  | { readonly case: "put"; readonly request: PutRequest }
  | { readonly case: "range" | "deleteRange" | "txn" };

export interface TxnPrefetcherOptions {
  readonly engine: Engine;
  readonly writes: WriteTransaction;
  readonly keysPerPageMax: number;
  /** What the answer may take in memory; 0 where nobody waits for it. */
  readonly answerBytesMax: number;
}

/**
 * For a transaction that touches more than fits in memory: brings what each step needs right before it, and keeps of the
 * answer no more than fits. What is written, and whether it is, does not depend on that.
 */
export class TxnPrefetcher {
  readonly #options: TxnPrefetcherOptions;
  #answerBytesLeft: number;
  /** Puts that come next, whose keys are at hand. */
  #putsLoaded = 0;

  constructor(options: TxnPrefetcherOptions) {
    this.#options = options;
    this.#answerBytesLeft = options.answerBytesMax;
  }

  /** Something is missing from the answer. */
  get isAnswerCut(): boolean {
    return this.#answerBytesLeft < 0;
  }

  *holds(condition: Compare): WriteSteps<boolean> {
    const { engine, writes, keysPerPageMax } = this.#options;
    let interval: KeyInterval = { start: condition.key, end: condition.rangeEnd };
    for (;;) {
      yield* writes.needs(readSetOfPage(interval, keysPerPageMax));
      const { records, isLast } = engine.page(interval, keysPerPageMax);
      if (!holds(condition, records)) return false;
      if (isLast) return true;
      interval = { start: keyAfter((records.at(-1) as VersionedRecord).key), end: interval.end };
    }
  }

  /** For assertPuttable. */
  *beforeChecking({ key, ignoreValue, ignoreLease }: PutRequest): WriteSteps<void> {
    if (ignoreValue || ignoreLease) yield* this.#options.writes.needs(readSetOfKeys([key]));
  }

  /** Runs the put at that place of the operations. */
  *put(operations: readonly Operation[], at: number, request: PutRequest): WriteSteps<PutResponse> {
    const { writes } = this.#options;
    if (this.#putsLoaded === 0) {
      const keys = keysOfPuts(operations, at);
      this.#putsLoaded = keys.length;
      yield* writes.needs(readSetOfKeys(keys));
    }
    this.#putsLoaded--;
    const response = writes.put(request);
    const { prevKv } = response;
    return prevKv === undefined || this.#keeps(prevKv) ? response : { ...response, prevKv: undefined };
  }

  *deleteRange(request: DeleteRangeRequest): WriteSteps<DeleteRangeResponse> {
    const { writes, keysPerPageMax } = this.#options;
    yield* writes.needs(readSetOfDeleteRange(request, keysPerPageMax));
    return yield* writes.deleteRange(request, (record) => this.#keeps(record));
  }

  *range(request: RangeRequest): WriteSteps<RangeResponse> {
    const { writes } = this.#options;
    yield* writes.needs(readSetOfRange(request));
    try {
      const response = yield* writes.range(request);
      return { ...response, kvs: response.kvs.filter((record) => this.#keeps(record)) };
    } catch (error) {
      if (!(error instanceof RequestError) || error.code !== "responseTooLarge") throw error;
      this.#answerBytesLeft = -1;
      return { header: headerAt(writes.revision), kvs: [], more: false, count: 0 };
    }
  }

  #keeps({ key, value }: Pick<VersionedRecord, "key" | "value">): boolean {
    if (!this.isAnswerCut) this.#answerBytesLeft -= key.length + value.length + 1;
    return !this.isAnswerCut;
  }
}

/** Of the put at that place and those right behind it, as many as are loaded together. */
function keysOfPuts(operations: readonly Operation[], at: number): ByteString[] {
  const keys: ByteString[] = [];
  for (let i = at; i < operations.length && keys.length < keysLoadedMin; i++) {
    const operation = operations[i] as Operation;
    if (operation.case !== "put") break;
    keys.push(operation.request.key);
  }
  return keys;
}
