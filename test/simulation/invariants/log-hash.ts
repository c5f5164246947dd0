/**
 * Tracks Raft logs as chains of hashes, so that two logs can be compared up to any index in constant time.
 */

import { crc32 } from "../../../src/lib/hash/crc32.ts";
import type { Entry } from "../../../src/server/raft/index.ts";
import { hashText } from "../random.ts";

/**
 * Returns the hash of a log up to and including `entry`, given the hash `before` of the preceding entries.
 */
export function prefixHash(before: number, entry: Entry): number {
  return crc32(entry.data, hashText(`${entry.term}:${entry.type}:`, before));
}

/** The observed log of a member: the term and prefix hash of each entry after the latest snapshot. */
export class LogHashes {
  #baseIndex = 0;
  #baseHash = 0;
  #baseTerm = 0;
  readonly #terms: number[] = [];
  readonly #hashes: number[] = [];

  get lastIndex(): number {
    return this.#baseIndex + this.#hashes.length;
  }

  get baseIndex(): number {
    return this.#baseIndex;
  }

  /** Returns the prefix hash at `index`, or undefined if the index is outside the tracked range. */
  hashAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseHash;
    return this.#hashes[index - this.#baseIndex - 1];
  }

  termAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#terms[index - this.#baseIndex - 1];
  }

  /** Discards all entries and restarts the log after a snapshot. */
  reset(index: number, term: number, hash: number): void {
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#baseHash = hash;
    this.#terms.length = 0;
    this.#hashes.length = 0;
  }

  /**
   * Appends entries, replacing any existing entries from their first index on. Returns false if they would
   * leave a gap.
   */
  append(entries: readonly Entry[]): boolean {
    for (const entry of entries) {
      if (entry.index <= this.#baseIndex) continue;
      const before = this.hashAt(entry.index - 1);
      if (before === undefined) return false;
      const at = entry.index - this.#baseIndex - 1;
      this.#terms.length = at;
      this.#hashes.length = at;
      this.#terms.push(entry.term);
      this.#hashes.push(prefixHash(before, entry));
    }
    return true;
  }
}
