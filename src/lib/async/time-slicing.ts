/** Runs long computations in time slices, so that they do not block the event loop. */

import type { MaybePromise } from "./maybe-promise.ts";

/**
 * A long computation divided into time slices. The event loop may run other work at each `yield`. The yielded
 * value specifies which data the next slice needs.
 */
export type Steps<T, N = undefined> = Generator<N, T, void>;

/** Runs all slices synchronously and returns the result. */
export function runSync<T>(steps: Steps<T, unknown>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Runs the slices one by one and awaits `between` after each `yield`. `between` yields to the event loop and
 * loads what the next slice needs. If there is only one slice, the result is returned synchronously. An error
 * in the first slice is thrown synchronously.
 */
export function runSliced<T, N>(steps: Steps<T, N>, between: (needed: N) => Promise<void>): MaybePromise<T> {
  const first = steps.next();
  return first.done === true ? first.value : runRemaining(steps, between, first.value);
}

async function runRemaining<T, N>(
  steps: Steps<T, N>,
  between: (needed: N) => Promise<void>,
  first: N,
): Promise<T> {
  for (let needed = first; ; ) {
    await between(needed);
    const step = steps.next();
    if (step.done === true) return step.value;
    needed = step.value;
  }
}
