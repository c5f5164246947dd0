/**
 * The source of time and timers for the code in src/server. The simulator substitutes a virtual clock, so
 * that code must not read the system clock or set timers directly.
 */

import { performance } from "node:perf_hooks";
import { TimeSlices } from "./async/time-slices.ts";

/** A scheduled callback that can be cancelled. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Returns monotonic time in fractional milliseconds since an arbitrary origin. */
  nowMs(): number;
  /**
   * Returns wall-clock time in milliseconds since the Unix epoch. It can jump, so use `nowMs()` to measure
   * durations.
   */
  wallMs(): number;
  /**
   * Returns the total time for which the event loop has waited without work, in milliseconds. A clock whose time passes only
   * while it waits, as in the simulator, leaves this out.
   */
  idleMs?(): number;
  /** Runs `fn` once, never before `delayMs` has passed by nowMs(). A pending timer does not keep the process alive. */
  after(delayMs: number, fn: () => void): Timer;
  /** Runs `fn` every `periodMs`, the first time after one period. */
  every(periodMs: number, fn: () => void): Timer;
  /**
   * Runs `fn` at the end of the current event-loop iteration, after pending I/O events (like `setImmediate`).
   */
  defer(fn: () => void): void;
  /** The time that all long work on this clock shares. */
  readonly timeSlices: TimeSlices;
}

/** Resolves after pending I/O events have been handled. Work with many steps uses `Clock.timeSlices` instead. */
export function yieldToEventLoop(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

/**
 * Runs `fn` after `delayMs` unless it is cancelled, but handles pending I/O first. Use it for timeouts on
 * input: if this process was paused for longer than the delay, a response that arrived in the meantime still
 * cancels the timer.
 */
export function afterIdleTimeout(
  clock: Pick<Clock, "after" | "defer">,
  delayMs: number,
  fn: () => void,
): Timer {
  let isCancelled = false;
  const timer = clock.after(delayMs, () =>
    clock.defer(() => {
      if (!isCancelled) fn();
    }),
  );
  return {
    cancel: () => {
      isCancelled = true;
      timer.cancel();
    },
  };
}

const HOLD_PERIOD_MS = 1_000_000;
/**
 * Longest delay that Node's timers support, in milliseconds (about 25 days). A longer timer fires after 1 ms.
 */
export const TIMER_MS_MAX = 2 ** 31 - 1;

function startTimeout(fn: () => void, delayMs: number): NodeJS.Timeout {
  return setTimeout(fn, Math.min(Math.max(0, Math.ceil(delayMs)), TIMER_MS_MAX)).unref();
}

/** A cancelled timer with a shorter delay leaves its list behind, which saves work because the delay usually recurs. */
const REUSED_DELAY_MS_MAX = 10_000;

/**
 * Cancels a timeout or an interval and frees its memory. Node has a list for each distinct delay. When the last timer
 * of a list is cancelled, Node frees the list only if that timer is ref'ed, and otherwise keeps it for the whole delay.
 * A client chooses the delay of a deadline, so it could fill the heap with empty lists.
 */
export function cancelTimer(handle: NodeJS.Timeout, delayMs: number): void {
  if (delayMs > REUSED_DELAY_MS_MAX) handle.ref();
  clearTimeout(handle);
}

export class SystemClock implements Clock {
  readonly timeSlices: TimeSlices = new TimeSlices(this);

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  idleMs(): number {
    return performance.nodeTiming.idleTime;
  }

  /**
   * Runs `fn` after `delayMs`, and never earlier. Node's timers can fire slightly early, in which case this
   * waits for the remaining time. This matters for gRPC deadlines: etcd's Go client resends a write if
   * DEADLINE_EXCEEDED arrives too early.
   */
  after(delayMs: number, fn: () => void): Timer {
    const dueMs = performance.now() + delayMs;
    const fire = (): void => {
      const remainingMs = dueMs - performance.now();
      if (remainingMs > 0) handle = startTimeout(fire, remainingMs);
      else fn();
    };
    let handle = startTimeout(fire, delayMs);
    return { cancel: () => cancelTimer(handle, delayMs) };
  }

  every(periodMs: number, fn: () => void): Timer {
    if (periodMs > TIMER_MS_MAX) return this.#everyLongPeriod(periodMs, fn);
    const handle = setInterval(fn, periodMs);
    handle.unref();
    return { cancel: () => cancelTimer(handle, periodMs) };
  }

  #everyLongPeriod(periodMs: number, fn: () => void): Timer {
    let timer: Timer;
    const wait = (): void => {
      timer = this.after(periodMs, () => {
        wait();
        fn();
      });
    };
    wait();
    return { cancel: () => timer.cancel() };
  }

  defer(fn: () => void): void {
    setImmediate(fn);
  }

  /**
   * Keeps the process alive until the returned timer is cancelled. This clock's other timers are unref'ed, so
   * without it a server that is only waiting for a timer during start-up would exit.
   */
  holdProcess(): Timer {
    const handle = setInterval(() => {}, HOLD_PERIOD_MS);
    return { cancel: () => clearInterval(handle) };
  }
}
