/**
 * Helpers for reading the store's history page by page, as snapshots, hashes and watches do. Pages are
 * returned synchronously by the memory engine and as promises by the disk engine.
 */

import { assert } from "../../../lib/assert.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import type {
  EngineLoader,
  EngineView,
  KeptCursor,
  KeyPrefetchRequest,
  RecordCursor,
  VersionedRecord,
} from "../../storage/index.ts";
import type { MaybeAsyncIterable, MaybePromise } from "../../util/maybe-promise.ts";

export type RecordPage = readonly VersionedRecord[];

const PAGE_RECORDS = 256;
/**
 * Number of key versions that a snapshot scans in one step while it skips the versions that a running compaction will
 * remove.
 */
const SCANNED_RECORDS = 1_024;

/** Wraps a cursor over the key history so that its first read waits until the given promise has resolved. */
export function cursorFrom(begun: Promise<void>, cursor: RecordCursor): RecordCursor {
  let hasBegun = false;
  return {
    next: (countMax) => {
      if (hasBegun) return cursor.next(countMax);
      hasBegun = true;
      return begun.then(() => cursor.next(countMax));
    },
    close: () => cursor.close(),
  };
}

/**
 * Holds other versions of the keys that appear in a batch of key changes, such as their previous values. They are
 * loaded from disk in advance so that they can be read synchronously.
 */
export interface PageView {
  /** The key versions that were loaded from disk, or undefined if none had to be loaded. */
  readonly view: EngineView | undefined;
  /** Number of key changes, from the start of the batch, for which the needed versions are available. */
  readonly count: number;
}

/**
 * Loads from disk another version of each key in a batch of key changes, such as the key's previous value. To limit
 * memory use, it may cover only the first part of the batch, but always at least one change.
 *
 * @param lookupRevision - Returns the revision at which to read a change's key, or undefined to skip that change.
 * @param isKeysOnly - True if the versions may lack their values.
 */
export function viewOf(
  loader: EngineLoader,
  page: RecordPage,
  lookupRevision: (record: VersionedRecord) => number | undefined,
  isKeysOnly = false,
): MaybePromise<PageView> {
  const readSet: KeyPrefetchRequest[] = [];
  const indexes: number[] = [];
  const requested = new Map<ByteString, number>();
  for (let index = 0; index < page.length; index++) {
    const record = page[index] as VersionedRecord;
    const revision = lookupRevision(record);
    if (revision === undefined || requested.get(record.key) === revision) continue;
    requested.set(record.key, revision);
    const nextSub = record.modRevision === revision + 1 ? record.sub : undefined;
    readSet.push({ kind: "key", key: record.key, revision, nextSub, isKeysOnly });
    indexes.push(index);
  }
  if (readSet.length === 0) return { view: undefined, count: page.length };
  return loader.viewKeys(readSet).then(({ view, count }) => ({ view, count: indexes[count] ?? page.length }));
}

/**
 * Reads the key history in batches from a storage engine's cursor. The reader can be closed at any time and
 * more than once, even while a read is in flight.
 */
export class PageReader {
  readonly #cursor: RecordCursor;
  #isReading = false;
  #isClosed = false;

  constructor(cursor: RecordCursor) {
    this.#cursor = cursor;
  }

  /** Returns the next batch of up to about `countMax` history records, or an empty batch at the end. */
  next(countMax: number): MaybePromise<RecordPage> {
    assert(!this.#isClosed, "cannot read more of the key history: the history reader is already closed");
    const page = this.#cursor.next(countMax);
    if (page instanceof Promise) {
      this.#isReading = true;
      page.then(this.#settle, this.#settle);
    }
    return page;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isReading) this.#cursor.close();
  }

  readonly #settle = (): void => {
    this.#isReading = false;
    if (this.#isClosed) this.#cursor.close();
  };
}

/**
 * Iterates over the store's key history in batches, and closes the history reader at the end. The iteration
 * is synchronous if the data is in memory. The callback `check` runs before each batch and may throw to
 * abort.
 */
export function pagesOf(
  reader: PageReader,
  isInMemory: boolean,
  check: () => void,
): MaybeAsyncIterable<RecordPage> {
  return isInMemory ? pagesSync(reader, check) : pagesAsync(reader, check);
}

/**
 * Yields batches of the history records that a compaction keeps. The callback `check` runs before each batch
 * and may throw to abort. Millions of consecutive records may have to be skipped, so the scan yields to the
 * event loop whenever a step finds nothing to keep.
 */
export async function* pagesKept(
  cursor: KeptCursor,
  check: () => void,
  yieldControl: () => Promise<void>,
): AsyncGenerator<RecordPage> {
  for (let isLast = false; !isLast;) {
    check();
    const page = cursor.next(SCANNED_RECORDS);
    ({ isLast } = page);
    if (page.records.length > 0) yield page.records;
    else if (!isLast) await yieldControl();
  }
}

function* pagesSync(reader: PageReader, check: () => void): Generator<RecordPage> {
  try {
    for (;;) {
      const page = reader.next(PAGE_RECORDS);
      assert(
        !(page instanceof Promise),
        "the in-memory storage engine returned a promise for a read of the key history, but must return the result synchronously",
      );
      check();
      if (page.length === 0) return;
      yield page;
    }
  } finally {
    reader.close();
  }
}

async function* pagesAsync(reader: PageReader, check: () => void): AsyncGenerator<RecordPage> {
  try {
    for (;;) {
      const page = await reader.next(PAGE_RECORDS);
      check();
      if (page.length === 0) return;
      yield page;
    }
  } finally {
    reader.close();
  }
}
