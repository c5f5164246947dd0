/** The read cache of the disk (RocksDB) engine. It saves database reads for keys that are used often. */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import { SortedMap } from "../../util/sorted-map.ts";
import type { KeyInterval, VersionedRecord } from "../engine.ts";
import { labelBytesOf } from "../record-cost.ts";
import type { KeyCounts, Uncounted } from "./key-counts.ts";
import type { RecordPosition } from "./layout.ts";
import { isBefore } from "./scan.ts";

/** Approximate memory use of a record in addition to its key and value, in bytes. */
const OVERHEAD_BYTES = 256;
/** Memory of a stamp apart from its texts, in bytes. A record that was read from the database has its own copy. */
const STAMP_BYTES = 88;
/** Memory of what an unchanged put keeps of the last real change, in bytes. */
const LAST_CHANGE_BYTES = 112;
/** Number of keys that a range read takes from the cache before it yields to the event loop. */
export const CACHED_KEYS_MAX = 2_048;
/** Additional memory for the records that only the history keeps, as a fraction of the cache's size. */
const HISTORY_SHARE = 1 / 4;
/**
 * Fraction of its size limit to which a full history shrinks. Evicting many records together avoids shifting the
 * remaining ones for every append.
 */
const HISTORY_KEPT_SHARE = 0.75;
/** Maximum number of versions of one key that a lookup steps back. */
const REWOUND_VERSIONS_MAX = 32;

/** One of the cache's two generations, young or old. `keys` lists the keys of `records` in order. */
class Half {
  readonly records = new Map<ByteString, VersionedRecord>();
  readonly keys = new SortedMap<true>();

  /** Removes and returns the record of `key`. */
  remove(key: ByteString): VersionedRecord | undefined {
    const record = this.records.get(key);
    if (record === undefined) return undefined;
    this.records.delete(key);
    this.keys.delete(key);
    return record;
  }

  count(start: ByteString, end: ByteString): number {
    return (end === EMPTY ? this.keys.size : this.keys.rank(end)) - this.keys.rank(start);
  }
}

/**
 * A size-limited cache of records, with two indexes. By key, it finds the newest records of recently used keys. By
 * position, it finds the history: the most recent records without gaps, each with the record that it superseded. The
 * caller must append every write, so that no cached key is outdated or deleted.
 *
 * A record counts towards the size once. It counts under its key while it is the newest, and under the history
 * afterwards. The history therefore never reaches back to records that have been evicted under their keys.
 *
 * It approximates LRU with two halves, young and old. Used records move into the young half. When that reaches
 * half the size limit, it replaces the old half and a new young one is started. Evicting single entries from
 * the front of a Map would be slow, because V8 steps over all previously deleted slots each time.
 */
export class RecordCache {
  readonly #sizeBytesMax: number;
  #young = new Half();
  #old = new Half();
  #youngSizeBytes = 0;
  /** The highest revision of any record that was added to the cache or was too large to add. */
  #newestRevision = 0;
  /** Upper bound on the revisions of the records that were evicted or were too large to cache. */
  #evictedRevision = 0;

  readonly #history: VersionedRecord[] = [];
  /** For each element of `#history`, the record that it superseded, or undefined if its key did not exist. */
  readonly #superseded: (VersionedRecord | undefined)[] = [];
  /** For each element of `#history`, its share of `#historySizeBytes`. An eviction then need not load the old records from memory. */
  readonly #historyCosts: number[] = [];
  /** The position after which `#history` holds all records. */
  #historyStart: RecordPosition;
  /** The position of the last record that was appended before the young half was started. */
  #youngStart: RecordPosition;
  #historySizeBytes = 0;

  /** Creates an empty cache for a store whose newest record is at the position `last`. */
  constructor(sizeBytesMax: number, last: RecordPosition) {
    this.#sizeBytesMax = sizeBytesMax;
    this.#historyStart = last;
    this.#youngStart = last;
  }

  /** Adds a write. `superseded` is the key's record before it, or undefined if the key did not exist. */
  append(record: VersionedRecord, superseded: VersionedRecord | undefined): void {
    this.#history.push(record);
    this.#superseded.push(superseded);
    const costBytes = this.#historyCostOf(record, superseded);
    this.#historyCosts.push(costBytes);
    this.#historySizeBytes += costBytes;
    if (record.tombstone) this.#delete(record.key);
    else this.set(record);
    const sizeBytesMax = this.#sizeBytesMax * HISTORY_SHARE;
    if (this.#historySizeBytes > sizeBytesMax)
      this.#evictHistory(this.#historyStart, sizeBytesMax * HISTORY_KEPT_SHARE);
  }

  /** Evicts the history up to `revision`. Call this before a compaction at that revision removes any records. */
  compact(revision: number): void {
    this.#evictHistory({ modRevision: revision, sub: Number.MAX_SAFE_INTEGER });
  }

  /** Returns the newest record of `key`, if it is cached, and marks it as recently used. */
  get(key: ByteString): VersionedRecord | undefined {
    const young = this.#young.records.get(key);
    if (young !== undefined) return young;
    const old = this.#old.records.get(key);
    if (old !== undefined) this.#add(old);
    return old;
  }

  /** Like `get`, but does not mark the record as recently used. */
  peek(key: ByteString): VersionedRecord | undefined {
    return this.#young.records.get(key) ?? this.#old.records.get(key);
  }

  /**
   * Returns the version that a key had at `revision`, by stepping back from its `newest` version. Returns undefined
   * if the cache cannot supply it. If the key was created after `revision`, returns its first version, so the caller
   * must check the result's revision.
   */
  rewind(newest: VersionedRecord | undefined, revision: number): VersionedRecord | undefined {
    let record = newest;
    for (let steps = 0; record !== undefined && record.modRevision > revision; steps++) {
      if (steps === REWOUND_VERSIONS_MAX || !isBefore(this.#historyStart, record)) return undefined;
      const previous = this.#superseded[firstAfter(this.#history, record) - 1];
      if (previous === undefined) break;
      record = previous;
    }
    return record;
  }

  /**
   * Returns the records that follow `position`, or undefined if the first of them is not cached. The result ends
   * at `toRevision`, after `countMax` records, or once it has reached `sizeBytesMax`.
   */
  recordsAfter(
    position: RecordPosition,
    toRevision: number,
    countMax: number,
    sizeBytesMax: number,
  ): VersionedRecord[] | undefined {
    if (isBefore(position, this.#historyStart)) return undefined;
    const from = firstAfter(this.#history, position);
    const endMax = Math.min(this.#history.length, from + countMax);
    let end = from;
    for (let sizeBytes = 0; end < endMax && sizeBytes < sizeBytesMax; end++) {
      const record = this.#history[end] as VersionedRecord;
      if (record.modRevision > toRevision) break;
      sizeBytes += costOf(record);
    }
    return this.#history.slice(from, end);
  }

  /** Returns the previous version of the key of each record in `page`, or undefined unless all of them are cached. */
  previousOf(page: readonly VersionedRecord[]): (VersionedRecord | undefined)[] | undefined {
    const [first] = page;
    if (first === undefined || !isBefore(this.#historyStart, first)) return undefined;
    const from = firstAfter(this.#history, first) - 1;
    const previous = this.#superseded.slice(from, from + page.length);
    const isComplete = page.every(({ modRevision, version }, at) => {
      const record = previous[at];
      // If one revision changes a key twice, the second change supersedes a record that is too new.
      return record === undefined ? version === 1 : record.modRevision < modRevision;
    });
    return isComplete ? previous : undefined;
  }

  /** Returns the number of cached keys in [start, end). An empty `end` means no upper bound. */
  count(start: ByteString, end: ByteString): number {
    return this.#young.count(start, end) + this.#old.count(start, end);
  }

  /** Returns the first `countMax` cached keys in [start, end), in order. An empty `end` means no upper bound. */
  keys(start: ByteString, end: ByteString, countMax: number): ByteString[] {
    const young = this.#young.keys.seek(start);
    const old = this.#old.keys.seek(start);
    const keys: ByteString[] = [];
    while (keys.length < countMax && !(young.isDone && old.isDone)) {
      const next = old.isDone || (!young.isDone && young.key < old.key) ? young : old;
      if (end !== EMPTY && next.key >= end) break;
      keys.push(next.key);
      next.advance();
    }
    return keys;
  }

  /** Returns whether `count` records with `sizeBytes` of keys and values in total probably fit without an eviction. */
  canHold(count: number, sizeBytes: number): boolean {
    return sizeBytes + count * (OVERHEAD_BYTES + STAMP_BYTES) <= this.#sizeBytesMax / 2;
  }

  /** Stores the newest record of a key under that key. */
  set(record: VersionedRecord): void {
    if (record.modRevision > this.#newestRevision) this.#newestRevision = record.modRevision;
    if (this.#isTooLarge(record)) {
      this.#delete(record.key);
      this.#evictedRevision = Math.max(this.#evictedRevision, record.modRevision);
    } else this.#add(record);
  }

  /**
   * Caches a record that was read from the database at `revision`, unless it may be outdated. The caller must ensure
   * that the key has not been deleted since, and that every later put was passed to set().
   */
  fill(record: VersionedRecord, revision: number): void {
    if (revision >= this.#evictedRevision && this.get(record.key) === undefined) this.set(record);
  }

  #delete(key: ByteString): void {
    const young = this.#young.remove(key);
    if (young === undefined) this.#old.remove(key);
    else this.#youngSizeBytes -= costOf(young);
  }

  /** A very large record is not cached, because it would evict most of the others. */
  #isTooLarge(record: VersionedRecord): boolean {
    return costOf(record) > this.#sizeBytesMax / 16;
  }

  #add(record: VersionedRecord): void {
    const { key } = record;
    const previous = this.#young.records.get(key);
    if (previous === undefined) {
      this.#old.remove(key);
      this.#young.keys.set(key, true);
    } else this.#youngSizeBytes -= costOf(previous);
    this.#young.records.set(key, record);
    this.#youngSizeBytes += costOf(record);
    if (this.#youngSizeBytes <= this.#sizeBytesMax / 2) return;
    if (this.#old.records.size > 0) this.#evictedRevision = this.#newestRevision;
    this.#old = this.#young;
    this.#young = new Half();
    this.#youngSizeBytes = 0;
    this.#evictHistory(this.#youngStart);
    const { modRevision, sub } = this.#history.at(-1) ?? this.#historyStart;
    this.#youngStart = { modRevision, sub };
  }

  /** Evicts the oldest records of the history until the rest are after `position` and fit in `sizeBytesMax`. */
  #evictHistory(position: RecordPosition, sizeBytesMax = Number.POSITIVE_INFINITY): void {
    let count = firstAfter(this.#history, position);
    for (let i = 0; i < count; i++) this.#historySizeBytes -= this.#historyCosts[i]!;
    while (this.#historySizeBytes > sizeBytesMax) this.#historySizeBytes -= this.#historyCosts[count++]!;
    if (count === 0) return;
    const { modRevision, sub } = this.#history[count - 1] as VersionedRecord;
    this.#historyStart = { modRevision, sub };
    this.#history.splice(0, count);
    this.#superseded.splice(0, count);
    this.#historyCosts.splice(0, count);
  }

  /** Returns the size of the records that an element of the history keeps and that do not count under a key. */
  #historyCostOf(record: VersionedRecord, superseded: VersionedRecord | undefined): number {
    const ownBytes = record.tombstone || this.#isTooLarge(record) ? costOf(record) : 0;
    return superseded === undefined ? ownBytes : ownBytes + costOf(superseded);
  }
}

/** The key at which a scan of the cache stopped. `isMiss` is false if only the time slice has ended. */
export interface CacheStop {
  readonly key: ByteString;
  readonly isMiss: boolean;
}

/**
 * Calls `visit` for the records of a range at `revision`, in key order, as far as the cache holds them and for at most
 * one time slice. Returns undefined if the range has ended or `visit` returned false. No key of the range may have been
 * deleted since that revision.
 *
 * The cache holds only live keys, and `counts` has the exact number of live keys in each bucket of adjacent keys.
 * If the two numbers are equal for a bucket, the cache holds all of its keys.
 *
 * @param marksUsed - Whether the records count as recently used. A long list would displace the working set.
 */
export function visitCached(
  cache: RecordCache,
  counts: KeyCounts,
  interval: KeyInterval,
  revision: number,
  marksUsed: boolean,
  visit: (record: VersionedRecord) => boolean,
): CacheStop | undefined {
  const isOpen = interval.end === OPEN_END;
  let keysLeft = CACHED_KEYS_MAX;
  for (let start: ByteString = interval.start; isOpen || start < interval.end;) {
    const bucket = counts.bucketOf(start);
    if (cache.count(bucket.start, bucket.end) !== bucket.count) return { key: start, isMiss: true };
    const isLast = bucket.end === EMPTY || (!isOpen && interval.end <= bucket.end);
    for (const key of cache.keys(start, isLast && !isOpen ? interval.end : bucket.end, keysLeft + 1)) {
      if (keysLeft-- === 0) return { key, isMiss: false };
      const record = cache.rewind(marksUsed ? cache.get(key) : cache.peek(key), revision);
      if (record === undefined) return { key, isMiss: true };
      if (record.modRevision <= revision && !visit(record)) return undefined;
    }
    if (isLast) break;
    start = bucket.end;
  }
  return undefined;
}

/**
 * Returns the number of keys in the key range `part`, counted in the cache. `part` must lie in one of the ranges
 * (buckets) that `counts` tracks. Returns undefined unless all keys of that bucket are cached.
 */
export function cachedCount(cache: RecordCache, counts: KeyCounts, part: Uncounted): number | undefined {
  const { start, end, count } = counts.bucketOf(part.start);
  return cache.count(start, end) === count ? cache.count(part.start, part.end) : undefined;
}

/** Returns the keys of a bucket in order, or undefined unless all of them are cached. */
export function cachedKeys(
  cache: RecordCache,
  counts: KeyCounts,
  bucket: Uncounted,
): ByteString[] | undefined {
  const count = cachedCount(cache, counts, bucket);
  return count === undefined ? undefined : cache.keys(bucket.start, bucket.end, count);
}

/** Returns a test of whether the cache proves that a key does not exist. The test is valid until the store or the cache changes. */
export function absenceTest(cache: RecordCache, counts: KeyCounts): (key: ByteString) => boolean {
  let last: (Uncounted & { readonly isCached: boolean }) | undefined;
  return (key) => {
    // The keys of a transaction are usually neighbours.
    if (last === undefined || key < last.start || (last.end !== EMPTY && key >= last.end)) {
      const { start, end, count } = counts.bucketOf(key);
      last = { start, end, isCached: cache.count(start, end) === count };
    }
    return last.isCached && cache.peek(key) === undefined;
  };
}

/** Returns the index of the first record after `position`. `records` must be in ascending order. */
export function firstAfter(records: readonly VersionedRecord[], position: RecordPosition): number {
  let low = 0;
  let high = records.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(position, records[middle] as VersionedRecord)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function costOf({ key, value, stamp, lastChange }: VersionedRecord): number {
  const stampBytes = stamp === undefined ? 0 : STAMP_BYTES + stamp.author.length + labelBytesOf(stamp);
  return key.length + value.length + stampBytes + (lastChange ? LAST_CHANGE_BYTES : 0) + OVERHEAD_BYTES;
}
