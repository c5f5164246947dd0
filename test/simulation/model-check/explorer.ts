/** The state-space search of the model checker. See ../README.md. */

import { ClusterModel, type Event, type ModelSettings } from "./cluster-model.ts";

export interface Exploration {
  readonly states: number;
  /** Number of events in the longest explored sequence. */
  readonly depth: number;
  /** Whether the whole state space within the bounds was explored. */
  readonly isComplete: boolean;
  /** The shortest sequence found that violates an invariant. */
  readonly counterexample: Counterexample | undefined;
}

export interface Counterexample {
  readonly reason: string;
  readonly events: readonly Event[];
}

/**
 * Explores all orders of events, skipping states that were already seen.
 *
 * A model cannot be copied. The search therefore follows the first enabled event, and explores each
 * alternative later by replaying the path to it in a new model.
 */
export async function explore(
  settings: ModelSettings,
  statesMax: number,
  onProgress: (states: number) => void = () => {},
): Promise<Exploration> {
  const seen = new Set<number>();
  /** Paths that remain to be explored, indexed by length so that short ones come first. */
  const waiting: (readonly Event[])[][] = [[[]]];
  let counterexample: Counterexample | undefined;
  let depth = 0;
  for (let length = 0; length < waiting.length; length++) {
    for (const path of waiting[length] ?? []) {
      if (counterexample !== undefined && counterexample.events.length <= length) break;
      if (seen.size >= statesMax) return { states: seen.size, depth, isComplete: false, counterexample };
      const events = [...path];
      const model = new ClusterModel(settings);
      for (const event of path) await model.perform(event);
      while (model.violation === undefined && !seen.has(model.key)) {
        seen.add(model.key);
        if (seen.size % 10_000 === 0) onProgress(seen.size);
        const [next, ...others] = model.events();
        if (next === undefined) break;
        for (const other of others) {
          waiting[events.length + 1] ??= [];
          waiting[events.length + 1]?.push([...events, other]);
        }
        events.push(next);
        await model.perform(next);
      }
      depth = Math.max(depth, events.length);
      if (
        model.violation !== undefined &&
        events.length < (counterexample?.events.length ?? Number.POSITIVE_INFINITY)
      ) {
        counterexample = { reason: model.violation, events };
      }
    }
    delete waiting[length];
  }
  return { states: seen.size, depth, isComplete: counterexample === undefined, counterexample };
}
