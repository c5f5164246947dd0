/** Lets tests that use real sockets or promises control time, and compare costs without depending on the host's load. */

import assert from "node:assert/strict";
import type { Timer } from "../../../src/lib/clock.ts";
import { SimClock } from "../../simulation/environment/clock.ts";
import { settleIo, until } from "./polling.ts";

/**
 * A clock for the server or the client whose time passes only when the test advances it. Unlike with `SimClock`, deferred
 * callbacks and timers without a delay run by themselves, and the wall-clock time starts at the present.
 */
export class TestClock extends SimClock {
  /** If set, collects the deferred callbacks, which the test then runs itself. */
  heldCallbacks: (() => void)[] | undefined;
  readonly #startWallMs = Date.now();

  override wallMs(): number {
    return this.#startWallMs + this.nowMs();
  }

  override after(delayMs: number, fn: () => void): Timer {
    if (delayMs > 0) return super.after(delayMs, fn);
    const immediate = setImmediate(fn);
    return { cancel: () => clearImmediate(immediate) };
  }

  override defer(fn: () => void): void {
    if (this.heldCallbacks === undefined) setImmediate(fn);
    else this.heldCallbacks.push(fn);
  }

  /** Advances time by `durationMs`, and lets pending I/O finish before and after each step. */
  async advanceInSteps(durationMs: number, stepMs = 100): Promise<void> {
    await settleIo();
    for (let leftMs = durationMs; leftMs > 0; leftMs -= stepMs) {
      this.advance(Math.min(leftMs, stepMs));
      await settleIo();
    }
  }

  /** Keeps advancing time until `work` has settled, and returns its result. */
  async advanceUntil<T>(work: Promise<T>, stepMs = 100): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => (isSettled = true));
    await until(async () => {
      await this.advanceInSteps(stepMs, stepMs);
      return isSettled;
    }, "the work has settled");
    return work;
  }
}

/** Returns the CPU time that this process uses while `work` runs, in milliseconds. */
export function cpuMsOf(work: () => Promise<unknown>): Promise<number>;
export function cpuMsOf(work: () => void): number;
export function cpuMsOf(work: () => unknown): number | Promise<number> {
  const before = process.cpuUsage();
  const usedMs = (): number => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000;
  };
  const result = work();
  return result instanceof Promise ? result.then(usedMs) : usedMs();
}

/** How often {@link assertCpuMsBelow} repeats work that took too long. */
const CPU_ATTEMPTS = 5;

/**
 * Fails if `work` needs `limitMs` of CPU time or more in each of several attempts. It detects an algorithm of the wrong
 * complexity, so the limit should be several times the usual cost. One attempt would not do, because the process's CPU time
 * includes collecting the garbage of earlier tests.
 */
export function assertCpuMsBelow(limitMs: number, work: () => void): void {
  const timesMs: number[] = [];
  do timesMs.push(cpuMsOf(work));
  while (timesMs.at(-1)! >= limitMs && timesMs.length < CPU_ATTEMPTS);
  assert.ok(
    timesMs.at(-1)! < limitMs,
    `the limit is ${limitMs} ms of CPU time, but it took ${timesMs.join(", ")} ms`,
  );
}
