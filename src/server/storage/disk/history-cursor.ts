/**
 * Sequential access to the history of changes in the disk (RocksDB) engine, for readers such as watches that
 * start at an old revision.
 */

import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { RecordCursor, VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskIterator } from "./database.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, decodeRecord, type RecordPosition } from "./layout.ts";
import { isBefore } from "./scan.ts";

const PAGE_BYTES = 1_048_576;

/**
 * The parts of the RocksDB storage engine that a cursor needs in order to read past changes to keys. Writes
 * continue while the cursor is open.
 */
export interface History {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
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
 * only in memory.
 */
export class HistoryCursor implements RecordCursor {
  readonly #history: History;
  readonly #toRevision: number;
  /** The revision and sub-revision up to which this cursor has read the key history. */
  #after: RecordPosition;
  /**
   * The open RocksDB iterator. `upTo` identifies the newest key change that was in the database when the
   * iterator was created.
   */
  #open: { readonly iterator: DiskIterator; readonly upTo: RecordPosition } | undefined;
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
    if (this.#open === undefined && !isBefore(this.#after, this.#history.written()))
      return this.#fromLayers(countMax);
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
    const { layout } = this.#history;
    // Check again after every await, because records may have moved from a layer to the database meanwhile.
    while (this.#history.end() === undefined && (this.#isInDatabase || this.#open !== undefined)) {
      if (!this.#isInDatabase) {
        await this.#closeIterator();
        continue;
      }
      this.#open ??= { iterator: this.#iterate(), upTo: this.#history.written() };
      const { iterator, upTo } = this.#open;
      const page = await iterator.next(countMax, PAGE_BYTES);
      const found = page.map(({ key, value }) => decodeRecord(layout.positionOfRecord(key), value));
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
