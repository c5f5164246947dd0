/** The read cache of the disk (RocksDB) engine. It saves database reads for keys that are used often. */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import { SortedMap } from "../../../lib/collections/sorted-map.ts";
import type { KeyInterval, VersionedRecord } from "../engine.ts";
import type { HistoryCache } from "./history-cursor.ts";
import type { KeyCounts, Uncounted } from "./key-counts.ts";

/** Approximate memory use of a record in addition to its key and value, in bytes. */
const OVERHEAD_BYTES = 256;
/** Memory of a stamp apart from its texts, in bytes. A record that was read from the database has its own copy. */
const STAMP_BYTES = 88;
/** Number of keys that a range read takes from the cache before it yields to the event loop. */
export const CACHED_KEYS_MAX = 2_048;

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
 * A size-limited cache of the newest records of recently used keys. The caller must report every write, so
 * that no cached key is outdated or deleted.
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

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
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

  /** Stores the newest record of a key. */
  set(record: VersionedRecord): void {
    if (record.modRevision > this.#newestRevision) this.#newestRevision = record.modRevision;
    if (this.#isTooLarge(record)) {
      this.delete(record.key);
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

  delete(key: ByteString): void {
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
  }
}

/** The key at which a scan of the cache stopped. `isMiss` is false if only the time slice has ended. */
export interface CacheStop {
  readonly key: ByteString;
  readonly isMiss: boolean;
}

/**
 * Calls `visit` for the records of a range at `revision`, in key order, as far as the caches hold them and for at most
 * one time slice. Returns undefined if the range has ended or `visit` returned false. No key of the range may have been
 * deleted since that revision.
 *
 * The cache holds only live keys, and `counts` has the exact number of live keys in each bucket of adjacent keys.
 * If the two numbers are equal for a bucket, the cache holds all of its keys.
 *
 * @param marksUsed - Whether the records count as recently used. A long list would displace the working set.
 */
export function visitCached(
  {
    records,
    history,
    counts,
  }: { readonly records: RecordCache; readonly history: HistoryCache; readonly counts: KeyCounts },
  interval: KeyInterval,
  revision: number,
  marksUsed: boolean,
  visit: (record: VersionedRecord) => boolean,
): CacheStop | undefined {
  const isOpen = interval.end === OPEN_END;
  let keysLeft = CACHED_KEYS_MAX;
  for (let start: ByteString = interval.start; isOpen || start < interval.end; ) {
    const bucket = counts.bucketOf(start);
    if (records.count(bucket.start, bucket.end) !== bucket.count) return { key: start, isMiss: true };
    const isLast = bucket.end === EMPTY || (!isOpen && interval.end <= bucket.end);
    for (const key of records.keys(start, isLast && !isOpen ? interval.end : bucket.end, keysLeft + 1)) {
      if (keysLeft-- === 0) return { key, isMiss: false };
      const record = history.rewind(marksUsed ? records.get(key) : records.peek(key), revision);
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

function costOf({ key, value, stamp }: VersionedRecord): number {
  const stampBytes = stamp === undefined ? 0 : STAMP_BYTES + stamp.author.length + stamp.note.length;
  return key.length + value.length + stampBytes + OVERHEAD_BYTES;
}
