/** The state-space search of the model checker. See README.md in this directory. */

import { type Event, SmallWorld, type WorldSettings } from "./small-world.ts";

export interface Exploration {
  readonly states: number;
  /** Number of events in the longest explored sequence. */
  readonly depth: number;
  /** Whether the whole state space within the bounds was explored. */
  readonly isWhole: boolean;
  /** The shortest sequence found that violates an invariant. */
  readonly broken: Broken | undefined;
}

export interface Broken {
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
  settings: WorldSettings,
  statesMax: number,
  onProgress: (states: number) => void = () => {},
): Promise<Exploration> {
  const seen = new Set<number>();
  /** Paths that remain to be explored, indexed by length so that short ones come first. */
  const waiting: (readonly Event[])[][] = [[[]]];
  let broken: Broken | undefined;
  let depth = 0;
  for (let length = 0; length < waiting.length; length++) {
    for (const path of waiting[length] ?? []) {
      if (broken !== undefined && broken.events.length <= length) break;
      if (seen.size >= statesMax) return { states: seen.size, depth, isWhole: false, broken };
      const events = [...path];
      const world = new SmallWorld(settings);
      for (const event of path) await world.perform(event);
      while (world.broken === undefined && !seen.has(world.key)) {
        seen.add(world.key);
        if (seen.size % 10_000 === 0) onProgress(seen.size);
        const [next, ...others] = world.events();
        if (next === undefined) break;
        for (const other of others) {
          waiting[events.length + 1] ??= [];
          waiting[events.length + 1]?.push([...events, other]);
        }
        events.push(next);
        await world.perform(next);
      }
      depth = Math.max(depth, events.length);
      if (world.broken !== undefined && events.length < (broken?.events.length ?? Number.POSITIVE_INFINITY)) {
        broken = { reason: world.broken, events };
      }
    }
    delete waiting[length];
  }
  return { states: seen.size, depth, isWhole: broken === undefined, broken };
}
