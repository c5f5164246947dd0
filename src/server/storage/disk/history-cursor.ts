/**
 * Sequential access to the history of changes in the disk (RocksDB) engine, for readers such as watches that
 * start at an old revision.
 */

import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { RecordCursor, VersionedRecord } from "../engine.ts";
import { costOf } from "../record-cost.ts";
import type { DiskDatabase, DiskIterator, DiskPair } from "./database.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, decodeRecord, type RecordPosition } from "./layout.ts";
import { decodeBlock, isBlock } from "./packed/deletion-block.ts";
import { isBefore } from "./scan.ts";

const PAGE_BYTES = 1_048_576;
/**
 * Fraction of its size limit to which a full history cache shrinks. Evicting many records together avoids
 * shifting the remaining ones for every append.
 */
const HISTORY_KEPT_SHARE = 0.75;
/** Maximum number of versions of one key that a lookup in the history cache steps back. */
const REWOUND_VERSIONS_MAX = 32;

/**
 * The parts of the RocksDB storage engine that a cursor needs in order to read past changes to keys. Writes
 * continue while the cursor is open.
 */
export interface History {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  readonly cache: HistoryCache;
  /**
   * Returns the batches of recent changes that are still in memory and not yet written to RocksDB, oldest
   * first.
   */
  layers(): readonly DiskLayer[];
  /** Returns the revision and sub-revision of the newest key change that has been written to RocksDB. */
  written(): RecordPosition;
  /**
   * Returns why the RocksDB database is no longer in use, or undefined if it still is.
   * - "replaced": A snapshot has replaced the database. Unfinished reads of the key history return no more
   *   data.
   * - "closed": The database was closed. Unfinished reads of the key history fail.
   */
  end(): "replaced" | "closed" | undefined;
  /**
   * Runs an asynchronous read, and keeps the RocksDB database from being closed or deleted until the read has
   * finished.
   */
  whileReading<T>(work: () => Promise<T>): Promise<T>;
}

/**
 * Reads the key history in revision order: first from RocksDB, then from the recent changes that are still
 * only in memory. RocksDB is skipped if the history cache holds the records.
 */
export class HistoryCursor implements RecordCursor {
  readonly #history: History;
  readonly #toRevision: number;
  /** The revision and sub-revision up to which this cursor has read the key history. */
  #after: RecordPosition;
  /**
   * The open RocksDB iterator. `upTo` identifies the newest key change that was in the database when the
   * iterator was created. `ahead` holds the pairs that it has returned and that the cursor has not passed yet.
   */
  #open:
    | { readonly iterator: DiskIterator; readonly upTo: RecordPosition; readonly ahead: DiskPair[] }
    | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(history: History, fromRevision: number, toRevision: number) {
    this.#history = history;
    this.#toRevision = toRevision;
    this.#after = { modRevision: fromRevision, sub: -1 };
  }

  next(countMax: number): MaybePromise<readonly VersionedRecord[]> {
    if (this.#after.modRevision > this.#toRevision) return [];
    const end = this.#history.end();
    // Reject instead of throwing, because callers handle errors only on the promise.
    if (end !== undefined) return end === "closed" ? Promise.reject(new RequestError("stopped")) : [];
    if (this.#open === undefined) {
      if (!isBefore(this.#after, this.#history.written())) return this.#fromLayers(countMax);
      const cached = this.#history.cache.recordsAfter(this.#after, this.#toRevision, countMax, PAGE_BYTES);
      this.#advanceTo(cached?.at(-1));
      if (cached !== undefined) return cached;
    }
    const reading = this.#history.whileReading(() => this.#fromDatabase(countMax));
    this.#reading = reading.catch(() => undefined);
    return reading;
  }

  close(): void {
    // Wait for a read in flight, which still uses the iterator.
    void this.#reading.then(() => this.#closeIterator()).catch(() => undefined);
  }

  #fromLayers(countMax: number): VersionedRecord[] {
    const found: VersionedRecord[] = [];
    for (const { records } of this.#history.layers()) {
      for (let i = firstAfter(records, this.#after); i < records.length && found.length < countMax; i++) {
        const record = records[i] as VersionedRecord;
        if (record.modRevision <= this.#toRevision) found.push(record);
      }
    }
    this.#advanceTo(found.at(-1));
    return found;
  }

  async #fromDatabase(countMax: number): Promise<readonly VersionedRecord[]> {
    // Check again after every await, because records may have moved from a layer to the database meanwhile.
    while (this.#history.end() === undefined && (this.#isInDatabase || this.#open !== undefined)) {
      if (!this.#isInDatabase) {
        await this.#closeIterator();
        continue;
      }
      this.#open ??= { iterator: this.#iterate(), upTo: this.#history.written(), ahead: [] };
      const { iterator, upTo, ahead } = this.#open;
      if (ahead.length === 0) for (const pair of await iterator.next(countMax, PAGE_BYTES)) ahead.push(pair);
      const found = this.#decode(ahead, countMax);
      if (found.length > 0) {
        this.#advanceTo(found.at(-1));
        return found;
      }
      // The iterator is exhausted, so there are no more records up to `upTo`.
      if (isBefore(this.#after, upTo)) this.#after = upTo;
      await this.#closeIterator();
    }
    if (this.#history.end() === undefined) return this.#fromLayers(countMax);
    await this.#closeIterator();
    return this.#endOfHistory();
  }

  /** Decodes up to `countMax` records that follow the cursor, and removes the pairs that hold no further ones. */
  #decode(pairs: DiskPair[], countMax: number): VersionedRecord[] {
    const found: VersionedRecord[] = [];
    let passed = 0;
    for (; passed < pairs.length && found.length < countMax; passed++) {
      const { key, value } = pairs[passed] as DiskPair;
      const position = this.#history.layout.positionOfRecord(key);
      if (!isBlock(value)) found.push(decodeRecord(position, value));
      else
        for (const { record } of decodeBlock(position, value))
          if (isBefore(this.#after, record)) found.push(record);
    }
    pairs.splice(0, found.length > countMax ? passed - 1 : passed);
    return found.length > countMax ? found.slice(0, countMax) : found;
  }

  get #isInDatabase(): boolean {
    return this.#after.modRevision <= this.#toRevision && isBefore(this.#after, this.#history.written());
  }

  #iterate(): DiskIterator {
    const { database, layout } = this.#history;
    const { modRevision, sub } = this.#after;
    const start = layout.record({ modRevision, sub: sub + 1 });
    const end = layout.record({ modRevision: this.#toRevision + 1, sub: 0 });
    return database.iterate({ start, end });
  }

  #advanceTo(last: VersionedRecord | undefined): void {
    if (last !== undefined) this.#after = { modRevision: last.modRevision, sub: last.sub };
  }

  async #closeIterator(): Promise<void> {
    const closing = this.#open?.iterator;
    this.#open = undefined;
    await closing?.close();
  }

  #endOfHistory(): readonly VersionedRecord[] {
    if (this.#history.end() === "closed") throw new RequestError("stopped");
    return [];
  }
}

/**
 * A size-limited cache of the most recent records in revision order, without gaps, each with the record that it
 * superseded. Watchers that lag only a little catch up from it without reading the database.
 */
export class HistoryCache {
  readonly #sizeBytesMax: number;
  readonly #records: VersionedRecord[] = [];
  /** For each element of `#records`, the record that it superseded, or undefined if its key did not exist. */
  readonly #superseded: (VersionedRecord | undefined)[] = [];
  /** The position in the key history after which all records are cached. */
  #start: RecordPosition;
  #sizeBytes = 0;

  /** Creates an empty cache for a store whose newest record is at the position `last`. */
  constructor(sizeBytesMax: number, last: RecordPosition) {
    this.#sizeBytesMax = sizeBytesMax;
    this.#start = last;
  }

  append(record: VersionedRecord, superseded: VersionedRecord | undefined): void {
    this.#records.push(record);
    this.#superseded.push(superseded);
    this.#sizeBytes += this.#costAt(this.#records.length - 1);
    if (this.#sizeBytes > this.#sizeBytesMax) this.#evict(0, this.#sizeBytesMax * HISTORY_KEPT_SHARE);
  }

  /** Evicts the records at or below `revision`. Call this before a compaction at that revision removes any. */
  compact(revision: number): void {
    this.#evict(revision, this.#sizeBytesMax);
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
    if (isBefore(position, this.#start)) return undefined;
    const from = firstAfter(this.#records, position);
    const endMax = Math.min(this.#records.length, from + countMax);
    let end = from;
    for (let sizeBytes = 0; end < endMax && sizeBytes < sizeBytesMax; end++) {
      const record = this.#records[end] as VersionedRecord;
      if (record.modRevision > toRevision) break;
      sizeBytes += costOf(record);
    }
    return this.#records.slice(from, end);
  }

  /** Returns the previous version of the key of each record in `page`, or undefined unless all of them are cached. */
  previousOf(page: readonly VersionedRecord[]): (VersionedRecord | undefined)[] | undefined {
    const [first] = page;
    if (first === undefined || !isBefore(this.#start, first)) return undefined;
    const from = firstAfter(this.#records, first) - 1;
    const previous = this.#superseded.slice(from, from + page.length);
    const isComplete = page.every(({ modRevision, version }, at) => {
      const record = previous[at];
      // If one revision changes a key twice, the second change supersedes a record that is too new.
      return record === undefined ? version === 1 : record.modRevision < modRevision;
    });
    return isComplete ? previous : undefined;
  }

  /**
   * Returns the version that a key had at `revision`, by stepping back from its `newest` version. Returns undefined
   * if the cache cannot supply it. If the key was created after `revision`, returns its first version, so the caller
   * must check the result's revision.
   */
  rewind(newest: VersionedRecord | undefined, revision: number): VersionedRecord | undefined {
    let record = newest;
    for (let steps = 0; record !== undefined && record.modRevision > revision; steps++) {
      if (steps === REWOUND_VERSIONS_MAX || !isBefore(this.#start, record)) return undefined;
      const previous = this.#superseded[firstAfter(this.#records, record) - 1];
      if (previous === undefined) break;
      record = previous;
    }
    return record;
  }

  /** Evicts the oldest records until the rest are above `revision` and fit in `sizeBytesMax`. */
  #evict(revision: number, sizeBytesMax: number): void {
    let count = 0;
    for (const { modRevision, sub } of this.#records) {
      if (modRevision > revision && this.#sizeBytes <= sizeBytesMax) break;
      this.#sizeBytes -= this.#costAt(count++);
      this.#start = { modRevision, sub };
    }
    this.#records.splice(0, count);
    this.#superseded.splice(0, count);
  }

  #costAt(index: number): number {
    const superseded = this.#superseded[index];
    return costOf(this.#records[index] as VersionedRecord) + (superseded ? costOf(superseded) : 0);
  }
}

/** Returns the index of the first record after `position`. `records` must be in ascending order. */
function firstAfter(records: readonly VersionedRecord[], position: RecordPosition): number {
  let low = 0;
  let high = records.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(position, records[middle] as VersionedRecord)) high = middle;
    else low = middle + 1;
  }
  return low;
}
