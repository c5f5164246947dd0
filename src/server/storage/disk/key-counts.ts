/**
 * An index that lets the disk (RocksDB) engine report the number of keys in a range quickly. etcd's Range
 * response includes that number even if the request has a limit.
 */

import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";

/**
 * Keys are counted in buckets of adjacent keys. A bucket with more keys than this is split into buckets of
 * half this size.
 */
const BUCKET_KEYS_MAX = 512;
/**
 * Keys are counted in buckets of adjacent keys. Two neighbouring buckets can be merged only if together they
 * hold at most this many keys.
 */
const MERGED_KEYS_MAX = BUCKET_KEYS_MAX / 2;
/**
 * Maximum number of merges of key-count buckets in one takeChanges() call. Merging is slow, because it shifts
 * all later buckets in the array.
 */
const MERGES_PER_CALL_MAX = 64;

interface Bucket {
  readonly start: ByteString;
  count: number;
  /**
   * The keys created or deleted in this bucket's key range while the bucket is being split. Undefined if no
   * split is in progress.
   */
  changesDuringSplit: { readonly key: ByteString; readonly change: number }[] | undefined;
}

/** A key range [start, end) whose keys must be counted by scanning. An empty `end` means no upper bound. */
export interface Uncounted {
  readonly start: ByteString;
  readonly end: ByteString;
}

/**
 * Counts the live keys in a range without scanning all of them. The key space is divided into buckets of a
 * few hundred keys, each with an exact count, so only the two buckets at the ends of a range have to be
 * scanned.
 */
export class KeyCounts {
  /**
   * The buckets in which keys are counted, in ascending order of their start keys. The first one starts at
   * the empty key.
   */
  #buckets: Bucket[] = [{ start: EMPTY, count: 0, changesDuringSplit: undefined }];
  /** The key-count buckets whose counts have changed since the last takeChanges() call. */
  readonly #changed = new Set<Bucket>();
  /** The key-count buckets that have grown too large and may need to be split. */
  readonly #full = new Set<Bucket>();
  /** The key-count buckets that hold so few keys that they may be merged with a neighbour. */
  readonly #sparse = new Set<Bucket>();
  #total = 0;

  /** Total number of live keys. */
  get total(): number {
    return this.#total;
  }

  load(buckets: readonly { readonly start: ByteString; readonly count: number }[]): void {
    this.#buckets = buckets.map(({ start, count }) => ({ start, count, changesDuringSplit: undefined }));
    if (this.#buckets[0]?.start !== EMPTY) {
      const first: Bucket = { start: EMPTY, count: 0, changesDuringSplit: undefined };
      this.#buckets.unshift(first);
      this.#changed.add(first);
    }
    for (const bucket of this.#buckets) {
      if (bucket.count > BUCKET_KEYS_MAX) this.#full.add(bucket);
      if (bucket.count <= MERGED_KEYS_MAX) this.#sparse.add(bucket);
    }
    this.#total = this.#buckets.reduce((sum, { count }) => sum + count, 0);
  }

  /** Records that `key` was created (1) or deleted (-1). */
  change(key: ByteString, change: 1 | -1): void {
    const bucket = this.#buckets[this.#indexOf(key)] as Bucket;
    this.#count(bucket, change);
    if (change < 0 && bucket.count <= MERGED_KEYS_MAX) this.#sparse.add(bucket);
    bucket.changesDuringSplit?.push({ key, change });
    this.#total += change;
    assert(bucket.count >= 0, "the key count of a bucket became negative");
  }

  /**
   * Counts the keys in [start, end) as far as the stored per-bucket counts allow. Returns the total of the
   * buckets that lie entirely inside the range, and the leftover ranges that the caller must scan.
   */
  count(start: ByteString, end: ByteString): { readonly count: number; readonly rest: readonly Uncounted[] } {
    const from = start === OPEN_END ? EMPTY : start;
    const first = this.#indexOf(from);
    const isOpen = end === OPEN_END;
    if (!isOpen && end <= from) return { count: 0, rest: [] };
    const last = isOpen ? this.#buckets.length : this.#indexOf(end);
    const rest: Uncounted[] = [];
    const isFirstWhole = (this.#buckets[first] as Bucket).start === from;
    if (!isOpen && first === last) return { count: 0, rest: [{ start: from, end }] };
    if (!isFirstWhole) rest.push({ start: from, end: this.#startAt(first + 1) });
    let count = 0;
    for (let i = isFirstWhole ? first : first + 1; i < last; i++) count += (this.#buckets[i] as Bucket).count;
    if (!isOpen) {
      const begin = (this.#buckets[last] as Bucket).start;
      if (begin !== end) rest.push({ start: begin, end });
    }
    return { count, rest };
  }

  /**
   * Merges small key-count buckets, and returns the counts that have changed since the last call. `count` is
   * undefined for a bucket that no longer exists. Write the changes atomically, or the keys of merged buckets
   * would be counted twice.
   */
  takeChanges(): { readonly start: ByteString; readonly count: number | undefined }[] {
    const merged = this.#mergeSparse().map((start) => ({ start, count: undefined }));
    const changes = [...this.#changed].map(({ start, count }) => ({ start, count }));
    this.#changed.clear();
    return [...merged, ...changes];
  }

  /**
   * Merges key-count buckets that hold few keys, so that deletes do not leave empty buckets behind. Returns
   * the start keys of the removed buckets.
   */
  #mergeSparse(): ByteString[] {
    const removed: ByteString[] = [];
    for (const bucket of this.#sparse) {
      if (removed.length === MERGES_PER_CALL_MAX) break;
      this.#sparse.delete(bucket);
      const index = this.#indexOf(bucket.start);
      // The bucket may have been split or merged since it was added to the set.
      if (this.#buckets[index] !== bucket) continue;
      const start = this.#mergeWithNext(index - 1) ?? this.#mergeWithNext(index);
      if (start !== undefined) removed.push(start);
    }
    return removed;
  }

  /**
   * Merges the key-count bucket at `index` with the next one, if possible. Returns the start key of the
   * removed bucket, or undefined if nothing was merged.
   */
  #mergeWithNext(index: number): ByteString | undefined {
    const [bucket, next] = [this.#buckets[index], this.#buckets[index + 1]];
    if (bucket === undefined || next === undefined || bucket.count + next.count > MERGED_KEYS_MAX)
      return undefined;
    // Do not merge a bucket that is being split, because endSplit() looks it up by its start key.
    if (bucket.changesDuringSplit !== undefined || next.changesDuringSplit !== undefined) return undefined;
    this.#buckets.splice(index + 1, 1);
    this.#changed.delete(next);
    this.#count(bucket, next.count);
    // The merged bucket may be small enough for another merge.
    this.#sparse.add(bucket);
    return next.start;
  }

  /**
   * Starts splitting a key-count bucket that has grown too large, and returns its key range. Returns
   * undefined if no bucket is too large. Changes to the bucket are tracked until endSplit().
   */
  beginSplit(): Uncounted | undefined {
    for (const bucket of this.#full) {
      this.#full.delete(bucket);
      if (bucket.count <= BUCKET_KEYS_MAX) continue;
      bucket.changesDuringSplit = [];
      return { start: bucket.start, end: this.#startAt(this.#indexOf(bucket.start) + 1) };
    }
    return undefined;
  }

  /**
   * Completes the split of a key-count bucket. `keys` are the keys that were live in the bucket when
   * beginSplit() was called, in ascending order.
   */
  endSplit({ start }: Uncounted, keys: readonly ByteString[]): void {
    const index = this.#indexOf(start);
    const bucket = this.#buckets[index] as Bucket;
    assert(
      bucket.start === start && bucket.changesDuringSplit !== undefined,
      "endSplit() has no matching beginSplit()",
    );
    const parts: Bucket[] = [];
    const step = BUCKET_KEYS_MAX / 2;
    for (let i = 0; i < keys.length; i += step) {
      const begin = i === 0 ? start : (keys[i] as ByteString);
      const count = Math.min(step, keys.length - i);
      parts.push({ start: begin, count, changesDuringSplit: undefined });
    }
    const { changesDuringSplit, count } = bucket;
    if (parts.length === 0) parts.push({ start, count: 0, changesDuringSplit: undefined });
    this.#buckets.splice(index, 1, ...parts);
    this.#changed.delete(bucket);
    for (const part of parts) this.#count(part, 0);
    for (const { key, change } of changesDuringSplit)
      this.#count(this.#buckets[this.#indexOf(key)] as Bucket, change);
    const counted = parts.reduce((sum, part) => sum + part.count, 0);
    assert(
      counted === count,
      `the stored count of a key range is ${count}, but a scan of the range found ${counted} keys`,
    );
  }

  #count(bucket: Bucket, change: number): void {
    bucket.count += change;
    this.#changed.add(bucket);
    if (bucket.count > BUCKET_KEYS_MAX && bucket.changesDuringSplit === undefined) this.#full.add(bucket);
  }

  #startAt(index: number): ByteString {
    return this.#buckets[index]?.start ?? EMPTY;
  }

  /** Returns the index of the key-count bucket whose range contains `key`. */
  #indexOf(key: ByteString): number {
    let low = 0;
    let high = this.#buckets.length;
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if ((this.#buckets[middle] as Bucket).start <= key) low = middle;
      else high = middle;
    }
    return low;
  }
}
