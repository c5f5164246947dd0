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
import { RequestError } from "../../../../lib/errors.ts";
import type { MaybePromise } from "../../../util/maybe-promise.ts";
import type { Steps } from "../../../util/time-slicing.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { ResponsePool, Sized } from "../../memory/response-pool.ts";
import {
  BATCH_BYTES,
  bytesOfKvs,
  bytesOfTxn,
  encodeRangeInSteps,
  encodeTxnInSteps,
  fitsMedium,
  fitsMediumTxn,
  isLong,
  joinParts,
  MEDIUM_BYTES_MAX,
  partsOfChunk,
  partsOfDeleteRange,
} from "../shared/chunked-encoder.ts";
import { type Call, LargeResponseQueue } from "../shared/large-response-queue.ts";

/** The form in which the result of a transaction waits for its client, and counts as unread. */
export interface TxnForm<T extends Sized> {
  /** Converts a result of less than 1 MiB. */
  convert(response: TxnResponse): T;
  /** Throws the RequestError `responseTooLarge` if the result exceeds `responseBytesMax`. */
  convertInSteps(response: TxnResponse, responseBytesMax: number): Steps<T>;
}

export const protobufTxn: TxnForm<Buffer> = {
  convert: encodeTxnResponse,
  convertInSteps: encodeTxnInSteps,
};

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
  readonly #bytesMax: number;

  constructor(memory: ClientMemory) {
    this.#queue = new LargeResponseQueue(memory);
    this.#mediumQueue = new LargeResponseQueue(memory);
    this.#admittedQueue = new LargeResponseQueue(memory, false);
    this.#responses = memory.responses;
    this.#bytesMax = memory.responseBytesMax;
  }

  /**
   * Encodes a range response, or returns undefined if it has to wait. The caller must then discard the result and
   * read it again later, because results that wait would not be counted.
   */
  tryEncode(response: RangeResponse, call: Call): MaybePromise<Buffer> | undefined {
    const bytes = bytesOfKvs(response.kvs);
    if (!isLong(response.kvs)) return this.#tryNow(bytes, response, encodeRangeResponse, call);
    return fitsMedium(response.kvs)
      ? this.#tryBuild(bytes, encodeRangeInSteps(response, this.#bytesMax), call)
      : undefined;
  }

  /** Like `tryEncode`, for one message of KV.RangeStream. */
  tryEncodeChunk(response: RangeResponse, call: Call): MaybePromise<Buffer> | undefined {
    const bytes = bytesOfKvs(response.kvs);
    return isLong(response.kvs)
      ? this.#tryBuild(bytes, joinParts(partsOfChunk(response)), call)
      : this.#tryNow(bytes, { rangeResponse: response }, encodeRangeStreamResponse, call);
  }

  /** Like `tryEncode`, for a transaction. */
  tryEncodeTxn<T extends Sized>(
    response: TxnResponse,
    call: Call,
    form: TxnForm<T>,
  ): MaybePromise<T | Buffer> | undefined {
    const bytes = bytesOfTxn(response, MEDIUM_BYTES_MAX);
    if (bytes < BATCH_BYTES) return this.#tryNow(bytes, response, form.convert, call);
    return bytes < MEDIUM_BYTES_MAX
      ? this.#tryBuild(bytes, form.convertInSteps(response, this.#bytesMax), call)
      : undefined;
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
  encodeTxn<T extends Sized>(response: TxnResponse, call: Call, form: TxnForm<T>): MaybePromise<T | Buffer> {
    return (
      this.tryEncodeTxn(response, call, form) ??
      this.#queueFor(fitsMediumTxn(response))
        .enqueueSteps(() => form.convertInSteps(response, this.#bytesMax), call)
        .catch(reportAsApplied)
    );
  }

  #tryNow<R, T extends Sized>(
    bytes: number,
    response: R,
    encode: (response: R) => T,
    call: Call,
  ): T | undefined {
    const responses = this.#responses;
    return responses.admits(bytes, call.account?.unreadBytes)
      ? responses.countEncoded(encode(response))
      : undefined;
  }

  #tryBuild<T extends Sized>(bytes: number, steps: Steps<T>, call: Call): Promise<T | Buffer> | undefined {
    if (this.#responses.isFull) return undefined;
    return this.#responses.build(bytes, () => this.#admittedQueue.enqueueSteps(() => steps, call));
  }

  /**
   * Queues a range read of many keys and resolves with the encoded response. The store is read only when the
   * request reaches the front of the queue, so that large results do not pile up in memory.
   */
  readAndEncode(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#queue.enqueueSteps(async () => encodeRangeInSteps(await read(), this.#bytesMax), call);
  }

  /**
   * Queues a medium-sized range read and resolves with the encoded response. Such reads have their own queue,
   * so that they do not wait behind very large ones.
   *
   * @param read - Reads the range. Must throw if the result exceeds 16 MiB or 10,000 keys.
   */
  readAndEncodeMedium(read: () => MaybePromise<RangeResponse>, call: Call): Promise<Buffer> {
    return this.#mediumQueue.enqueueSteps(async () => encodeRangeInSteps(await read(), this.#bytesMax), call);
  }

  /**
   * Like `readAndEncode`, for a read-only transaction. If `isMedium` is true, `read` must throw if it would load
   * more than 16 MiB.
   */
  readAndEncodeTxn<T extends Sized>(
    isMedium: boolean,
    read: () => MaybePromise<TxnResponse>,
    call: Call,
    form: TxnForm<T>,
  ): Promise<T | Buffer> {
    return this.#queueFor(isMedium).enqueueSteps(
      async () => form.convertInSteps(await read(), this.#bytesMax),
      call,
    );
  }

  #queueFor(isMedium: boolean): LargeResponseQueue {
    return isMedium ? this.#mediumQueue : this.#queue;
  }
}

/** Rethrows an error. If it is about the size of the response, reports that the transaction was applied. */
function reportAsApplied(error: unknown): never {
  throw error instanceof RequestError && error.code === "responseTooLarge"
    ? new RequestError("responseLost")
    : error;
}
