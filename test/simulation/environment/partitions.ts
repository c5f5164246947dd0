/** Generates random network partitions. */

import type { Random } from "../random.ts";

/** Returns whether the directed link from one member to another is blocked. */
export type Blocked = (from: bigint, to: bigint) => boolean;

/**
 * Draws a random partition: a two-way split, an isolated member, a one-way partition, a bridge, or individual
 * broken links.
 */
export function drawPartition(random: Random, ids: readonly bigint[]): Blocked {
  const shuffled = random.shuffled(ids);
  const some = new Set(shuffled.slice(0, random.below(ids.length)));
  const one = shuffled[0]!;
  switch (random.below(6)) {
    case 0:
      return (from, to) => some.has(from) !== some.has(to);
    case 1:
      return (from, to) => from === one || to === one;
    case 2:
      return (from, to) => some.has(from) && !some.has(to);
    case 3:
      return (_, to) => to === one;
    case 4:
      // Bridge: one member reaches both sides, which cannot reach each other.
      return (from, to) => from !== one && to !== one && some.has(from) !== some.has(to);
    default: {
      const links = new Set(
        ids.flatMap((from) => ids.filter(() => random.chance(0.3)).map((to) => `${from}>${to}`)),
      );
      return (from, to) => links.has(`${from}>${to}`);
    }
  }
}
