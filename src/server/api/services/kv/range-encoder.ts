import {
  type DeleteRangeResponse,
  encodeDeleteRangeResponse,
  encodeRangeResponse,
  encodeRangeStreamResponse,
  encodeTxnResponse,
  type RangeResponse,
  type TxnResponse,
} from "../../../../codec/index.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { responseBudget } from "../../transport/response-budget.ts";
import {
  isLarge,
  isLargeTxn,
  isLong,
  isLongTxn,
  partsOfChunk,
  partsOfDeleteRange,
  partsOfRange,
  partsOfTxn,
} from "../shared/chunked-encoder.ts";
import { type Call, LargeResponseQueue } from "../shared/large-response-queue.ts";

/**
 * Encodes the KV responses that can contain many keys.
 *
 * Small responses are encoded synchronously. Long ones go through the {@link LargeResponseQueue}, and so do
 * moderately large ones while the budget for unread responses is exhausted.
 */
export class RangeEncoder {
  readonly #queue: LargeResponseQueue;

  constructor(clock: Clock) {
    this.#queue = new LargeResponseQueue(clock);
  }

  encode(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(responseBudget.isFull && isLarge(kvs))) return encodeRangeResponse(response);
    return this.#queue.enqueue(() => partsOfRange(response), call);
  }

  /** Encodes a range response as one message of KV.RangeStream. */
  encodeChunk(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(responseBudget.isFull && isLarge(kvs)))
      return encodeRangeStreamResponse({ rangeResponse: response });
    return this.#queue.enqueue(() => partsOfChunk(response), call);
  }

  encodeDeleteRange(response: DeleteRangeResponse, call: Call): MaybePromise<Buffer> {
    const { prevKvs } = response;
    if (!isLong(prevKvs) && !(responseBudget.isFull && isLarge(prevKvs)))
      return encodeDeleteRangeResponse(response);
    return this.#queue.enqueue(() => partsOfDeleteRange(response), call);
  }

  encodeTxn(response: TxnResponse, call: Call): MaybePromise<Buffer> {
    if (!isLongTxn(response) && !(responseBudget.isFull && isLargeTxn(response)))
      return encodeTxnResponse(response);
    return this.#queue.enqueue(() => partsOfTxn(response), call);
  }

  /**
   * Queues a long range read and encodes its result. The read is deferred too, because hundreds of queued
   * results would exhaust the memory.
   */
  readAndEncode(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#queue.enqueue(async () => partsOfRange(await read()), call);
  }

  /**
   * Queues a large read-only transaction and encodes its result. The read is deferred too, to bound memory
   * use.
   */
  readAndEncodeTxn(read: () => MaybePromise<TxnResponse>, call: Call): Promise<Buffer> {
    return this.#queue.enqueue(async () => partsOfTxn(await read()), call);
  }
}
