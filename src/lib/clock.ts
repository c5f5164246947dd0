import { performance } from "node:perf_hooks";

/** Time as the server sees it. The simulator brings its own; nothing else reads clocks or sets timers. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Monotonic milliseconds with a fraction; the zero point is arbitrary. */
  nowMs(): number;
  /** Wall-clock milliseconds since the Unix epoch: for people, never for decisions. */
  wallMs(): number;
  /** Runs `fn` once, never before `delayMs` has passed by nowMs(). A pending timer does not keep the process alive. */
  after(delayMs: number, fn: () => void): Timer;
  /** Runs `fn` every `periodMs`, the first time after one period. */
  every(periodMs: number, fn: () => void): Timer;
  /** Runs `fn` after the I/O events that are already waiting: the end of this turn of the loop. */
  defer(fn: () => void): void;
}

/** Resolves when the I/O events that are already waiting have been served: work that takes long lets others in. */
export function yieldToEventLoop(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

/**
 * Runs `fn` after `delayMs` in which a peer should have said something, unless it is cancelled: what has come by then is read
 * first. A process that was held up for longer would take for silent whoever has answered meanwhile.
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
/** Node runs a timer of more after a millisecond: some 25 days. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

function startTimeout(fn: () => void, delayMs: number): NodeJS.Timeout {
  return setTimeout(fn, Math.min(Math.ceil(delayMs), TIMER_MS_MAX)).unref();
}

export class SystemClock implements Clock {
  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  /**
   * Node's timers count whole milliseconds, so they can fire early. Such a timer is set again for the remaining time. Call
   * deadlines depend on this: if DEADLINE_EXCEEDED arrives before the deadline, Go's clientv3 sends the write a second time.
   */
  after(delayMs: number, fn: () => void): Timer {
    const dueMs = performance.now() + delayMs;
    const fire = (): void => {
      const remainingMs = dueMs - performance.now();
      if (remainingMs > 0) handle = startTimeout(fire, remainingMs);
      else fn();
    };
    let handle = startTimeout(fire, delayMs);
    return { cancel: () => clearTimeout(handle) };
  }

  every(periodMs: number, fn: () => void): Timer {
    if (periodMs > TIMER_MS_MAX) return this.#seldom(periodMs, fn);
    const handle = setInterval(fn, periodMs);
    handle.unref();
    return { cancel: () => clearInterval(handle) };
  }

  #seldom(periodMs: number, fn: () => void): Timer {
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
   * Keeps the process alive until it is cancelled. The timers above do not: a server that waits for one of them and
   * for nothing else, while it starts, would end without a word.
   */
  holdProcess(): Timer {
    const handle = setInterval(() => {}, HOLD_PERIOD_MS);
    return { cancel: () => clearInterval(handle) };
  }
}
