/**
 * Adapts the iterators of the RocksDB binding to the interface through which the disk engine scans ranges of
 * keys.
 */

import type { DiskIterator, DiskPair, DiskRange } from "../database.ts";
import { type RocksRange, type RocksSession, type RocksStream, readFailure } from "./rocks-binding.ts";

const EMPTY = Buffer.alloc(0);
/**
 * Maximum number of key-value pairs to fetch from RocksDB in one call. Each pair blocks the main thread for a
 * few microseconds.
 */
const PAGE_PAIRS_MAX = 1_024;
/**
 * Numbers of key-value pairs to fetch from RocksDB at a time when a scan has a byte limit. RocksDB's Node
 * binding can limit only the number of pairs, not their size. The first fetch is therefore small, and each
 * later one is sized from the pairs just read. The maximum bounds memory use when large values follow small
 * ones.
 */
const FIRST_PAGE_PAIRS = 16;
const LOW_MEMORY_FIRST_PAGE_PAIRS = 2;
const SIZED_PAGE_PAIRS_MAX = 128;
const PAGE_SIZE_BYTES = 1 << 20;
/**
 * Number of key-value pairs that the Node.js RocksDB library reads ahead during a scan, regardless of their
 * size.
 */
const READ_AHEAD_PAIRS = 16;

/** Iterates over a range of a RocksDB snapshot in pages, adapting the page size to the size of the values. */
export class RocksIterator implements DiskIterator {
  readonly #snapshot: RocksSession;
  readonly #path: string;
  readonly #range: DiskRange;
  readonly #isMemoryLow: boolean;
  readonly #onClosed: () => void;
  #closing: Promise<void> | undefined;
  /** Key-value pairs that have been read from RocksDB but not yet returned to the caller. */
  #ahead: DiskPair[] = [];
  #lastKey: Buffer | undefined;
  #pagePairs: number;
  #isAtEnd: boolean;
  /**
   * Number of key-value pairs that the first call of next() requested and that have not been fetched yet. Most
   * scans need no more than those, so nothing is read ahead beyond them.
   */
  #expectedPairs: number | undefined;
  /**
   * The RocksDB iterator that reads ahead during this range scan. It is used only if the scan has a byte
   * limit, and only after the first batch of results.
   */
  #stream: PairStream | undefined;
  /** Resolves when the RocksDB iterators that this scan no longer uses have finished closing. */
  #discarded: Promise<void> = Promise.resolve();

  constructor(
    snapshot: RocksSession,
    path: string,
    range: DiskRange,
    isMemoryLow: boolean,
    onClosed: () => void,
  ) {
    this.#snapshot = snapshot;
    this.#path = path;
    this.#range = range;
    this.#onClosed = onClosed;
    this.#isMemoryLow = isMemoryLow;
    const firstPagePairs = isMemoryLow ? LOW_MEMORY_FIRST_PAGE_PAIRS : FIRST_PAGE_PAIRS;
    this.#pagePairs = range.isKeysOnly === true ? PAGE_PAIRS_MAX : firstPagePairs;
    // Detect an empty range here, because RocksDB treats an empty bound as no bound.
    this.#isAtEnd = Buffer.compare(range.start, range.end) >= 0;
  }

  async next(countMax: number, sizeBytesMax = Number.POSITIVE_INFINITY): Promise<DiskPair[]> {
    this.#expectedPairs ??= countMax;
    let pairs: DiskPair[] = [];
    let sizeBytes = 0;
    while (pairs.length < countMax && sizeBytes < sizeBytesMax) {
      if (this.#ahead.length === 0) {
        if (this.#isAtEnd) break;
        const count = countMax - pairs.length;
        const isSized = sizeBytesMax !== Number.POSITIVE_INFINITY;
        this.#ahead = await (isSized ? this.#readSizedPage(count) : this.#readPage(count));
      }
      const page = this.#takeAhead(countMax - pairs.length, sizeBytesMax - sizeBytes);
      sizeBytes += sizeBytesOf(page);
      pairs = pairs.length === 0 ? page : pairs.concat(page);
    }
    return pairs;
  }

  /**
   * Removes and returns up to `countMax` key-value pairs from the read-ahead buffer. Stops once they reach
   * `sizeBytesMax`.
   */
  #takeAhead(countMax: number, sizeBytesMax: number): DiskPair[] {
    const end = Math.min(this.#ahead.length, countMax);
    let count = 0;
    for (let sizeBytes = 0; count < end && sizeBytes < sizeBytesMax; count++) {
      const { key, value } = this.#ahead[count]!;
      sizeBytes += key.length + value.length;
    }
    return this.#ahead.splice(0, count);
  }

  close(): Promise<void> {
    // Ignore errors. The snapshot was only read, and is released when the process exits at the latest.
    this.#closing ??= this.#close().then(this.#onClosed, this.#onClosed);
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#isAtEnd = true;
    this.#ahead = [];
    if (this.#stream !== undefined) this.#discard(this.#stream);
    await this.#discarded;
    await this.#snapshot.close();
  }

  /** Fetches up to `countMax` key-value pairs from RocksDB in one call, without prefetching further pairs. */
  #readPage(countMax: number): Promise<DiskPair[]> {
    return this.#trackPage(async () => {
      const ahead = this.#stream;
      this.#stream = undefined;
      if (ahead !== undefined) this.#discard(ahead);
      return this.#readOnce(Math.min(PAGE_PAIRS_MAX, countMax));
    });
  }

  /**
   * Fetches the next batch of key-value pairs for a scan that has a byte limit. Nothing is prefetched with
   * the first batch, because most scans need only one batch.
   */
  #readSizedPage(countMax: number): Promise<DiskPair[]> {
    return this.#trackPage(async () => {
      const isFirst = this.#lastKey === undefined;
      const isReadAheadTooLarge = this.#isMemoryLow && this.#pagePairs < READ_AHEAD_PAIRS;
      const page = await (isFirst || isReadAheadTooLarge
        ? this.#readOnce(Math.min(this.#pagePairs, countMax))
        : this.#readFromStream());
      if (page.length > 0) this.#resizePages(page);
      return page;
    });
  }

  async #trackPage(read: () => Promise<DiskPair[]>): Promise<DiskPair[]> {
    try {
      const page = await read();
      this.#isAtEnd ||= page.length === 0;
      this.#expectedPairs = Math.max(0, (this.#expectedPairs ?? 0) - page.length);
      this.#lastKey = page.at(-1)?.key ?? this.#lastKey;
      return page;
    } catch (error) {
      throw readFailure(this.#path, error);
    }
  }

  async #readOnce(count: number): Promise<DiskPair[]> {
    const stream = this.#open(count, count + 1);
    try {
      const page = await stream.next();
      this.#isAtEnd = page.length < count;
      return page;
    } finally {
      this.#discard(stream);
    }
  }

  #discard(stream: PairStream): void {
    stream.close();
    this.#discarded = this.#discarded.then(() => stream.closed);
  }

  /**
   * Returns the next batch of key-value pairs from the RocksDB iterator that reads ahead. Opens that iterator
   * if necessary.
   */
  async #readFromStream(): Promise<DiskPair[]> {
    this.#stream ??= this.#open(this.#expectedPairs || Number.POSITIVE_INFINITY, this.#pagePairs);
    const stream = this.#stream;
    const page = await stream.next();
    if (page.length === this.#expectedPairs) {
      this.#stream = undefined;
      this.#discard(stream);
    }
    return page;
  }

  /**
   * Chooses how many key-value pairs to fetch from RocksDB at a time, based on the size of the pairs just
   * read. An open iterator cannot change its batch size, so it is closed if the new size is very different.
   */
  #resizePages(page: readonly DiskPair[]): void {
    const fitting = Math.floor((PAGE_SIZE_BYTES * page.length) / sizeBytesOf(page));
    const pairsMax = this.#range.isKeysOnly === true ? PAGE_PAIRS_MAX : SIZED_PAGE_PAIRS_MAX;
    const pairs = Math.min(pairsMax, Math.max(1, fitting));
    const isNear = pairs > this.#pagePairs / 4 && pairs < this.#pagePairs * 4;
    if (this.#stream !== undefined && isNear) return;
    this.#pagePairs = pairs;
    if (this.#stream !== undefined) this.#discard(this.#stream);
    this.#stream = undefined;
  }

  /**
   * Opens a RocksDB iterator over the keys that this range scan has not read yet. The iterator returns at
   * most `limit` key-value pairs in total, and fetches `capacity` pairs at a time.
   */
  #open(limit: number, capacity: number): PairStream {
    const { isReverse = false, isKeysOnly = false } = this.#range;
    const options = { reverse: isReverse, values: !isKeysOnly, limit, capacity };
    return new PairStream(this.#snapshot.iterator(this.#remainingRange(), options));
  }

  #remainingRange(): RocksRange {
    const { start, end, isReverse } = this.#range;
    if (this.#lastKey === undefined) return { gte: start, lt: end };
    return isReverse === true ? { gte: start, lt: this.#lastKey } : { gt: this.#lastKey, lt: end };
  }
}

/** Reads key-value pairs from a RocksDB iterator in batches, one batch at a time. */
class PairStream {
  readonly #stream: RocksStream;
  /** Resolves when the underlying RocksDB iterator has closed. Never rejects. */
  readonly closed: Promise<void>;
  #isClosed = false;
  #failure: Error | undefined;
  #wake: () => void = () => {};

  constructor(stream: RocksStream) {
    this.#stream = stream;
    stream.on("readable", () => this.#wake());
    stream.on("error", (error) => {
      this.#failure = error;
    });
    this.closed = new Promise((resolve) => {
      stream.on("close", () => {
        this.#isClosed = true;
        this.#wake();
        resolve();
      });
    });
  }

  /**
   * Returns the next batch of key-value pairs, or an empty array if there are no more. Wait for each call to
   * finish before making the next. Rejects if RocksDB reports an error.
   */
  async next(): Promise<DiskPair[]> {
    for (;;) {
      const pairs = this.#takeBuffered();
      if (this.#failure !== undefined) throw this.#failure;
      if (pairs.length > 0 || this.#isClosed) return pairs;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #takeBuffered(): DiskPair[] {
    const pairs: DiskPair[] = [];
    for (let pair = this.#stream.read(); pair !== null; pair = this.#stream.read()) {
      pairs.push({ key: pair.key, value: pair.value ?? EMPTY });
    }
    return pairs;
  }

  close(): void {
    this.#stream.destroy();
  }
}

function sizeBytesOf(pairs: readonly DiskPair[]): number {
  return pairs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}
