import type { Subscription } from "./subscription.ts";

/** How long a server may take to create a watch, or the next of several, before it counts as stuck. */
const answerMsMax = 4_000;
/** A timer that is later than this had the event loop blocked. */
const latenessMsMax = 500;

/** Creations of watches that the server has yet to answer; it answers in order. */
export class CreationQueue {
  readonly #onStuck: () => void;
  #asked: Subscription[] = [];
  #timer: NodeJS.Timeout | undefined;

  /** @param onStuck the server may be alive, but it creates no watch */
  constructor(onStuck: () => void) {
    this.#onStuck = onStuck;
  }

  get isEmpty(): boolean {
    return this.#asked.length === 0;
  }

  asked(subscription: Subscription): void {
    this.#asked.push(subscription);
    if (this.#asked.length === 1) this.#wait();
  }

  /** Whose creation the server has answered. */
  answered(): Subscription | undefined {
    const subscription = this.#asked.shift();
    this.#wait();
    return subscription;
  }

  /** The call is over. */
  clear(): void {
    this.#asked = [];
    this.#wait();
  }

  #wait(): void {
    clearTimeout(this.#timer);
    if (this.isEmpty) return;
    const startedMs = performance.now();
    this.#timer = setTimeout(() => {
      // The answer may have come, or the request not have gone.
      const wasBlocked = performance.now() - startedMs > answerMsMax + latenessMsMax;
      if (wasBlocked) this.#wait();
      else this.#onStuck();
    }, answerMsMax);
  }
}
