/**
 * Serializes the results of KV requests to protobuf, in a way that keeps one very large response from
 * stalling the member.
 */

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
import { type ResponseBudget, responseBudgetOf } from "../../transport/response-budget.ts";
import {
  fitsMedium,
  fitsMediumTxn,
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
 * Encodes the KV responses that can contain many keys. Large responses are queued and encoded in small steps,
 * so that they do not block the event loop.
 */
export class RangeEncoder {
  readonly #queue: LargeResponseQueue;
  readonly #mediumQueue: LargeResponseQueue;
  readonly #budget: ResponseBudget;

  constructor(clock: Clock) {
    this.#queue = new LargeResponseQueue(clock);
    this.#mediumQueue = new LargeResponseQueue(clock);
    this.#budget = responseBudgetOf(clock);
  }

  encode(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(this.#budget.isFull && isLarge(kvs))) return encodeRangeResponse(response);
    return this.#queueFor(fitsMedium(kvs)).enqueue(() => partsOfRange(response), call);
  }

  /** Encodes a range response as one message of KV.RangeStream. */
  encodeChunk(response: RangeResponse, call: Call): MaybePromise<Buffer> {
    const { kvs } = response;
    if (!isLong(kvs) && !(this.#budget.isFull && isLarge(kvs)))
      return encodeRangeStreamResponse({ rangeResponse: response });
    return this.#queueFor(fitsMedium(kvs)).enqueue(() => partsOfChunk(response), call);
  }

  encodeDeleteRange(response: DeleteRangeResponse, call: Call): MaybePromise<Buffer> {
    const { prevKvs } = response;
    if (!isLong(prevKvs) && !(this.#budget.isFull && isLarge(prevKvs)))
      return encodeDeleteRangeResponse(response);
    return this.#queueFor(fitsMedium(prevKvs)).enqueue(() => partsOfDeleteRange(response), call);
  }

  encodeTxn(response: TxnResponse, call: Call): MaybePromise<Buffer> {
    if (!isLongTxn(response) && !(this.#budget.isFull && isLargeTxn(response)))
      return encodeTxnResponse(response);
    return this.#queueFor(fitsMediumTxn(response)).enqueue(() => partsOfTxn(response), call);
  }

  /**
   * Queues a range read of many keys and resolves with the encoded response. The store is read only when the
   * request reaches the front of the queue, so that large results do not pile up in memory.
   */
  readAndEncode(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#queue.enqueue(async () => partsOfRange(await read()), call);
  }

  /**
   * Queues a medium-sized range read and resolves with the encoded response. Such reads have their own queue,
   * so that they do not wait behind very large ones.
   *
   * @param read - Reads the range. Must throw if the result exceeds 16 MiB or 10,000 keys.
   */
  readAndEncodeMedium(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#mediumQueue.enqueue(async () => partsOfRange(await read()), call);
  }

  /**
   * Queues a large read-only transaction and resolves with the encoded response. The store is read only when
   * the request reaches the front of the queue, so that large results do not pile up in memory.
   */
  readAndEncodeTxn(read: () => MaybePromise<TxnResponse>, call: Call): Promise<Buffer> {
    return this.#queue.enqueue(async () => partsOfTxn(await read()), call);
  }

  /**
   * Queues a medium-sized read-only transaction and resolves with the encoded response.
   *
   * @param read - Runs the transaction. Must throw if it would load more than 16 MiB.
   */
  readAndEncodeMediumTxn(read: () => MaybePromise<TxnResponse>, call: Call): Promise<Buffer> {
    return this.#mediumQueue.enqueue(async () => partsOfTxn(await read()), call);
  }

  #queueFor(isMedium: boolean): LargeResponseQueue {
    return isMedium ? this.#mediumQueue : this.#queue;
  }
}
