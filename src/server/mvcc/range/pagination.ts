/**
 * Helpers for reading the store's history page by page, as snapshots, hashes and watches do. Pages are
 * returned synchronously by the memory engine and as promises by the disk engine.
 */

import { assert } from "../../../lib/assert.ts";
import type { MaybeAsyncIterable, MaybePromise } from "../../../lib/async/maybe-promise.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import type {
  EngineLoader,
  EngineView,
  KeptCursor,
  KeyPrefetchRequest,
  RecordCursor,
  VersionedRecord,
} from "../../storage/index.ts";

export type RecordPage = readonly VersionedRecord[];

const PAGE_RECORDS = 256;
/**
 * Number of history records that are scanned per page when compacted records are being skipped. Each takes a
 * fraction of a microsecond.
 */
const SCANNED_RECORDS = 1_024;

/** Wraps `cursor` so that its first read waits for the promise `begun`. */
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
 * Prefetched data for looking up the keys of the first `count` records in a page of history. `view` is
 * undefined if no record needs a lookup.
 */
export interface PageView {
  readonly view: EngineView | undefined;
  readonly count: number;
}

/**
 * For each record in a page of history, prefetches the record's key at the revision that `lookupRevision`
 * returns, if it returns one. The prefetched values can be very large, so the result may cover only the start
 * of the page. It covers at least one record.
 */
export function viewOf(
  loader: EngineLoader,
  page: RecordPage,
  lookupRevision: (record: VersionedRecord) => number | undefined,
): MaybePromise<PageView> {
  const readSet: KeyPrefetchRequest[] = [];
  const indexes: number[] = [];
  const requested = new Map<ByteString, number>();
  for (const [index, record] of page.entries()) {
    const revision = lookupRevision(record);
    if (revision === undefined || requested.get(record.key) === revision) continue;
    requested.set(record.key, revision);
    readSet.push({ kind: "key", key: record.key, revision });
    indexes.push(index);
  }
  if (readSet.length === 0) return { view: undefined, count: page.length };
  return loader.viewKeys(readSet).then(({ view, count }) => ({ view, count: indexes[count] ?? page.length }));
}

/** Wraps a cursor so that it can be closed at any time and more than once, even while a read is in flight. */
export class PageReader {
  readonly #cursor: RecordCursor;
  #isReading = false;
  #isClosed = false;

  constructor(cursor: RecordCursor) {
    this.#cursor = cursor;
  }

  /** Returns the next page (see RecordCursor.next). */
  next(countMax: number): MaybePromise<RecordPage> {
    assert(!this.#isClosed, "the reader is closed");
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
 * Iterates over all pages, synchronously if `isInMemory` is set. `check` runs before each page is yielded and
 * may throw. The reader is closed when the iteration ends.
 */
export function pagesOf(
  reader: PageReader,
  isInMemory: boolean,
  check: () => void,
): MaybeAsyncIterable<RecordPage> {
  return isInMemory ? pagesSync(reader, check) : pagesAsync(reader, check);
}

/**
 * Yields, in pages, the records that survive a compaction, and calls `check` before each page. Millions of
 * consecutive records may be skipped, so the event loop gets a turn after each empty page.
 */
export async function* pagesKept(
  cursor: KeptCursor,
  check: () => void,
  yieldControl: () => Promise<void>,
): AsyncGenerator<RecordPage> {
  for (let isLast = false; !isLast; ) {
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
        "an in-memory storage engine must return pages of history synchronously",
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
