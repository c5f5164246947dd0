/**
 * Matches the server's "created" responses to the watches that requested them, and detects a server that does
 * not respond.
 */

import type { Subscription } from "./subscription.ts";

/**
 * Maximum time to wait for the next "created" response before the server is considered stuck, in
 * milliseconds.
 */
const responseTimeoutMs = 4_000;
/**
 * If the response timer fires more than this many milliseconds late, the event loop is assumed to have been
 * blocked.
 */
const latenessMsMax = 500;

/** The watches whose creation the server has not confirmed yet. The server responds in request order. */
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

  /** Removes and returns the oldest pending watch, to which the server has just responded. */
  shift(): Subscription | undefined {
    const subscription = this.#pending.shift();
    this.#restartTimer();
    return subscription;
  }

  /** Discards all pending watches, because the call has ended. */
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
