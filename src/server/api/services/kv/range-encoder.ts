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
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { ResponsePool } from "../../memory/response-pool.ts";
import {
  BATCH_BYTES,
  bytesOfKvs,
  bytesOfTxn,
  fitsMedium,
  fitsMediumTxn,
  isLong,
  MEDIUM_BYTES_MAX,
  partsOfChunk,
  partsOfDeleteRange,
  partsOfRange,
  partsOfTxn,
  type ResponseParts,
} from "../shared/chunked-encoder.ts";
import { type Call, LargeResponseQueue } from "../shared/large-response-queue.ts";

/**
 * Encodes the KV responses that can contain many keys. Large responses are queued and encoded in small steps,
 * so that they do not block the event loop.
 */
export class RangeEncoder {
  readonly #queue: LargeResponseQueue;
  readonly #mediumQueue: LargeResponseQueue;
  /** Builds the long responses that were admitted at once, and so must not wait for memory again. */
  readonly #admittedQueue: LargeResponseQueue;
  readonly #responses: ResponsePool;

  constructor(memory: ClientMemory) {
    this.#queue = new LargeResponseQueue(memory);
    this.#mediumQueue = new LargeResponseQueue(memory);
    this.#admittedQueue = new LargeResponseQueue(memory, false);
    this.#responses = memory.responses;
  }

  /**
   * Encodes a range response, or returns undefined if it has to wait. The caller must then discard the result and
   * read it again later, because results that wait would not be counted.
   */
  tryEncode(response: RangeResponse, call: Call): MaybePromise<Buffer> | undefined {
    const bytes = bytesOfKvs(response.kvs);
    if (!isLong(response.kvs)) return this.#tryNow(bytes, response, encodeRangeResponse, call);
    return fitsMedium(response.kvs) ? this.#tryBuild(bytes, partsOfRange(response), call) : undefined;
  }

  /** Like `tryEncode`, for one message of KV.RangeStream. */
  tryEncodeChunk(response: RangeResponse, call: Call): MaybePromise<Buffer> | undefined {
    const bytes = bytesOfKvs(response.kvs);
    return isLong(response.kvs)
      ? this.#tryBuild(bytes, partsOfChunk(response), call)
      : this.#tryNow(bytes, { rangeResponse: response }, encodeRangeStreamResponse, call);
  }

  /** Like `tryEncode`, for a transaction. */
  tryEncodeTxn(response: TxnResponse, call: Call): MaybePromise<Buffer> | undefined {
    const bytes = bytesOfTxn(response, MEDIUM_BYTES_MAX);
    if (bytes < BATCH_BYTES) return this.#tryNow(bytes, response, encodeTxnResponse, call);
    return bytes < MEDIUM_BYTES_MAX ? this.#tryBuild(bytes, partsOfTxn(response), call) : undefined;
  }

  /** Encodes the result of a delete. It cannot be read again, so it waits in a queue if necessary. */
  encodeDeleteRange(response: DeleteRangeResponse, call: Call): MaybePromise<Buffer> {
    const { prevKvs } = response;
    const encoded = isLong(prevKvs)
      ? undefined
      : this.#tryNow(bytesOfKvs(prevKvs), response, encodeDeleteRangeResponse, call);
    return encoded ?? this.#queueFor(fitsMedium(prevKvs)).enqueue(() => partsOfDeleteRange(response), call);
  }

  /** Encodes the result of a transaction that has written. It waits in a queue if necessary. */
  encodeTxn(response: TxnResponse, call: Call): MaybePromise<Buffer> {
    return (
      this.tryEncodeTxn(response, call) ??
      this.#queueFor(fitsMediumTxn(response)).enqueue(() => partsOfTxn(response), call)
    );
  }

  #tryNow<T>(bytes: number, response: T, encode: (response: T) => Buffer, call: Call): Buffer | undefined {
    const responses = this.#responses;
    return responses.admits(bytes, call.account?.unreadBytes)
      ? responses.countEncoded(encode(response))
      : undefined;
  }

  #tryBuild(bytes: number, parts: ResponseParts, call: Call): Promise<Buffer> | undefined {
    if (this.#responses.isFull) return undefined;
    return this.#responses.build(bytes, () => this.#admittedQueue.enqueue(() => parts, call));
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
