import type { Eventual } from "./maybe-promise.ts";

/**
 * Work in bites: between two of them, at each yield, others may have a turn of the event loop. What is yielded is for who
 * runs the steps: what the next one needs.
 */
export type Steps<T, N = undefined> = Generator<N, T, void>;

export function atOnce<T>(steps: Steps<T, unknown>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * A promise only where there is more than one bite. What the first one throws is thrown here. `between` ends the turn and
 * brings what is needed.
 */
export function overTurns<T, N>(steps: Steps<T, N>, between: (needed: N) => Promise<void>): Eventual<T> {
  const first = steps.next();
  return first.done === true ? first.value : goOn(steps, between, first.value);
}

async function goOn<T, N>(steps: Steps<T, N>, between: (needed: N) => Promise<void>, first: N): Promise<T> {
  for (let needed = first; ; ) {
    await between(needed);
    const step = steps.next();
    if (step.done === true) return step.value;
    needed = step.value;
  }
}
