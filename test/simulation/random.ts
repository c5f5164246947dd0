/** Seeded random numbers and hashes, which make a simulation reproducible. */

import { createPrng, type Prng } from "../../src/lib/prng.ts";

/**
 * A seeded random stream for one part of a simulation. Each part has its own stream, so extra draws in one
 * part do not affect the others.
 */
export class Random implements Prng {
  readonly #prng: Prng;

  /** `part` is hashed into the seed. Renaming a part changes what every seed means. */
  constructor(seed: number, part: string) {
    this.#prng = createPrng(hashText(part, seed));
  }

  /** Returns an integer in [0, bound). */
  below(bound: number): number {
    return this.#prng.below(bound);
  }

  /** Returns an integer in [low, high]. */
  between(low: number, high: number): number {
    return low + this.#prng.below(high - low + 1);
  }

  chance(probability: number): boolean {
    return probability > 0 && this.fraction() < probability;
  }

  /** Returns a number in [0, 1). */
  fraction(): number {
    return this.#prng.below(0x4000_0000) / 0x4000_0000;
  }

  /** Returns an exponentially distributed number with the given mean. */
  around(mean: number): number {
    return -Math.log(1 - this.fraction()) * mean;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)]!;
  }

  shuffled<T>(list: readonly T[]): T[] {
    const result = [...list];
    for (let i = result.length - 1; i > 0; i--) {
      const j = this.#prng.below(i + 1);
      [result[i], result[j]] = [result[j]!, result[i]!];
    }
    return result;
  }
}

/** Returns the 32-bit FNV-1a hash of a string. Pass an earlier hash as `start` to chain hashes. */
export function hashText(text: string, start = 0): number {
  let hash = (0x811c9dc5 ^ start) >>> 0;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193) >>> 0;
  return hash;
}

/** Hashes plain data recursively: objects by property names and values, and arrays in order. */
export function hashValue(value: unknown, start = 0): number {
  if (typeof value !== "object" || value === null) return hashText(`${typeof value}${value}`, start);
  let hash = hashText(Array.isArray(value) ? "[" : "{", start);
  for (const name in value) hash = hashValue((value as Record<string, unknown>)[name], hashText(name, hash));
  return hashText("}", hash);
}

/** A running hash of all events, used to check that the same seed produces the same run. */
export class TraceHash {
  #low = 0x811c9dc5;
  #high = 0x1b873593;
  count = 0;

  add(text: string): void {
    this.count++;
    this.#low = hashText(text, this.#low);
    this.#high = Math.imul(this.#high ^ this.#low, 0x85ebca6b) >>> 0;
    this.#high ^= this.#high >>> 13;
  }

  get hex(): string {
    const part = (value: number): string => (value >>> 0).toString(16).padStart(8, "0");
    return part(this.#high) + part(this.#low);
  }
}
