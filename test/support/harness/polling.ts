/** Waits for a condition that has no event, by checking it repeatedly. */

import assert from "node:assert/strict";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";

const LIMIT_MS_DEFAULT = 60_000;
const INTERVAL_MS_MIN = 2;
const INTERVAL_MS_MAX = 100;

let runningTest: Mocha.Test | undefined;

/** Makes waits end before `test` times out, so that its failure names the condition. The root hooks call this. */
export function limitWaitsTo(test: Mocha.Test | undefined): void {
  runningTest = test;
}

/**
 * Calls `probe` until it returns something other than false, null or undefined, and returns that value. The interval is
 * a twentieth of the time that has passed, so short waits are precise and long ones are cheap.
 *
 * @param what - Describes the condition for the error message. Defaults to the source code of `probe`.
 * @param limitMs - Defaults to three quarters of the running test's timeout, or to a minute outside a test.
 */
export async function until<T>(
  probe: () => T | Promise<T>,
  what: string | (() => string) = () => `${probe}`,
  limitMs = 0.75 * (runningTest?.timeout() ?? 0) || LIMIT_MS_DEFAULT,
): Promise<NonNullable<Exclude<T, false>>> {
  const startMs = performance.now();
  for (;;) {
    const result = await probe();
    if (result !== false && result !== null && result !== undefined)
      return result as NonNullable<Exclude<T, false>>;
    const waitedMs = performance.now() - startMs;
    if (waitedMs >= limitMs)
      throw new Error(
        `timed out after ${limitMs} ms waiting until ${typeof what === "string" ? what : what()}`,
      );
    await sleep(Math.min(Math.max(waitedMs / 20, INTERVAL_MS_MIN), INTERVAL_MS_MAX));
  }
}

/** Calls `attempt` until it succeeds, and returns its result. Throws its last error after the limit, which is as for `until`. */
export async function untilSucceeds<T>(attempt: () => T | Promise<T>, limitMs?: number): Promise<T> {
  let lastError: unknown;
  const probe = async () => {
    try {
      return { result: await attempt() };
    } catch (error) {
      lastError = error;
      return undefined;
    }
  };
  const { result } = await until(probe, "", limitMs).catch(() => Promise.reject(lastError));
  return result;
}

/** Waits until `read` returns a value that is deeply equal to `expected`. On timeout, the error shows the difference. */
export function untilEqual<T>(read: () => T, expected: T): Promise<void> {
  return untilSucceeds(() => assert.deepEqual(read(), expected));
}

/**
 * Lets the event loop run for many iterations. Use it before asserting that something has not happened. Data on a loopback
 * socket within this process arrives in the next iteration, however busy the host is, so this covers several round trips.
 * It does not wait for timers, other processes or the thread pool.
 */
export async function settleIo(iterations = 50): Promise<void> {
  for (let count = 0; count < iterations; count++) await nextIteration();
}

/** Returns true if `work` is still pending after `settleIo`. */
export function isBlocked(work: Promise<unknown>): Promise<boolean> {
  return Promise.race([work.then(() => false), settleIo().then(() => true)]);
}
