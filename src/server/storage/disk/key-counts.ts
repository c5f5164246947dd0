/**
 * An index that lets the disk (RocksDB) engine report the number of keys in a range quickly. etcd's Range
 * response includes that number even if the request has a limit.
 */

import { assert } from "../../../lib/assert.ts";
import { type ByteString, compare, EMPTY, OPEN_END } from "../../../lib/bytes.ts";

/**
 * To count keys quickly, the store keeps one count per range of adjacent keys. A range with more keys than
 * this limit is split into ranges of half the limit.
 */
export const BUCKET_KEYS_MAX = 512;
/**
 * To count keys quickly, the store keeps one count per range of adjacent keys. Two neighbouring ranges can be
 * merged only if together they hold at most this many keys.
 */
const MERGED_KEYS_MAX = BUCKET_KEYS_MAX / 2;
/**
 * Maximum number of merges of neighbouring key ranges each time the per-range key counts are saved. Merges
 * are limited because each one shifts all later elements of the array of ranges.
 */
const MERGES_PER_CALL_MAX = 64;

interface Bucket {
  readonly start: ByteString;
  count: number;
  /**
   * The keys that were created or deleted in this key range since it began to be split into smaller ranges.
   * Undefined if no split is in progress.
   */
  changesDuringSplit: { readonly key: ByteString; readonly change: number }[] | undefined;
}

/** A key range [start, end) whose keys must be counted by scanning. An empty `end` means no upper bound. */
export interface Uncounted {
  readonly start: ByteString;
  readonly end: ByteString;
}

/**
 * Counts the live keys in a range without scanning all of them. The key space is divided into buckets of
 * adjacent keys, each with an exact count, so only the two buckets at the ends of a range have to be scanned.
 */
export class KeyCounts {
  /**
   * Consecutive key ranges that together cover the whole key space, each with the number of keys in it. They
   * are sorted by start key, and the first starts at the empty key.
   */
  #buckets: Bucket[] = [{ start: EMPTY, count: 0, changesDuringSplit: undefined }];
  /** The key ranges whose number of keys has changed and must be saved to the database again. */
  readonly #changed = new Set<Bucket>();
  /** The key ranges that have grown beyond the maximum number of keys and are candidates for splitting. */
  readonly #full = new Set<Bucket>();
  /**
   * The index of key counts keeps one count per key range. These are its ranges with few keys, which may be
   * merged with a neighbour.
   */
  readonly #sparse = new Set<Bucket>();
  #total = 0;

  /** Total number of keys that currently exist in the store. */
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

  /** Updates the key counts after `key` was created (`change` is 1) or deleted (`change` is -1). */
  change(key: ByteString, change: 1 | -1): void {
    const bucket = this.#buckets[this.#indexOf(key)] as Bucket;
    this.#count(bucket, change);
    if (change < 0 && bucket.count <= MERGED_KEYS_MAX) this.#sparse.add(bucket);
    bucket.changesDuringSplit?.push({ key, change });
    this.#total += change;
    assert(bucket.count >= 0, "the stored number of keys in a key range became negative");
  }

  /**
   * Counts the keys in [start, end) as far as possible without a scan, by adding up precomputed counts of
   * smaller key ranges. Returns that sum as `count`. `rest` lists the leftover parts at either end, whose
   * keys the caller must count by scanning.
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

  /** Returns the bounds and the key count of the bucket (a range of adjacent keys) that contains `key`. */
  bucketOf(key: ByteString): Uncounted & { readonly count: number } {
    const index = this.#indexOf(key);
    const { start, count } = this.#buckets[index] as Bucket;
    return { start, end: this.#startAt(index + 1), count };
  }

  /** Returns the key ranges whose buckets have no live keys, in ascending order. Adjacent buckets form one range. */
  emptyRanges(): Uncounted[] {
    const ranges: Uncounted[] = [];
    for (let i = 0; i < this.#buckets.length; i++) {
      const { start, count } = this.#buckets[i] as Bucket;
      if (count > 0) continue;
      while (this.#buckets[i + 1]?.count === 0) i++;
      ranges.push({ start, end: this.#startAt(i + 1) });
    }
    return ranges;
  }

  /**
   * Returns the per-range key counts that have changed since the last call, so that they can be saved. Small
   * ranges are merged first, and a range that no longer exists has an undefined `count`. Save all changes
   * atomically, or the keys of merged ranges would be counted twice.
   */
  takeChanges(): { readonly start: ByteString; readonly count: number | undefined }[] {
    const merged = this.#mergeSparse().map((start) => ({ start, count: undefined }));
    const changes = [...this.#changed].map(({ start, count }) => ({ start, count }));
    this.#changed.clear();
    return [...merged, ...changes];
  }

  /**
   * Merges neighbouring key ranges that hold few keys, so that the index of per-range key counts shrinks
   * after deletes. Returns the start keys of the ranges that no longer exist.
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
   * Tries to merge the key range at `index` with the next range, adding up their key counts. Returns the
   * start key of the second range, or undefined if the two cannot be merged.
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
   * Begins to split one of the counted key ranges that has grown too large. Returns that range, or undefined if
   * none is too large. The caller must scan the range and pass its keys to endSplit().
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
   * Finishes splitting an oversized key range into smaller ranges, each with its own key count. `keys` must
   * list, in ascending order, the keys that were in the range when the split began.
   */
  endSplit({ start }: Uncounted, keys: readonly ByteString[]): void {
    const index = this.#indexOf(start);
    const bucket = this.#buckets[index] as Bucket;
    assert(
      bucket.start === start && bucket.changesDuringSplit !== undefined,
      "the disk engine's key count index was asked to finish splitting a key range, but no split of that range is in progress",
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

  /** Searches the sorted list of key ranges and returns the index of the range that contains `key`. */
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

/**
 * Counts the keys in many ranges, and scans each bucket at most once. The keys must not change meanwhile.
 *
 * @param known - Returns the number of keys in a part of a bucket, or undefined if that requires a scan.
 * @param scan - Passes the keys in a part of a bucket to `take`, in ascending order.
 */
export async function countTogether(
  counts: KeyCounts,
  intervals: readonly Uncounted[],
  known: (part: Uncounted) => number | undefined,
  scan: (part: Uncounted, take: (key: ByteString) => void) => Promise<void>,
): Promise<number[]> {
  const buckets = new Map<ByteString, { end: ByteString; parts: (Uncounted & { index: number })[] }>();
  const totals = intervals.map(({ start, end }, index) => {
    let { count, rest } = counts.count(start, end);
    for (const part of rest) {
      const knownCount = known(part);
      count += knownCount ?? 0;
      if (knownCount !== undefined) continue;
      const bucket = counts.bucketOf(part.start);
      if (!buckets.has(bucket.start)) buckets.set(bucket.start, { end: bucket.end, parts: [] });
      buckets.get(bucket.start)!.parts.push({ ...part, index });
    }
    return count;
  });
  for (const [start, { end, parts }] of buckets) {
    // An empty end has no bound. It is left out here, and all keys of the bucket are below it.
    const bounds = parts.flatMap((part) => (part.end === EMPTY ? [part.start] : [part.start, part.end]));
    bounds.sort(compare);
    const keysBelow = new Map<ByteString, number>();
    let [at, seen] = [0, 0];
    await scan({ start, end }, (key) => {
      while (at < bounds.length && bounds[at]! <= key) keysBelow.set(bounds[at++]!, seen);
      seen++;
    });
    for (const part of parts) {
      const belowEnd = part.end === EMPTY ? seen : (keysBelow.get(part.end) ?? seen);
      totals[part.index]! += belowEnd - (keysBelow.get(part.start) ?? seen);
    }
  }
  return totals;
}
