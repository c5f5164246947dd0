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
 * Keys are counted in buckets of adjacent keys. This is the maximum number of bucket merges each time the
 * counts are saved. A merge is slow, because it shifts all later buckets in the array.
 */
const MERGES_PER_CALL_MAX = 64;

interface Bucket {
  readonly start: ByteString;
  count: number;
  /**
   * Keys are counted in buckets of adjacent keys. While this bucket is being split, this lists the keys that
   * are created or deleted in its range. Otherwise it is undefined.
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
   * The key space, divided into consecutive ranges (buckets) that each store their number of keys. They are
   * sorted by start key, and the first starts at the empty key.
   */
  #buckets: Bucket[] = [{ start: EMPTY, count: 0, changesDuringSplit: undefined }];
  /**
   * The key ranges (buckets) whose key counts have changed since the counts were last collected for saving.
   */
  readonly #changed = new Set<Bucket>();
  /** The key ranges (buckets) that hold too many keys and may need to be split. */
  readonly #full = new Set<Bucket>();
  /** The key ranges (buckets) that hold so few keys that they may be merged with a neighbouring range. */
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
    assert(bucket.count >= 0, "the stored number of keys in a key range became negative");
  }

  /**
   * Counts the keys in [start, end) from the counts that are stored for buckets of adjacent keys. Returns the
   * sum over the buckets that lie entirely inside the range. Also returns the parts of the range that those
   * buckets do not cover, which the caller must scan.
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
   * Returns the changes to save to the database since the last call: the new key count of each changed key
   * range (bucket). Small buckets are merged first, and a bucket that was merged away has an undefined
   * `count`. Save all changes atomically, or the keys of merged buckets would be counted twice.
   */
  takeChanges(): { readonly start: ByteString; readonly count: number | undefined }[] {
    const merged = this.#mergeSparse().map((start) => ({ start, count: undefined }));
    const changes = [...this.#changed].map(({ start, count }) => ({ start, count }));
    this.#changed.clear();
    return [...merged, ...changes];
  }

  /**
   * Merges neighbouring key ranges (buckets) that hold few keys, so that deletes do not leave empty buckets
   * behind. Returns the start keys of the removed buckets.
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
   * Merges the key range (bucket) at `index` with the next one and adds up their key counts, if possible.
   * Returns the start key of the removed bucket, or undefined if nothing was merged.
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
   * Picks a key range (bucket) that holds too many keys, and returns it so that the caller can scan it for a
   * split. Returns undefined if there is none. Keys created or deleted in the range are tracked until
   * endSplit() completes the split.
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
   * Splits a key range (bucket) that holds too many keys into smaller ranges, each with its own key count.
   * `keys` are the keys that existed in the range when beginSplit() selected it, in ascending order.
   */
  endSplit({ start }: Uncounted, keys: readonly ByteString[]): void {
    const index = this.#indexOf(start);
    const bucket = this.#buckets[index] as Bucket;
    assert(
      bucket.start === start && bucket.changesDuringSplit !== undefined,
      "cannot finish splitting a key range: beginSplit() was not called for that range",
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

  /** Returns the position of the key range (bucket) that contains `key` in the sorted list of ranges. */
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
