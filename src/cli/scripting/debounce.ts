/** Finds the end of a burst of changes. */

import { TIMER_MS_MAX } from "../../lib/clock.ts";

/** Calls a function once no change has arrived for a while, or once the oldest change has waited too long. */
export class Debounce {
  readonly #quietMs: number;
  readonly #waitMsMax: number;
  readonly #onDue: () => void;
  #quietTimer: NodeJS.Timeout | undefined;
  /** Starts with the first change after a reset. */
  #overdueTimer: NodeJS.Timeout | undefined;
  #isOverdue = false;

  constructor(quietMs: number, waitMsMax: number, onDue: () => void) {
    this.#quietMs = Math.min(quietMs, TIMER_MS_MAX);
    this.#waitMsMax = Math.min(waitMsMax, TIMER_MS_MAX);
    this.#onDue = onDue;
  }

  /** True while the work for the changes should wait for more of them. */
  get isWaiting(): boolean {
    return this.#quietTimer !== undefined && !this.#isOverdue;
  }

  recordChange(): void {
    clearTimeout(this.#quietTimer);
    this.#quietTimer = setTimeout(() => {
      this.#quietTimer = undefined;
      this.#onDue();
    }, this.#quietMs);
    this.#overdueTimer ??= setTimeout(() => {
      this.#isOverdue = true;
      this.#onDue();
    }, this.#waitMsMax);
  }

  /** Forgets the changes so far. Call it when the work for them starts. */
  reset(): void {
    clearTimeout(this.#quietTimer);
    clearTimeout(this.#overdueTimer);
    this.#quietTimer = undefined;
    this.#overdueTimer = undefined;
    this.#isOverdue = false;
  }
}
