/** The client's source of time and timers. Tests replace it with a clock that they advance themselves. */

import { cancelTimer, TIMER_MS_MAX, type Timer } from "../lib/clock.ts";

export type { Timer };

/** Unlike the server's `Clock`, its timers keep the process alive by default, because the application waits for them. */
export interface ClientClock {
  /** Returns monotonic time in fractional milliseconds since an arbitrary origin. */
  nowMs(): number;
  /**
   * Runs `fn` once after `delayMs`, or after about 25 days if the delay is longer. Like Node's timers, it may fire up
   * to a millisecond early.
   */
  after(delayMs: number, fn: () => void, options?: { readonly isUnref: boolean }): Timer;
}

export const systemClock: ClientClock = {
  nowMs: () => performance.now(),
  after(delayMs, fn, options) {
    // A negative delay prints a warning. It results from a deadline that has already passed.
    const handle = setTimeout(fn, Math.min(Math.max(0, delayMs), TIMER_MS_MAX));
    if (options?.isUnref) handle.unref();
    return { cancel: () => cancelTimer(handle, delayMs) };
  },
};
