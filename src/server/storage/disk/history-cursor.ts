import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { RecordCursor, VersionedRecord } from "../engine.ts";
import type { DiskDatabase, DiskIterator } from "./database.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, decodeRecord, type RecordPosition } from "./layout.ts";
import { isBefore } from "./scan.ts";

const PAGE_BYTES = 1_048_576;

/** The content that a cursor reads, which goes on meanwhile. */
export interface History {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  /** The oldest first. */
  layers(): readonly DiskLayer[];
  /** The last record in the database. */
  written(): RecordPosition;
  /** Content that was replaced ends; content that was closed was not read to its end. Undefined: it is in use. */
  end(): "replaced" | "closed" | undefined;
  /** Nothing that `work` can see is removed before it is done. */
  whileReading<T>(work: () => Promise<T>): Promise<T>;
}

/** Records in the order in which they were appended, from the database and then from the layers. */
export class HistoryCursor implements RecordCursor {
  readonly #history: History;
  readonly #toRevision: number;
  /** The place of the last record given; reading goes on behind it. */
  #after: RecordPosition;
  /** `upTo`: where the database was when the iterator was opened. */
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
    // Whoever reads here expects promises: what is thrown at once nobody would catch.
    if (end !== undefined) return end === "closed" ? Promise.reject(new RequestError("stopped")) : [];
    if (this.#open === undefined && !isBefore(this.#after, this.#history.written()))
      return this.#fromLayers(countMax);
    const reading = this.#history.whileReading(() => this.#fromDatabase(countMax));
    this.#reading = reading.catch(() => undefined);
    return reading;
  }

  close(): void {
    // A page that is still being read has the iterator until it is there.
    void this.#reading.then(() => this.#closeIterator()).catch(() => undefined);
  }

  #fromLayers(countMax: number): VersionedRecord[] {
    const found: VersionedRecord[] = [];
    for (const { records } of this.#history.layers()) {
      for (let i = firstBehind(records, this.#after); i < records.length && found.length < countMax; i++) {
        const record = records[i] as VersionedRecord;
        if (record.modRevision <= this.#toRevision) found.push(record);
      }
    }
    this.#goBehind(found.at(-1));
    return found;
  }

  async #fromDatabase(countMax: number): Promise<readonly VersionedRecord[]> {
    const { layout } = this.#history;
    // What is in a layer when something is awaited may be in the database alone afterwards.
    while (this.#history.end() === undefined && (this.#isInDatabase || this.#open !== undefined)) {
      if (!this.#isInDatabase) {
        await this.#closeIterator();
        continue;
      }
      this.#open ??= { iterator: this.#iterate(), upTo: this.#history.written() };
      const { iterator, upTo } = this.#open;
      const page = await iterator.next(countMax, PAGE_BYTES);
      const found = page.map(({ key, value }) => decodeRecord(layout.placeOfRecord(key), value));
      if (found.length > 0) {
        this.#goBehind(found.at(-1));
        return found;
      }
      // Between here and where the database was when the iterator was opened, there is nothing.
      if (isBefore(this.#after, upTo)) this.#after = upTo;
      await this.#closeIterator();
    }
    if (this.#history.end() === undefined) return this.#fromLayers(countMax);
    await this.#closeIterator();
    return this.#noMore();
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

  #goBehind(last: VersionedRecord | undefined): void {
    if (last !== undefined) this.#after = { modRevision: last.modRevision, sub: last.sub };
  }

  async #closeIterator(): Promise<void> {
    const closing = this.#open?.iterator;
    this.#open = undefined;
    await closing?.close();
  }

  #noMore(): readonly VersionedRecord[] {
    if (this.#history.end() === "closed") throw new RequestError("stopped");
    return [];
  }
}

/** The index of the first record behind `place`, in ascending records. */
function firstBehind(records: readonly VersionedRecord[], place: RecordPosition): number {
  let low = 0;
  let high = records.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(place, records[middle] as VersionedRecord)) high = middle;
    else low = middle + 1;
  }
  return low;
}
