import { crc32 } from "../../../src/lib/hash/crc32.ts";
import type { Entry } from "../../../src/server/raft/index.ts";
import { hashText } from "../random.ts";

/** Entries before `index` and that one, as one number: equal hashes, equal logs up to there. */
export function prefixHash(before: number, entry: Entry): number {
  return crc32(entry.data, hashText(`${entry.term}:${entry.type}:`, before));
}

/** A member's log as the world has seen it grow: terms and prefix hashes behind a snapshot. */
export class LogTrack {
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

  /** Undefined outside of what is there. */
  hashAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseHash;
    return this.#hashes[index - this.#baseIndex - 1];
  }

  termAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#terms[index - this.#baseIndex - 1];
  }

  /** Starts over behind a snapshot. */
  reset(index: number, term: number, hash: number): void {
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#baseHash = hash;
    this.#terms.length = 0;
    this.#hashes.length = 0;
  }

  /** Adds entries in place of what was at their indexes and behind. False: they leave a gap. */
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
