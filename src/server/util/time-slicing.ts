/** Runs long computations in time slices, so that they do not block the event loop. */

import type { MaybePromise } from "./maybe-promise.ts";

/**
 * A long computation written as a generator, so that other work can run at each `yield`. The generator can
 * yield a value to tell its caller which data to load before resuming it.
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
 * Runs a generator to its end. At each `yield` it awaits the callback `between`, which can load data or let
 * other work run. If the generator never yields, the result is returned synchronously instead of as a
 * promise.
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
  for (let needed = first; ;) {
    await between(needed);
    const step = steps.next();
    if (step.done === true) return step.value;
    needed = step.value;
  }
}
