/**
 * Sequential access to the history of changes in the disk (RocksDB) engine, for readers such as watches that
 * start at an old revision.
 */

import { RequestError } from "../../../lib/errors.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import type { RecordCursor, VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskIterator, DiskPair } from "./database.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, decodeRecord, type RecordPosition } from "./layout.ts";
import { decodeBlock, isBlock } from "./packed/deletion-block.ts";
import { firstAfter, type RecordCache } from "./record-cache.ts";
import { isBefore } from "./scan.ts";

const PAGE_BYTES = 1_048_576;

/**
 * The parts of the RocksDB storage engine that a cursor needs in order to read past changes to keys. Writes
 * continue while the cursor is open.
 */
export interface History {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  readonly cache: RecordCache;
  /**
   * Returns the batches of recent changes that are still in memory and not yet written to RocksDB, oldest
   * first.
   */
  layers(): readonly DiskLayer[];
  /** Returns the revision and sub-revision of the newest key change that has been written to RocksDB. */
  written(): RecordPosition;
  /** Returns the number of records that compactions have removed so far. */
  removedRecords(): number;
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
 * only in memory. RocksDB is skipped if the record cache holds the records.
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
    | {
        readonly iterator: DiskIterator;
        readonly upTo: RecordPosition;
        readonly ahead: DiskPair[];
        readonly removedRecords: number;
      }
    | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(history: History, fromRevision: number, toRevision: number, fromSub = 0) {
    this.#history = history;
    this.#toRevision = toRevision;
    this.#after = { modRevision: fromRevision, sub: fromSub - 1 };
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
      // An old iterator returns removed records. Each lookup of such a key steps over all of RocksDB's deletion markers.
      const removedRecords = this.#history.removedRecords();
      if (!this.#isInDatabase || (this.#open !== undefined && this.#open.removedRecords !== removedRecords)) {
        await this.#closeIterator();
        continue;
      }
      this.#open ??= { iterator: this.#iterate(), upTo: this.#history.written(), ahead: [], removedRecords };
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
