import { createDeferred, type Deferred } from "../../../../lib/async/deferred.ts";
import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";
import type { WatchDelivery } from "../../../mvcc/index.ts";
import { responseBudget } from "../../transport/response-budget.ts";
import type { ServerStream } from "../../transport/transport.ts";
import { LARGE_BYTES } from "../shared/chunked-encoder.ts";
import { sizeOf, type WatchResponseEncoder } from "./watch-response.ts";

/**
 * Makes long watch responses over many turns, and one at a time for all streams: a delete of very many watched keys would
 * keep heartbeats waiting. None is begun while clients leave unreadResponseBytesMax unread.
 */
export class LongWatchResponses {
  readonly #encoder: WatchResponseEncoder;
  readonly #clock: Clock;
  /** Resolves when those so far are made. */
  #made: Promise<void> = Promise.resolve();

  constructor(encoder: WatchResponseEncoder, clock: Clock) {
    this.#encoder = encoder;
    this.#clock = clock;
  }

  /** Resolves when all messages were given to `send`, or `isWanted` has said no. */
  make(delivery: WatchDelivery, send: (message: Buffer) => void, isWanted: () => boolean): Promise<void> {
    this.#made = this.#made.then(async () => {
      await yieldToEventLoop(this.#clock);
      if (isWanted() && responseBudget.isFull) await responseBudget.waitForCapacity();
      if (!isWanted()) return;
      for (const message of this.#encoder.encodeInBites(delivery)) {
        if (message !== undefined) send(message);
        await yieldToEventLoop(this.#clock);
        if (!isWanted()) return;
      }
    });
    return this.#made;
  }
}

/** What one Watch call answers, in order: behind a long response the others wait here until it is sent. */
export class WatchOutput {
  readonly #stream: ServerStream;
  readonly #encoder: WatchResponseEncoder;
  readonly #long: LongWatchResponses;
  readonly #onRoom: () => void;
  #waiting: WatchDelivery[] = [];
  #waitingBytes = 0;
  /** Resolves when the peer has taken what it was sent; there while the first of those that wait needs it. */
  #drained: Deferred<void> | undefined;

  /** Takes the stream's onDrain for itself. `onRoom` follows when isFull was true. */
  constructor(
    stream: ServerStream,
    encoder: WatchResponseEncoder,
    long: LongWatchResponses,
    onRoom: () => void,
  ) {
    this.#stream = stream;
    this.#encoder = encoder;
    this.#long = long;
    this.#onRoom = onRoom;
    stream.onDrain(() => {
      this.#drained?.resolve();
      if (this.#waiting.length === 0) onRoom();
    });
  }

  /** No more events should come, and no more requests be read. */
  get isFull(): boolean {
    const { queuedBytes, queuedMessages } = this.#stream;
    return (
      queuedMessages + this.#waiting.length >= limits.watchQueueResponsesMax ||
      queuedBytes + this.#waitingBytes >= limits.watchQueueBytesMax
    );
  }

  /** Always takes the delivery. False: isFull. */
  send(delivery: WatchDelivery): boolean {
    if (this.#waiting.length === 0) {
      const messages = this.#encodeAtOnce(delivery);
      if (messages !== undefined) return this.#sendAll(messages) || !this.isFull;
    }
    this.#waiting.push(delivery);
    this.#waitingBytes += sizeOf(delivery.events);
    if (this.#waiting.length === 1) void this.#sendWaiting();
    return !this.isFull;
  }

  /** What waits is not sent any more. */
  close(): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#drained?.resolve();
  }

  /** Undefined: it is long, or large while there is no room for answers, and has to wait for its turn. */
  #encodeAtOnce(delivery: WatchDelivery): readonly Buffer[] | undefined {
    if (responseBudget.isFull && sizeOf(delivery.events) >= LARGE_BYTES) return undefined;
    return this.#encoder.encode(delivery);
  }

  #sendAll(messages: readonly Buffer[]): boolean {
    let hasRoom = true;
    for (const message of messages) hasRoom = this.#stream.send(message);
    return hasRoom;
  }

  async #sendWaiting(): Promise<void> {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const delivery = next;
      const isWanted = (): boolean => this.#waiting[0] === delivery;
      const messages = this.#encodeAtOnce(delivery);
      if (messages !== undefined) this.#sendAll(messages);
      else await this.#long.make(delivery, (message) => this.#stream.send(message), isWanted);
      if (!isWanted()) return;
      await this.#room();
      if (!isWanted()) return;
      this.#waiting.shift();
      this.#waitingBytes -= sizeOf(delivery.events);
    }
    this.#onRoom();
  }

  /** Until the peer has taken most of what it was sent, where that is much. */
  async #room(): Promise<void> {
    const { queuedBytes, queuedMessages } = this.#stream;
    const isMuch =
      queuedMessages >= limits.watchQueueResponsesMax || queuedBytes >= limits.watchQueueBytesMax;
    if (!isMuch) return;
    this.#drained = createDeferred<void>();
    await this.#drained.promise;
    this.#drained = undefined;
  }
}
