/**
 * Matches the server's confirmations of new watches to the requests that created them, and detects a server
 * that sends no confirmation.
 */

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
 * A queue of the watches that the client has requested and the server has not confirmed yet. The server
 * confirms them in request order.
 */
export class CreationQueue {
  readonly #onStuck: () => void;
  #pending: Subscription[] = [];
  #timer: NodeJS.Timeout | undefined;

  /**
   * Creates an empty queue of pending watch creations.
   *
   * @param onStuck - Called if the server does not respond to a creation in time, even though its connection
   *   may be alive.
   */
  constructor(onStuck: () => void) {
    this.#onStuck = onStuck;
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  push(subscription: Subscription): void {
    this.#pending.push(subscription);
    if (this.#pending.length === 1) this.#restartTimer();
  }

  /**
   * Removes and returns the oldest unconfirmed watch. Call this when the server responds to a watch creation
   * request.
   */
  shift(): Subscription | undefined {
    const subscription = this.#pending.shift();
    this.#restartTimer();
    return subscription;
  }

  /** Forgets all unconfirmed watches. Call this when the gRPC Watch call has ended. */
  clear(): void {
    this.#pending = [];
    this.#restartTimer();
  }

  #restartTimer(): void {
    clearTimeout(this.#timer);
    if (this.isEmpty) return;
    const startedMs = performance.now();
    this.#timer = setTimeout(() => {
      // If the event loop was blocked, the response may be unread or the request unsent, so wait again.
      const wasBlocked = performance.now() - startedMs > responseTimeoutMs + latenessMsMax;
      if (wasBlocked) this.#restartTimer();
      else this.#onStuck();
    }, responseTimeoutMs);
  }
}
