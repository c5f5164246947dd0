/** The unit in which the disk tests are selected, run and counted. */

import { crc32 } from "../../../src/lib/hash/crc32.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";

export interface Case {
  readonly title: string;
  /** A name that is the same in every run, if the title is not. */
  readonly stableName?: string;
  /** Returns a few words on what happened, for the totals. Throws if the case fails. */
  run(): Promise<string>;
}

/** Returns a generator that depends only on the seed and the title, so that a case is the same when it is selected alone. */
export function randomFor(seed: number, title: string): Prng {
  return createPrng(crc32(Buffer.from(`${seed} ${title}`)));
}

/**
 * Returns the shard of a case, from 1 to `shardCount`. Each run makes its own recordings, in which the order of the
 * cases differs, so the shard depends only on names.
 */
export function shardOf(groupName: string, { title, stableName = title }: Case, shardCount: number): number {
  return 1 + randomFor(0, `${groupName} ${stableName}`).below(shardCount);
}

export function pick<T>(random: Prng, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!;
}
