/** Holds the responses of a REST watch until its client is ready for them. */

import { limits } from "../../../../../lib/limits.ts";
import type { WatchDelivery } from "../../../../mvcc/index.ts";
import type { ResponsePool } from "../../../memory/response-pool.ts";
import { SYNC_BYTES_MAX, sizeOf } from "../../../services/watch/watch-response.ts";
import type { WatchClient, WatchResponses } from "../../../services/watch/watch-service.ts";
import type { CallContext } from "../../../transport/transport.ts";

interface Entry {
  readonly delivery: WatchDelivery;
  /** The estimated size, up to about `SYNC_BYTES_MAX`. */
  readonly bytes: number;
  /** The size with which the entry counts as unread. Undefined while it waits for memory. */
  countedBytes: number | undefined;
}

/**
 * Takes the place of a gRPC stream for a `WatchCall`, with the same limits. Responses count as unread from when they
 * are queued. A very large one, or one for which there is no memory, counts from when it is taken.
 */
export class DeliveryQueue implements WatchClient, WatchResponses {
  readonly context: CallContext;
  /** Called when the queue has become empty. */
  onWritable: (() => void) | undefined;
  #isPaused = false;
  readonly #responses: ResponsePool;
  readonly #entries: Entry[] = [];
  #bytes = 0;
  #error: Error | undefined;
  #changed: PromiseWithResolvers<void> | undefined;

  constructor(context: CallContext, responses: ResponsePool) {
    this.context = context;
    this.#responses = responses;
  }

  /** True if the call has sent everything and is ready for a request. */
  get isIdle(): boolean {
    return this.#entries.length === 0 && this.acceptsRequests;
  }

  get acceptsRequests(): boolean {
    return !this.#isPaused && this.#error === undefined;
  }

  get isFull(): boolean {
    if (this.#isWaitingForMemory && this.#responses.isOverdrawn) return true;
    return this.#entries.length >= limits.watchQueueResponsesMax || this.#bytes >= limits.watchQueueBytesMax;
  }

  get #isWaitingForMemory(): boolean {
    const last = this.#entries.at(-1);
    return last !== undefined && last.countedBytes === undefined;
  }

  send(delivery: WatchDelivery): boolean {
    if (this.#error !== undefined) return false;
    const entry: Entry = { delivery, bytes: sizeOf(delivery.events), countedBytes: undefined };
    if (!this.#isWaitingForMemory && this.#admits(entry.bytes, this.#bytes)) this.#count(entry, entry.bytes);
    this.#entries.push(entry);
    this.#bytes += entry.bytes;
    this.#changed?.resolve();
    return !this.isFull;
  }

  /**
   * Passes the oldest response to `consume`, and removes it when `consume` has finished. If the queue is empty, waits
   * for a response, or rejects with the error that has ended the stream.
   */
  async take<T>(consume: (delivery: WatchDelivery) => Promise<T>): Promise<T> {
    if (this.#entries.length === 0 && this.#error === undefined) {
      this.#changed = Promise.withResolvers<void>();
      await this.#changed.promise;
    }
    const [entry] = this.#entries;
    if (entry === undefined) throw this.#error;
    if (entry.countedBytes === undefined) {
      if (!this.#admits(entry.bytes, 0)) await this.#responses.waitForCapacity(this.context);
      this.#count(entry, sizeOf(entry.delivery.events, Number.POSITIVE_INFINITY));
    }
    const result = await consume(entry.delivery);
    this.#removeFirst();
    if (this.#entries.length === 0) this.onWritable?.();
    return result;
  }

  /** Ends the stream. A watch never ends without an error. */
  end(error: Error): void {
    this.#error ??= error;
    this.#changed?.resolve();
  }

  /** Does nothing, because the queued responses precede the error that ends the stream. */
  close(): void {}

  /** Drops the queued responses and releases their memory. */
  clear(): void {
    while (this.#entries.length > 0) this.#removeFirst();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  #admits(bytes: number, queuedBytes: number): boolean {
    if (bytes >= SYNC_BYTES_MAX) return false;
    return this.#responses.admits(bytes + queuedBytes, this.context.account?.unreadBytes);
  }

  #count(entry: Entry, bytes: number): void {
    entry.countedBytes = bytes;
    this.context.account?.addUnread(bytes);
  }

  #removeFirst(): void {
    const { bytes, countedBytes = 0 } = this.#entries.shift()!;
    this.#bytes -= bytes;
    this.context.account?.addUnread(-countedBytes);
  }
}
