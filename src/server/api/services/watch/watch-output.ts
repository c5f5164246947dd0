/**
 * The sending side of a Watch call. Keeps responses in order, encodes large ones incrementally and applies
 * backpressure.
 */

import { yieldToEventLoop } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";
import type { WatchDelivery } from "../../../mvcc/index.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { ServerStream } from "../../transport/transport.ts";
import { type Call, LargeResponseQueue } from "../shared/large-response-queue.ts";
import { sizeOf, type WatchResponseEncoder } from "./watch-response.ts";

const NOTHING = Buffer.alloc(0);

/**
 * Encodes large watch responses one at a time and in small steps, so that they do not block the event loop.
 * All Watch streams of a member share this queue.
 */
export class LongWatchResponseQueue {
  readonly #encoder: WatchResponseEncoder;
  readonly #queue: LargeResponseQueue;
  readonly memory: ClientMemory;

  constructor(encoder: WatchResponseEncoder, memory: ClientMemory) {
    this.#encoder = encoder;
    this.#queue = new LargeResponseQueue(memory);
    this.memory = memory;
  }

  /**
   * Queues a large watch response to be encoded and passed to `send`. Resolves when the response has been
   * sent, or earlier if `isWanted` returns false.
   */
  async enqueue(
    delivery: WatchDelivery,
    send: (message: Buffer) => void,
    isWanted: () => boolean,
    account: Call["account"],
  ): Promise<void> {
    const { clock } = this.memory;
    const call = {
      account,
      get isCancelled() {
        return !isWanted();
      },
    };
    await this.#queue.inTurn(call, async () => {
      await yieldToEventLoop(clock);
      for (const message of isWanted() ? this.#encoder.encodeInBatches(delivery) : []) {
        if (message !== undefined) send(message);
        await yieldToEventLoop(clock);
        if (!isWanted()) break;
      }
      return NOTHING;
    });
  }
}

/**
 * Sends the responses of one Watch call in order. A large response is encoded incrementally, and later
 * responses wait until it has been sent.
 */
export class WatchOutput {
  readonly #stream: ServerStream;
  readonly #encoder: WatchResponseEncoder;
  readonly #longResponses: LongWatchResponseQueue;
  readonly #onWritable: () => void;
  #waiting: WatchDelivery[] = [];
  #waitingBytes = 0;
  /** Resolves when the gRPC stream can accept more watch responses. Undefined unless sending is waiting for that. */
  #drained: PromiseWithResolvers<void> | undefined;

  /**
   * Creates the queue of outgoing responses for one Watch call, and takes over the gRPC stream's drain
   * callback. `onWritable` is called when the queue has capacity again.
   */
  constructor(
    stream: ServerStream,
    encoder: WatchResponseEncoder,
    longResponses: LongWatchResponseQueue,
    onWritable: () => void,
  ) {
    this.#stream = stream;
    this.#encoder = encoder;
    this.#longResponses = longResponses;
    this.#onWritable = onWritable;
    stream.onDrain(() => {
      this.#drained?.resolve();
      if (this.#waiting.length === 0) onWritable();
    });
  }

  /**
   * True if this Watch call has too many unsent responses. No more events should then be delivered to it, and
   * it should stop reading requests.
   */
  get isFull(): boolean {
    const { queuedBytes, queuedMessages } = this.#stream;
    if (this.#longResponses.memory.responses.isOverdrawn && this.#waiting.length > 0) return true;
    return (
      queuedMessages + this.#waiting.length >= limits.watchQueueResponsesMax ||
      queuedBytes + this.#waitingBytes >= limits.watchQueueBytesMax
    );
  }

  /**
   * Sends a watch response, or queues it if it cannot be sent now. Returns false if too many responses are
   * now unsent, in which case the caller should pause.
   */
  send(delivery: WatchDelivery): boolean {
    if (this.#waiting.length === 0) {
      const messages = this.#encodeNow(delivery);
      if (messages !== undefined) return this.#sendAll(messages) || !this.isFull;
    }
    this.#waiting.push(delivery);
    this.#waitingBytes += sizeOf(delivery.events);
    if (this.#waiting.length === 1) this.#sendWaiting().catch((error: Error) => this.#stream.end(error));
    return !this.isFull;
  }

  /** Drops the queued watch responses. */
  close(): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#drained?.resolve();
  }

  /**
   * Encodes a watch response synchronously. Returns undefined if the response is too large for that and must
   * be queued.
   */
  #encodeNow(delivery: WatchDelivery): readonly Buffer[] | undefined {
    // A response is queued if it has several events and exceeds about 4 MiB. While the server holds too much
    // data that clients have not read, all but small responses are queued.
    const { responses } = this.#longResponses.memory;
    if (responses.isOverdrawn) {
      const { queuedBytes, context } = this.#stream;
      const sizeBytes = sizeOf(delivery.events) + queuedBytes;
      if (!responses.admits(sizeBytes, context.account?.unreadBytes)) return undefined;
    }
    return this.#encoder.encode(delivery);
  }

  #sendAll(messages: readonly Buffer[]): boolean {
    let isWritable = true;
    for (const message of messages) isWritable = this.#stream.send(message);
    return isWritable;
  }

  async #sendWaiting(): Promise<void> {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const delivery = next;
      const isWanted = (): boolean => this.#waiting[0] === delivery;
      const messages = this.#encodeNow(delivery);
      if (messages !== undefined) this.#sendAll(messages);
      else
        await this.#longResponses.enqueue(
          delivery,
          (message) => this.#stream.send(message),
          isWanted,
          this.#stream.context.account,
        );
      if (!isWanted()) return;
      await this.#waitWritable();
      if (!isWanted()) return;
      this.#waiting.shift();
      this.#waitingBytes -= sizeOf(delivery.events);
    }
    this.#onWritable();
  }

  /** If the gRPC stream has too many unsent watch responses, waits until it has drained. */
  async #waitWritable(): Promise<void> {
    const { queuedBytes, queuedMessages } = this.#stream;
    const isAtLimit =
      queuedMessages >= limits.watchQueueResponsesMax || queuedBytes >= limits.watchQueueBytesMax;
    if (!isAtLimit) return;
    this.#drained = Promise.withResolvers<void>();
    await this.#drained.promise;
    this.#drained = undefined;
  }
}
