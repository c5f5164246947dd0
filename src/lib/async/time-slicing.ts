/** Runs long computations in time slices, so that they do not block the event loop. */

import type { MaybePromise } from "./maybe-promise.ts";

/**
 * A long computation written as a generator, so that other work can run at each `yield`. The yielded value
 * says which data must be loaded before the computation continues.
 */
export type Steps<T, N = undefined> = Generator<N, T, void>;

/** Runs a generator-based computation to its end without pausing, and returns its result. */
export function runSync<T>(steps: Steps<T, unknown>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Runs a generator-based computation, and awaits `between` at each `yield` so that other work can run and
 * data can be loaded. Everything before the first `yield` runs synchronously, so a computation that never
 * yields returns or throws without a promise.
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
