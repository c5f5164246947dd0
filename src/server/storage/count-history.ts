/**
 * Counts the keys in a range at a recent past revision without scanning the range. It takes the current
 * count, which is cheap to get, then subtracts the keys created since that revision and adds the keys deleted
 * since.
 */

import type { ByteString } from "../../lib/bytes.ts";
import { isBeforeEnd, type KeyInterval } from "./engine.ts";

/**
 * Approximate memory limit of the list of recent key creations and deletions, which is used to count keys at
 * past revisions, in bytes. With 50-byte keys, that is about 50,000 changes.
 */
const SIZE_BYTES_MAX = 4 * 1_048_576;
/**
 * Approximate memory needed to remember one creation or deletion of a key, in addition to the key, in bytes.
 */
const CHANGE_OVERHEAD_BYTES = 32;

/** The most recent creations and deletions of keys, oldest first. Updates of existing keys are not listed. */
export class CountHistory {
  readonly #sizeBytesMax: number;
  readonly #keys: ByteString[] = [];
  readonly #revisions: number[] = [];
  readonly #changes: (1 | -1)[] = [];
  #sizeBytes = 0;
  /** The list of key creations and deletions is complete for all revisions after this one. */
  #baseRevision: number;

  /**
   * Starts an empty list of key creations and deletions, for a storage engine whose newest record has the
   * revision `baseRevision`.
   */
  constructor(baseRevision: number, sizeBytesMax = SIZE_BYTES_MAX) {
    this.#baseRevision = baseRevision;
    this.#sizeBytesMax = sizeBytesMax;
  }

  /** Records that `key` was created (1) or deleted (-1). Revisions must not decrease from call to call. */
  add(key: ByteString, revision: number, change: 1 | -1): void {
    this.#keys.push(key);
    this.#revisions.push(revision);
    this.#changes.push(change);
    this.#sizeBytes += key.length + CHANGE_OVERHEAD_BYTES;
    // Freeing a quarter of the limit spreads the cost of shifting the arrays over many writes.
    if (this.#sizeBytes > this.#sizeBytesMax)
      this.#dropWhile(() => this.#sizeBytes > 0.75 * this.#sizeBytesMax);
  }

  /** Forgets the changes up to `revision`, which no new read needs after a compaction at that revision. */
  compact(revision: number): void {
    this.#dropWhile((at) => (this.#revisions[at] as number) <= revision);
  }

  /**
   * Returns by how much the number of keys in a range has grown since `revision`. The result is negative if
   * it has shrunk. The range must not be a single key.
   *
   * @param changesMax - Maximum number of key creations and deletions to examine, including those outside the
   *   range.
   * @returns Undefined if more than `changesMax` keys were created or deleted since `revision`, or if the
   *   recorded history does not reach back that far. The caller must then count the keys by scanning.
   */
  growthSince({ start, end }: KeyInterval, revision: number, changesMax: number): number | undefined {
    if (!this.#isListed(revision, changesMax)) return undefined;
    let growth = 0;
    for (let i = this.#keys.length - 1; i >= 0 && (this.#revisions[i] as number) > revision; i--) {
      const key = this.#keys[i] as ByteString;
      if (key >= start && isBeforeEnd(key, end)) growth += this.#changes[i] as number;
    }
    return growth;
  }

  /**
   * Returns true if it is certain that no key in a range has been deleted since `revision`. Returns false if finding
   * out would mean examining more than `changesMax` key creations and deletions.
   */
  hasNoDeletionsSince({ start, end }: KeyInterval, revision: number, changesMax: number): boolean {
    if (!this.#isListed(revision, changesMax)) return false;
    for (let i = this.#keys.length - 1; i >= 0 && (this.#revisions[i] as number) > revision; i--) {
      const key = this.#keys[i] as ByteString;
      if (this.#changes[i] === -1 && key >= start && isBeforeEnd(key, end)) return false;
    }
    return true;
  }

  /**
   * Returns whether this history holds every key creation and deletion after `revision`, and there are at most
   * `changesMax` of them.
   */
  #isListed(revision: number, changesMax: number): boolean {
    if (revision < this.#baseRevision) return false;
    const last = this.#keys.length - 1;
    return changesMax > last || (this.#revisions[last - changesMax] as number) <= revision;
  }

  /** Forgets the oldest key creations and deletions, up to the first for whose index `isDropped` returns false. */
  #dropWhile(isDropped: (at: number) => boolean): void {
    let count = 0;
    while (count < this.#keys.length && isDropped(count))
      this.#sizeBytes -= (this.#keys[count++] as ByteString).length + CHANGE_OVERHEAD_BYTES;
    if (count === 0) return;
    this.#baseRevision = this.#revisions[count - 1] as number;
    for (const list of [this.#keys, this.#revisions, this.#changes]) list.splice(0, count);
  }
}
