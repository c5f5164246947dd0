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
/** To look at one takes a fraction of a microsecond. */
const LOOKED_AT_RECORDS = 1_024;

/** The cursor, from which nothing is read before `begun`. */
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

/** Where the keys of the first `count` records of a page can be looked up; no view where none of them is. */
export interface PageView {
  readonly view: EngineView | undefined;
  readonly count: number;
}

/**
 * Looks up the key of each record at the revision that `lookupRevision` tells, if any: records of a few bytes may stand for
 * values of a megabyte, so it may be for some of the page only, one record at least.
 */
export function viewOf(
  loader: EngineLoader,
  page: RecordPage,
  lookupRevision: (record: VersionedRecord) => number | undefined,
): MaybePromise<PageView> {
  const wants: KeyPrefetchRequest[] = [];
  const places: number[] = [];
  const asked = new Map<ByteString, number>();
  for (const [place, record] of page.entries()) {
    const revision = lookupRevision(record);
    if (revision === undefined || asked.get(record.key) === revision) continue;
    asked.set(record.key, revision);
    wants.push({ kind: "key", key: record.key, revision });
    places.push(place);
  }
  if (wants.length === 0) return { view: undefined, count: page.length };
  return loader.viewKeys(wants).then(({ view, count }) => ({ view, count: places[count] ?? page.length }));
}

/** A cursor that may be closed at any time and more than once, also while a page is on its way. */
export class PageReader {
  readonly #cursor: RecordCursor;
  #isPageOnItsWay = false;
  #isClosed = false;

  constructor(cursor: RecordCursor) {
    this.#cursor = cursor;
  }

  /** RecordCursor.next. */
  next(countMax: number): MaybePromise<RecordPage> {
    assert(!this.#isClosed, "nothing is read after the end");
    const page = this.#cursor.next(countMax);
    if (page instanceof Promise) {
      this.#isPageOnItsWay = true;
      page.then(this.#settle, this.#settle);
    }
    return page;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isPageOnItsWay) this.#cursor.close();
  }

  readonly #settle = (): void => {
    this.#isPageOnItsWay = false;
    if (this.#isClosed) this.#cursor.close();
  };
}

/** The pages up to the end, at once where the records are. `check` may throw before each; closed whatever happens. */
export function pagesOf(
  reader: PageReader,
  isAtHand: boolean,
  check: () => void,
): MaybeAsyncIterable<RecordPage> {
  return isAtHand ? pagesNow(reader, check) : pagesLater(reader, check);
}

/**
 * The pages of what is kept, with `check` before each. A turn ends where nothing is kept of a page: there may be millions
 * of records in a row that are to go.
 */
export async function* pagesKept(
  cursor: KeptCursor,
  check: () => void,
  yieldControl: () => Promise<void>,
): AsyncGenerator<RecordPage> {
  for (let isLast = false; !isLast; ) {
    check();
    const page = cursor.next(LOOKED_AT_RECORDS);
    ({ isLast } = page);
    if (page.records.length > 0) yield page.records;
    else if (!isLast) await yieldControl();
  }
}

function* pagesNow(reader: PageReader, check: () => void): Generator<RecordPage> {
  try {
    for (;;) {
      const page = reader.next(PAGE_RECORDS);
      assert(!(page instanceof Promise), "an engine without a loader has all records at hand");
      check();
      if (page.length === 0) return;
      yield page;
    }
  } finally {
    reader.close();
  }
}

async function* pagesLater(reader: PageReader, check: () => void): AsyncGenerator<RecordPage> {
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
