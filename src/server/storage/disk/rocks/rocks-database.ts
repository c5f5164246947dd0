/** Implements DiskDatabase with RocksDB, through the optional `rocksdb-native` binding. */

import { dirname, join } from "node:path";
import { assert } from "../../../../lib/assert.ts";
import { StorageFailure, UsageError } from "../../../../lib/errors.ts";
import { DirectoryLocked, type Fs, type FsLock, NodeFs } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";
import { recoveryHint } from "../../recovery-hint.ts";
import type {
  DiskDatabase,
  DiskDatabaseOptions,
  DiskIterator,
  DiskOperation,
  DiskPair,
  DiskRange,
} from "../database.ts";
import { lowerCompactionPriority } from "./rocks-threads.ts";

/**
 * The RocksDB binding, an optional dependency pinned to this version
 * (docs/internals/adr/0001-rocksdb-binding.md).
 */
export const rocksPackage = { name: "rocksdb-native", version: "3.18.1" } as const;

/** The part of rocksdb-native's API that is used here. The package has no type declarations. */
export interface RocksSession {
  read(options: { capacity: number; autoDestroy: boolean }): RocksReadBatch;
  write(options: { capacity: number }): RocksWriteBatch;
  iterator(range: RocksRange, options: RocksIteratorOptions): RocksStream;
  /** Takes a snapshot synchronously. */
  snapshot(): RocksSession;
  close(): Promise<void>;
}

export interface Rocks extends RocksSession {
  ready(): Promise<void>;
  flush(): Promise<void>;
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  getProperty(name: string): Promise<string>;
}

export interface RocksReadBatch {
  get(key: Uint8Array): Promise<Buffer | null>;
  flush(): Promise<void>;
}

export interface RocksWriteBatch {
  tryPut(key: Uint8Array, value: Uint8Array): void;
  tryDelete(key: Uint8Array): void;
  tryDeleteRange(start: Uint8Array, end: Uint8Array): void;
  flush(): Promise<void>;
  destroy(): void;
}

export interface RocksRange {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt: Uint8Array;
}

export interface RocksIteratorOptions {
  readonly reverse: boolean;
  readonly values: boolean;
  readonly limit: number;
  /** Number of pairs that one native read fetches. */
  readonly capacity: number;
}

/** A readable stream of key-value pairs. It fetches more once the buffered pairs have been read. */
export interface RocksStream {
  /** Returns the next buffered pair, or null if the buffer is empty. */
  read(): { key: Buffer; value: Buffer | null } | null;
  destroy(): void;
  on(event: "readable", listener: () => void): void;
  on(event: "error", listener: (error: Error) => void): void;
  on(event: "close", listener: () => void): void;
}

export type RocksConstructor = new (path: string, options: Record<string, unknown>) => Rocks;

const lockName = "metastore.lock";
const EMPTY = Buffer.alloc(0);
/** Number of background threads. Flushes and compactions of one column family use two at a time. */
const BACKGROUND_JOBS_MAX = 2;
/**
 * Maximum number of files that RocksDB keeps open, which leaves descriptors for sockets. At 64 MiB each, they
 * hold 16 GiB.
 */
const OPEN_FILES_MAX = 256;
/** Maximum number of pairs per native read. Each pair occupies the main thread for a few microseconds. */
const PAGE_PAIRS_MAX = 1_024;
/**
 * Page sizes, in pairs, for reads with a byte limit. The binding can only limit the number of pairs, so the
 * first page is small and later pages are sized from the previous one. The cap bounds memory use when large
 * values follow small ones.
 */
const FIRST_PAGE_PAIRS = 16;
const LOW_MEMORY_FIRST_PAGE_PAIRS = 2;
const SIZED_PAGE_PAIRS_MAX = 128;
const PAGE_SIZE_BYTES = 1 << 20;
/** Number of pairs that the binding's stream reads ahead, whatever their size. */
const READ_AHEAD_PAIRS = 16;

/**
 * Opens the RocksDB database in the directory `path`, creating it if necessary.
 *
 * RocksDB's own write-ahead log is never replayed, because it can have holes after a power loss and
 * corruption in it goes unreported. Instead, a synced write flushes the memtable to a table file. Unsynced
 * writes are lost in a crash, which guarantee D4 of DiskDatabase allows.
 */
export async function openRocksDatabase(
  options: DiskDatabaseOptions,
  load: () => Promise<RocksConstructor> = loadRocks,
  fs: Fs = new NodeFs(),
): Promise<DiskDatabase> {
  const { path } = options;
  const RocksDB = await loadOrThrow(load);
  const lock = await lockDirectory(fs, path);
  try {
    await removeLogs(fs, path);
    const hasBlockCache = options.cacheSizeBytes > 0 && options.isMemoryLow !== true;
    const rocks = new RocksDB(path, {
      writeBufferSize: options.writeBufferSizeBytes,
      maxBackgroundJobs: BACKGROUND_JOBS_MAX,
      maxOpenFiles: OPEN_FILES_MAX,
      // The block cache has RocksDB's default size of 32 MiB. The binding can disable it but not resize it.
      blockCache: hasBlockCache,
      tableCacheIndexAndFilterBlocks: hasBlockCache,
    });
    await rocks.ready();
    await lowerCompactionPriority(fs);
    const database = new RocksDatabase(rocks, fs, options, lock);
    await database.measure();
    return database;
  } catch (error) {
    await lock.release();
    throw new StorageFailure(
      `cannot open the database in ${path}: ${reasonOf(error)}`,
      `Check the permissions, the free space and the disk. If they are fine, the database may be corrupt. ${recoveryHint}`,
      { cause: error },
    );
  }
}

/** Throws UsageError if the RocksDB binding cannot be loaded. */
export async function assertRocksModule(): Promise<void> {
  await loadOrThrow(loadRocks);
}

async function loadRocks(): Promise<RocksConstructor> {
  // The cast hides the module name from TypeScript, which would otherwise look for type declarations.
  const module: { readonly default: RocksConstructor } = await import(rocksPackage.name as string);
  return module.default;
}

async function loadOrThrow(load: () => Promise<RocksConstructor>): Promise<RocksConstructor> {
  try {
    return await load();
  } catch (error) {
    throw new UsageError(
      `--storage rocksdb needs the module ${rocksPackage.name}, which cannot be loaded: ${reasonOf(error)}`,
      `Install it alongside MetaStore: npm install ${rocksPackage.name}@${rocksPackage.version}. --storage memory needs no module.`,
    );
  }
}

async function lockDirectory(fs: Fs, path: string): Promise<FsLock> {
  try {
    await fs.createDirectory(path);
    // RocksDB does not sync the parent directory. Do so even if the directory exists, since a killed process
    // may have created it.
    await fs.syncDirectory(dirname(path));
    return await fs.lock(join(path, lockName));
  } catch (error) {
    if (error instanceof DirectoryLocked) {
      throw new UsageError(
        `the database in ${path} is in use by process ${error.pid}`,
        "Only one server can use a database at a time. Stop that process (it may be in another container), or start with a different --data-dir.",
      );
    }
    throw new StorageFailure(
      `cannot use the database directory ${path}: ${reasonOf(error)}`,
      "Check that the path is a directory that this user can read and write, and that the disk is healthy and has free space.",
      { cause: error },
    );
  }
}

/**
 * Removes RocksDB's write-ahead logs, its old message logs, and its LOCK file. In a copy made with hard links, the original's
 * process may hold the lock on that file. Our own lock already protects the directory.
 */
async function removeLogs(fs: Fs, path: string): Promise<void> {
  for (const name of await fs.readDirectory(path)) {
    if (/^\d+\.log$|^LOG\.old\.\d+$|^LOCK$/.test(name)) await fs.unlink(join(path, name));
  }
}

class RocksDatabase implements DiskDatabase {
  readonly #rocks: Rocks;
  readonly #fs: Fs;
  /** Disk space that a rewrite must leave free for the writes that continue during it. */
  readonly #reserveBytes: number;
  readonly #isMemoryLow: boolean;
  readonly #path: string;
  readonly #lock: FsLock;
  #isClosed = false;
  readonly #iterators = new Set<RocksIterator>();
  /** The error of the first failed write. All later writes are rejected with it. */
  #failure: StorageFailure | undefined;
  /**
   * Resolves when all queued writes are done. Writes are serialized here, because the binding's threads may
   * reorder them.
   */
  #written: Promise<void> = Promise.resolve();
  /** Resolves when the running memtable flush has finished. */
  #flushed: Promise<void> = Promise.resolve();
  /** The flush that starts when the running one has finished. */
  #nextFlush: Promise<void> | undefined;
  /** Whether something was written since the last flush began. */
  #isUnflushed = false;
  #filesSizeBytes = 0;
  #sizeBytesSinceMeasured = 0;
  #measuring: Promise<void> | undefined;

  constructor(rocks: Rocks, fs: Fs, options: DiskDatabaseOptions, lock: FsLock) {
    const { path, writeBufferSizeBytes, isMemoryLow = false } = options;
    this.#isMemoryLow = isMemoryLow;
    // RocksDB preallocates its own log at the size of a write buffer, and a flush writes as much.
    this.#reserveBytes = limits.snapshotSpareBytes + 2 * writeBufferSizeBytes;
    this.#fs = fs;
    this.#rocks = rocks;
    this.#path = path;
    this.#lock = lock;
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    this.#checkOpen();
    if (keys.length === 0) return [];
    const batch = this.#rocks.read({ capacity: keys.length, autoDestroy: true });
    const gets = keys.map((key) => batch.get(key));
    try {
      const [values] = await Promise.all([Promise.all(gets), batch.flush()]);
      return values.map((value) => value ?? undefined);
    } catch (error) {
      throw readFailure(this.#path, error);
    }
  }

  iterate(range: DiskRange): DiskIterator {
    this.#checkOpen();
    const iterator = new RocksIterator(this.#rocks.snapshot(), this.#path, range, this.#isMemoryLow, () =>
      this.#iterators.delete(iterator),
    );
    this.#iterators.add(iterator);
    return iterator;
  }

  /**
   * The caller must not modify the buffers until the promise resolves, because they are copied only after
   * earlier writes.
   */
  write(operations: readonly DiskOperation[], options: { readonly isSynced: boolean }): Promise<void> {
    const written = this.#enqueue((batch) => {
      for (const { key, value } of operations) {
        assert(key.length > 0, "a key must not be empty");
        if (value === undefined) batch.tryDelete(key);
        else batch.tryPut(key, value);
        this.#sizeBytesSinceMeasured += key.length + (value?.length ?? 0);
      }
    }, operations.length);
    return options.isSynced ? written.then(() => this.#flush()) : written;
  }

  async clear(start: Uint8Array, end: Uint8Array): Promise<void> {
    if (Buffer.compare(start, end) >= 0) return;
    // This writes a single range tombstone, however many keys the range holds.
    await this.#enqueue((batch) => batch.tryDeleteRange(start, end), 1);
  }

  async compact(start: Uint8Array, end: Uint8Array): Promise<void> {
    this.#checkOpen();
    await this.#written;
    if (this.#failure !== undefined) throw this.#failure;
    await this.measure();
    // RocksDB deletes the old files only after it has written the new ones.
    const neededBytes = this.sizeBytes() + this.#reserveBytes;
    const freeBytes = await this.#fs.freeBytes(this.#path);
    if (freeBytes < neededBytes)
      throw noSpaceToRewrite(`${neededBytes} bytes are needed and ${freeBytes} are free`);
    try {
      // The binding treats a Buffer as second argument as its options, so this compacts from `start` to the
      // last key.
      await this.#rocks.compactRange(start, end);
    } catch (error) {
      // The old files are intact, and RocksDB deletes the incomplete new ones.
      if (/No space left on device|quota exceeded/i.test(reasonOf(error)))
        throw noSpaceToRewrite(reasonOf(error));
      throw this.#fail(error);
    }
    await this.measure();
  }

  sizeBytes(): number {
    if (!this.#isClosed) void this.measure();
    return this.#filesSizeBytes + this.#sizeBytesSinceMeasured;
  }

  /** Updates the size that sizeBytes() returns. RocksDB reports the size only asynchronously. */
  measure(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = undefined;
    });
    return this.#measuring;
  }

  async close(): Promise<void> {
    this.#checkOpen();
    this.#isClosed = true;
    await this.#written;
    try {
      if (this.#isUnflushed && this.#failure === undefined) await this.#flush();
    } finally {
      await this.#flushed;
      await this.#measuring;
      await Promise.all([...this.#iterators].map((iterator) => iterator.close()));
      await this.#rocks.close();
      await this.#lock.release();
    }
  }

  async #measure(): Promise<void> {
    const before = this.#sizeBytesSinceMeasured;
    try {
      const files = Number(await this.#rocks.getProperty("rocksdb.total-sst-files-size"));
      // The memtables' size stands in for the size of RocksDB's log, which holds the same data.
      const log = Number(await this.#rocks.getProperty("rocksdb.size-all-mem-tables"));
      this.#filesSizeBytes = files + log;
      this.#sizeBytesSinceMeasured -= before;
    } catch {
      // Keep the previous measurement.
    }
  }

  #enqueue(fill: (batch: RocksWriteBatch) => void, capacity: number): Promise<void> {
    this.#checkOpen();
    const written = this.#written.then(() => this.#guard(() => this.#apply(fill, capacity)));
    this.#written = written.catch(() => undefined);
    return written;
  }

  async #apply(fill: (batch: RocksWriteBatch) => void, capacity: number): Promise<void> {
    if (capacity === 0) return;
    const batch = this.#rocks.write({ capacity });
    this.#isUnflushed = true;
    try {
      fill(batch);
      await batch.flush();
    } finally {
      batch.destroy();
    }
  }

  /** Makes all completed writes durable. Calls made while a flush is running share the next flush. */
  #flush(): Promise<void> {
    this.#nextFlush ??= this.#startFlush();
    return this.#nextFlush;
  }

  #startFlush(): Promise<void> {
    const flushed = this.#flushed.then(() => {
      this.#nextFlush = undefined;
      this.#isUnflushed = false;
      return this.#guard(() => this.#rocks.flush());
    });
    this.#flushed = flushed.catch(() => undefined);
    return flushed;
  }

  async #guard(change: () => Promise<void>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      await change();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  #fail(error: unknown): StorageFailure {
    this.#failure ??= new StorageFailure(
      `cannot write to the database in ${this.#path}: ${reasonOf(error)}`,
      "Check the disk and its free space, then restart the member. Acknowledged writes are safe in the write-ahead log.",
      { cause: error },
    );
    return this.#failure;
  }

  #checkOpen(): void {
    assert(!this.#isClosed, "the database is closed");
  }
}

class RocksIterator implements DiskIterator {
  readonly #snapshot: RocksSession;
  readonly #path: string;
  readonly #range: DiskRange;
  readonly #isMemoryLow: boolean;
  readonly #onClosed: () => void;
  #closing: Promise<void> | undefined;
  /** Pairs that have been read but not yet returned. */
  #ahead: DiskPair[] = [];
  #lastKey: Buffer | undefined;
  #pagePairs: number;
  #isAtEnd: boolean;
  /** The read-ahead stream, which reads with a byte limit use after their first page. */
  #stream: PairStream | undefined;
  /** Resolves when all discarded native iterators are closed. */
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
    let pairs: DiskPair[] = [];
    let sizeBytes = 0;
    while (pairs.length < countMax && sizeBytes < sizeBytesMax) {
      if (this.#ahead.length === 0) {
        if (this.#isAtEnd) break;
        const count = countMax - pairs.length;
        const isSized = sizeBytesMax !== Number.POSITIVE_INFINITY;
        this.#ahead = await (isSized ? this.#readSizedPage(count) : this.#readPage(count));
      }
      let taken = 0;
      while (taken < this.#ahead.length && pairs.length + taken < countMax && sizeBytes < sizeBytesMax) {
        sizeBytes += sizeBytesOf(this.#ahead[taken++]!);
      }
      const page = this.#ahead.splice(0, taken);
      pairs = pairs.length === 0 ? page : pairs.concat(page);
    }
    return pairs;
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

  /** Reads up to `countMax` pairs in one native read, without reading ahead. */
  #readPage(countMax: number): Promise<DiskPair[]> {
    return this.#trackPage(async () => {
      const ahead = this.#stream;
      this.#stream = undefined;
      if (ahead !== undefined) this.#discard(ahead);
      return this.#readOnce(Math.min(PAGE_PAIRS_MAX, countMax));
    });
  }

  /**
   * Reads a page for a caller with a byte limit. Most ranges end on the first page, so read-ahead starts with
   * the second.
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

  /** Returns the next page from the read-ahead stream, opening the stream if necessary. */
  #readFromStream(): Promise<DiskPair[]> {
    this.#stream ??= this.#open(Number.POSITIVE_INFINITY, this.#pagePairs);
    return this.#stream.next();
  }

  /**
   * Adapts the page size to the size of recent pairs. A stream's page size is fixed, so a large change
   * discards the stream.
   */
  #resizePages(page: readonly DiskPair[]): void {
    const sizeBytes = page.reduce((sum, pair) => sum + sizeBytesOf(pair), 0);
    const fitting = Math.floor((PAGE_SIZE_BYTES * page.length) / sizeBytes);
    const pairsMax = this.#range.isKeysOnly === true ? PAGE_PAIRS_MAX : SIZED_PAGE_PAIRS_MAX;
    const pairs = Math.min(pairsMax, Math.max(1, fitting));
    const isNear = pairs > this.#pagePairs / 4 && pairs < this.#pagePairs * 4;
    if (this.#stream !== undefined && isNear) return;
    this.#pagePairs = pairs;
    if (this.#stream !== undefined) this.#discard(this.#stream);
    this.#stream = undefined;
  }

  /**
   * Opens a native iterator on the rest of the range. With `capacity` above `limit`, the binding needs no
   * second read to find the end.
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

/** Reads the pairs of a native iterator in pages, one native read at a time. */
class PairStream {
  readonly #stream: RocksStream;
  /** Resolves when the stream has closed. Never rejects. */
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
   * Returns the next pairs, or an empty array at the end. Calls must not overlap. Rejects with RocksDB's
   * error.
   */
  async next(): Promise<DiskPair[]> {
    const pairs: DiskPair[] = [];
    for (;;) {
      for (let pair = this.#stream.read(); pair !== null; pair = this.#stream.read()) {
        pairs.push({ key: pair.key, value: pair.value ?? EMPTY });
      }
      if (this.#failure !== undefined) throw this.#failure;
      if (pairs.length > 0 || this.#isClosed) return pairs;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.#stream.destroy();
  }
}

function sizeBytesOf(pair: DiskPair): number {
  return pair.key.length + pair.value.length;
}

function noSpaceToRewrite(reason: string): Error {
  const message = `not enough disk space to rewrite the database files: ${reason}. Free disk space, then defragment`;
  return Object.assign(new Error(message), { code: "ENOSPC" });
}

function readFailure(path: string, error: unknown): StorageFailure {
  return new StorageFailure(
    `cannot read the database in ${path}: ${reasonOf(error)}`,
    `Check the disk for errors. The database may be corrupt. ${recoveryHint}`,
    { cause: error },
  );
}

/** Returns the message of the innermost cause, because the binding wraps RocksDB's errors. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? reasonOf(error.cause) : error.message;
}
