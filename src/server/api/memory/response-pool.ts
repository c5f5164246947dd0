/**
 * The share of a member's client memory for responses that have not been read yet. It holds back new responses while
 * it is full, and contains the only rule for slow readers.
 */

import { limits } from "../../../lib/limits.ts";
import { type Cancellable, type Waiter, WaitList } from "../../util/wait-list.ts";
import { type Hold, type Holder, MemoryPool, type MemoryPoolOptions } from "./memory-pool.ts";

/** A response below this size never waits for memory. The cost of its stream covers it. */
const SMALL_RESPONSE_BYTES = 4_096;
/** A response below this size does not wait for a full pool if its client has read all earlier ones. */
const MODEST_RESPONSE_BYTES = 65_536;
/** Multiple of the limit up to which responses that are encoded in one step do not wait. */
const OVERDRAWN_FACTOR = 1.25;
/** Multiple of the limit from which clients are disconnected before they have been slow for long. */
const CEILING_FACTOR = 2;
/** Fraction of the limit down to which slow readers are disconnected. */
const RELIEVED_SHARE = 3 / 4;

export interface Reader extends Holder {
  /** Total number of bytes that the kernel has accepted for the client. */
  readonly sentBytes: number;
  /** True if output is waiting for the client, as opposed to waiting for the server to convert it. */
  readonly isBlocking: boolean;
  /** Progress since the last periodic checks. Only this pool uses it. */
  readonly reading: { sentBytes: number; stalledChecks: number };
}

/** An encoded response, or a result that reports its estimated size in bytes in the same way. */
export interface Sized {
  readonly length: number;
}

export interface WaitingCall extends Cancellable {
  readonly account?: { readonly heldBytes: number } | undefined;
}

/** Ranks waiters. A queue that waits on behalf of many calls has no account, and so ranks first. */
export const heldBytesOf = ({ call }: { readonly call: WaitingCall }): number => call.account?.heldBytes ?? 0;

export class ResponsePool extends MemoryPool<Reader> {
  readonly #isAuthEnabled: () => boolean;
  readonly #waiting = new WaitList<Waiter & { readonly call: WaitingCall }>();
  /** Size of the responses that were encoded in this event-loop iteration. They may not have reached a hold yet. */
  #recentBytes = 0;
  /** Estimated size of the long responses that are being encoded. */
  #buildingBytes = 0;
  /** Bytes by which long responses have exceeded the limit. Shorter responses do not wait because of them. */
  #overshootBytes = 0;
  #isLightestNext = false;
  #isUpdateScheduled = false;
  /** True from the release of memory until a waiting response has had the chance to take it. */
  #isPromised = false;

  constructor(options: MemoryPoolOptions, isAuthEnabled: () => boolean) {
    super(options);
    this.#isAuthEnabled = isAuthEnabled;
  }

  /** Whether long responses must wait before they are read and encoded. */
  get isFull(): boolean {
    return this.bytes + this.#recentBytes + this.#buildingBytes >= this.bytesMax;
  }

  /** Whether a long response must wait, either for memory or behind others that have waited for it. */
  get mustWait(): boolean {
    return this.isFull || this.#waiting.first !== undefined;
  }

  /** Whether all but small responses must wait. */
  get isOverdrawn(): boolean {
    // Waiting responses continue only below the limit, so others must not keep the pool above it.
    const factor = this.#waiting.first === undefined ? OVERDRAWN_FACTOR : 1;
    return (
      this.#isPromised || this.bytes + this.#recentBytes - this.#overshootBytes >= this.bytesMax * factor
    );
  }

  /** Returns whether a response of this size may be encoded now, for a client that has `unreadBytes` waiting. */
  admits(sizeBytes: number, unreadBytes = 0): boolean {
    if (sizeBytes < SMALL_RESPONSE_BYTES || !this.isOverdrawn) return true;
    return sizeBytes < MODEST_RESPONSE_BYTES && unreadBytes === 0 && this.#recentBytes < this.bytesMax / 8;
  }

  /**
   * Counts a response until the end of the event-loop iteration, by when its transport has counted it. Otherwise
   * thousands of reads that share a read barrier would all be admitted.
   */
  countEncoded<T extends Sized>(response: T): T {
    if (response.length < SMALL_RESPONSE_BYTES) return response;
    this.#recentBytes += response.length;
    this.#scheduleUpdate();
    return response;
  }

  /** Counts `estimatedBytes` while `encode` builds a long response. The caller has checked that the pool is not full. */
  async build<T extends Sized>(estimatedBytes: number, encode: () => Promise<T>): Promise<T> {
    this.#buildingBytes += estimatedBytes;
    try {
      const response = this.countEncoded(await encode());
      this.#overshootBytes += response.length;
      return response;
    } finally {
      this.#buildingBytes -= estimatedBytes;
      this.#scheduleUpdate();
    }
  }

  /**
   * Resolves when the pool is not full or `call` is cancelled. Nothing is reserved, so only one waiter continues per
   * event-loop iteration. The oldest waiter takes turns with the one whose connection holds the least, so that a
   * backlog cannot starve a new client.
   */
  async waitForCapacity(call: WaitingCall): Promise<void> {
    if (!this.mustWait) return;
    this.#scheduleUpdate();
    await new Promise<boolean>((resume) => this.#waiting.add({ call, resume }));
  }

  override add(hold: Hold<Reader>, bytes: number): void {
    if (hold.bytes === 0 && bytes > 0) this.#recordProgress(hold);
    const wasFull = this.isFull;
    super.add(hold, bytes);
    if (wasFull && !this.isFull && this.#waiting.first !== undefined) this.#isPromised = true;
    if (this.bytes >= this.bytesMax || this.#overshootBytes > 0 || this.#waiting.first !== undefined)
      this.#scheduleUpdate();
  }

  /**
   * Measures the progress of every client that has unread responses. A client makes progress if it has read
   * `slowReaderShareMin` of them, or if it is not the one that delays them.
   */
  checkReaders(): void {
    for (const hold of this.holds) {
      const { sentBytes, isBlocking, reading } = hold.holder;
      if (isBlocking && sentBytes - reading.sentBytes < hold.bytes * limits.slowReaderShareMin)
        reading.stalledChecks++;
      else this.#recordProgress(hold);
    }
    this.#waiting.purge();
    if (this.bytes >= this.bytesMax) this.#scheduleUpdate();
  }

  #recordProgress(hold: Hold<Reader>): void {
    const { reading, sentBytes } = hold.holder;
    reading.sentBytes = sentBytes;
    reading.stalledChecks = 0;
    hold.progressAtMs = this.clock.nowMs();
  }

  /** Defers the update, because a connection cannot be closed in the middle of queueing a response. */
  #scheduleUpdate(): void {
    if (this.#isUpdateScheduled) return;
    this.#isUpdateScheduled = true;
    this.clock.defer(() => {
      this.#isUpdateScheduled = false;
      this.#recentBytes = 0;
      if (this.bytes >= this.bytesMax) this.#dropSlowReaders();
      this.#overshootBytes = Math.min(this.#overshootBytes, Math.max(0, this.bytes - this.bytesMax));
      this.#isPromised = false;
      if (!this.isFull) this.#resumeOne();
    });
  }

  #dropSlowReaders(): void {
    const relievedBytes = this.bytesMax * RELIEVED_SHARE;
    if (this.bytes > this.bytesMax * CEILING_FACTOR) {
      // One client may have a response of any size, such as a list of the whole store.
      const largestBytes = this.holds.reduce((most, { bytes }) => Math.max(most, bytes), 0);
      const exemptBytes = Math.max(largestBytes, this.#overshootBytes);
      if (this.bytes - exemptBytes > this.bytesMax * CEILING_FACTOR)
        this.dropUntil(relievedBytes + exemptBytes / 2, ({ holder }) => holder.isBlocking);
    }
    if (this.#waiting.first === undefined) return;
    const isAuthEnabled = this.#isAuthEnabled();
    this.dropUntil(
      relievedBytes,
      ({ holder }) =>
        holder.reading.stalledChecks >= limits.slowReaderSecondsMax ||
        (isAuthEnabled && !holder.isTrusted && holder.isBlocking),
    );
  }

  #resumeOne(): void {
    const waiter = this.#isLightestNext ? this.#waiting.takeLowest(heldBytesOf) : this.#waiting.takeFirst();
    if (waiter === undefined) return;
    this.#isLightestNext = !this.#isLightestNext;
    waiter.resume(true);
    this.#scheduleUpdate();
  }
}
