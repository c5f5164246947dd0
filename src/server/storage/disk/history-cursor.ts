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
 * The interface through which a cursor over the history reads the disk engine's records. The records keep
 * changing while the cursor is open.
 */
export interface History {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  /** Returns the layers (in-memory batches of records) that are not yet in the database, oldest first. */
  layers(): readonly DiskLayer[];
  /** Returns the position of the last record in the database. */
  written(): RecordPosition;
  /**
   * Returns why the record store is no longer in use: "replaced" by a snapshot, or "closed". Returns
   * undefined while it is in use. A cursor ends normally in the first case and fails in the second.
   */
  end(): "replaced" | "closed" | undefined;
  /**
   * Runs the read `work`, and keeps the record store from being closed or deleted until the read has
   * finished.
   */
  whileReading<T>(work: () => Promise<T>): Promise<T>;
}

/**
 * Reads the disk engine's records in revision order, first from the database and then from the in-memory
 * layers.
 */
export class HistoryCursor implements RecordCursor {
  readonly #history: History;
  readonly #toRevision: number;
  /** Position of the last record returned. Reading continues after it. */
  #after: RecordPosition;
  /**
   * The open database iterator. `upTo` is the position of the last record in the database when the iterator
   * was created.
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
