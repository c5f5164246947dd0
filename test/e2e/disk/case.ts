/** The unit in which the disk tests are selected, run and counted. */

import { crc32 } from "../../../src/lib/hash/crc32.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";

export interface Case {
  readonly title: string;
  /** Returns a few words on what happened, for the totals. Throws if the case fails. */
  run(): Promise<string>;
}

/** Returns a generator that depends only on the seed and the title, so that a case is the same when it is selected alone. */
export function randomFor(seed: number, title: string): Prng {
  return createPrng(crc32(Buffer.from(`${seed} ${title}`)));
}

export function pick<T>(random: Prng, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!;
}
