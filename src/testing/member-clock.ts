/** The clock of a member that shares its process with an application or a test. */

import { type Clock, SystemClock, type Timer } from "../lib/clock.ts";

/**
 * A system clock whose callbacks can be paused and cancelled together. An exception in a callback goes to
 * `onError`, because an uncaught exception would end the process.
 */
export class MemberClock implements Clock {
  readonly #system = new SystemClock();
  readonly #timers = new Set<Timer>();
  readonly #onError: (error: unknown) => void;
  /**
   * The callbacks that became due during a pause, or undefined if the clock is not paused. A periodic timer
   * appears only once, as it does in a process that was stopped.
   */
  #overdue: Set<() => void> | undefined;

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError;
  }

  nowMs(): number {
    return this.#system.nowMs();
  }

  wallMs(): number {
    return this.#system.wallMs();
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#schedule("after", delayMs, fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    return this.#schedule("every", periodMs, fn);
  }

  defer(fn: () => void): void {
    this.#system.defer(() => this.#run(() => fn()));
  }

  get isPaused(): boolean {
    return this.#overdue !== undefined;
  }

  /** Holds back all callbacks until `resume` is called. Time continues to pass. */
  pause(): void {
    this.#overdue ??= new Set();
  }

  resume(): void {
    const overdue = this.#overdue ?? [];
    this.#overdue = undefined;
    for (const callback of overdue) this.#system.defer(() => this.#run(callback));
  }

  /** Cancels all pending timers, which would otherwise keep a stopped member in memory. */
  cancelAll(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  #schedule(kind: "after" | "every", delayMs: number, fn: () => void): Timer {
    const callback = (): void => {
      if (!this.#timers.has(timer)) return;
      if (kind === "after") this.#timers.delete(timer);
      fn();
    };
    const pending = this.#system[kind](delayMs, () => this.#run(callback));
    const timer: Timer = {
      cancel: () => {
        pending.cancel();
        this.#timers.delete(timer);
      },
    };
    this.#timers.add(timer);
    return timer;
  }

  #run(callback: () => void): void {
    try {
      if (this.#overdue === undefined) callback();
      else this.#overdue.add(callback);
    } catch (error) {
      this.#onError(error);
    }
  }
}
