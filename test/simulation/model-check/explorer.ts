import { type Event, SmallWorld, type WorldSettings } from "./small-world.ts";

export interface Exploration {
  readonly states: number;
  /** So many events has the longest sequence that was looked at. */
  readonly depth: number;
  /** There was nothing left to look at within the bounds. */
  readonly isWhole: boolean;
  /** The shortest sequence that breaks an invariant. */
  readonly broken: Broken | undefined;
}

export interface Broken {
  readonly reason: string;
  readonly events: readonly Event[];
}

/**
 * Goes through all orders of events, and leaves out states that were seen before. A world cannot be copied: it goes on with what
 * happens next by itself, and each other event is done later, in a new world in which all before it is done again.
 */
export async function explore(
  settings: WorldSettings,
  statesMax: number,
  onProgress: (states: number) => void = () => {},
): Promise<Exploration> {
  const seen = new Set<number>();
  /** By their length: the short ones come first. */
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
