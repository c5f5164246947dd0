/** Matches the server's confirmations of new watches with their requests, and notices if a confirmation is overdue. */

import type { WatchResponse } from "../../codec/index.ts";
import type { ClientClock, Timer } from "../clock.ts";
import type { Header } from "../kv/key-value.ts";
import { transferBytesMin } from "../transport/connection.ts";
import type { Subscription } from "./subscription.ts";

/**
 * Maximum time to wait for the server to confirm the next new watch, in milliseconds. After that, the server
 * is considered stuck.
 */
const responseTimeoutMs = 4_000;
/**
 * How late the timer for a watch creation timeout may fire, in milliseconds. If it fires later, the client
 * assumes that its own event loop was blocked, and gives the server more time.
 */
const latenessMsMax = 500;
/**
 * Maximum time to wait for that confirmation while the connection is receiving data, in milliseconds. It is enough
 * for 3 MiB at 100 kbit/s. A limit is needed because the data may belong to other calls.
 */
const transferTimeoutMs = 300_000;

/**
 * A queue of the watches that the client has requested and the server has not confirmed yet. A member
 * confirms them in request order. etcd's gRPC proxy does not, so it is sent one request at a time once that has shown.
 */
export class CreationQueue {
  readonly #clock: ClientClock;
  readonly #bytesRead: () => number;
  readonly #send: (subscription: Subscription) => void;
  readonly #onStuck: () => void;
  /** Number of watches that the server has created on the current call. It is also the id of the next one. */
  #createdCount = 0;
  #isSerial = false;
  #pending: Subscription[] = [];
  #timer: Timer | undefined;

  /**
   * Creates an empty queue of pending watch creations.
   *
   * @param bytesRead - Returns the number of bytes that the stream's connection has received.
   * @param send - Sends the request that creates a watch.
   * @param onStuck - Called if the server does not respond to a creation in time, even though its connection
   *   may be alive.
   */
  constructor(
    clock: ClientClock,
    bytesRead: () => number,
    send: (subscription: Subscription) => void,
    onStuck: () => void,
  ) {
    this.#clock = clock;
    this.#bytesRead = bytesRead;
    this.#send = send;
    this.#onStuck = onStuck;
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  push(subscription: Subscription): void {
    this.#pending.push(subscription);
    if (this.#pending.length === 1) this.#restartTimer();
    if (this.#pending.length === 1 || !this.#isSerial) this.#send(subscription);
  }

  /**
   * Returns true if a response may belong to another request than the oldest one. The call must then be replaced. The proxy
   * numbers watches in request order, and its rejections have no cluster ID.
   */
  detectOvertaking({ header, canceled, watchId }: WatchResponse): boolean {
    const { timelineId }: Partial<Header> = header ?? {};
    if (this.#isSerial || this.#pending.length < 2 || timelineId !== undefined) return false;
    this.#isSerial = canceled ? !header?.clusterId : watchId > this.#createdCount;
    return this.#isSerial;
  }

  /**
   * Removes and returns the oldest unconfirmed watch. Call this when the server responds to a watch creation
   * request.
   */
  shift({ canceled }: WatchResponse): Subscription | undefined {
    const subscription = this.#pending.shift();
    if (!canceled) this.#createdCount++;
    if (this.#isSerial && !this.isEmpty) this.#send(this.#pending[0]!);
    this.#restartTimer();
    return subscription;
  }

  /** Forgets all unconfirmed watches. Call this when the gRPC Watch call has ended. */
  clear(): void {
    this.#pending = [];
    this.#createdCount = 0;
    this.#restartTimer();
  }

  #restartTimer(waitingSinceMs = this.#clock.nowMs()): void {
    this.#timer?.cancel();
    if (this.isEmpty) return;
    const startedMs = this.#clock.nowMs();
    const bytesBefore = this.#bytesRead();
    this.#timer = this.#clock.after(responseTimeoutMs, () => {
      // If the event loop was blocked, the response may be unread or the request unsent, so wait again.
      const wasBlocked = this.#clock.nowMs() - startedMs > responseTimeoutMs + latenessMsMax;
      // The confirmation may be queued behind large events, whose transfer a new call would have to repeat.
      const isReceiving = this.#bytesRead() - bytesBefore >= transferBytesMin;
      const isOverdue = this.#clock.nowMs() - waitingSinceMs >= transferTimeoutMs;
      if (wasBlocked || (isReceiving && !isOverdue)) this.#restartTimer(waitingSinceMs);
      else this.#onStuck();
    });
  }
}
