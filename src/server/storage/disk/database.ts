/**
 * The ordered key-value store underneath the disk engine. It covers everything that the engine needs from
 * RocksDB, so that the binding can be replaced ("The binding" in storage/DESIGN.md) and the simulator
 * can supply a store that loses power (test/simulation/environment/disk-database.ts).
 *
 * Keys are compared byte by byte. Methods reject with StorageFailure, unless they document another error.
 * After a failed write, all later writes fail.
 *
 * Contract (tested by test/contract/disk-database-suite.ts):
 * - D1: Each write is atomic, also across a crash. Writes take effect in call order.
 * - D2: A read sees every write that resolved before the call. getMany() may also see later writes.
 * - D3: An iterator reads a snapshot taken when iterate() is called. It sees all or none of a write that was
 *   in flight.
 * - D4: Once a write with `isSynced` resolves, that write and all earlier ones survive a power loss. Of the
 *   unsynced writes, a prefix survives.
 * - D5: A read that encounters corruption reports it and never skips it.
 */
export interface DiskDatabase {
  /** Returns the values in the order of `keys`, with undefined for a missing key. */
  getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]>;
  iterate(range: DiskRange): DiskIterator;
  write(operations: readonly DiskOperation[], options: { readonly isSynced: boolean }): Promise<void>;
  /**
   * Deletes all keys in [start, end), efficiently even if there are many. Not atomic: a crash may leave some
   * of them.
   */
  clear(start: Uint8Array, end: Uint8Array): Promise<void>;
  /**
   * Rewrites the database files for the keys in [start, end), to reclaim the disk space of deleted keys.
   * Rejects with code ENOSPC if the disk is too full for that; the database then stays usable.
   */
  compact(start: Uint8Array, end: Uint8Array): Promise<void>;
  /**
   * Resolves once no file has a value that was deleted or overwritten before the call. It rewrites all files, and waits for
   * the iterators that keep such a value. Rejects like `compact`, or with the RequestError `stopped` after `close`.
   */
  purge(): Promise<void>;
  /** Returns an estimate of the database's size on disk, in bytes. */
  sizeBytes(): number;
  /** Waits for operations in flight, closes open iterators, then closes the database. */
  close(): Promise<void>;
}

export interface DiskRange {
  readonly start: Uint8Array;
  /** The end of the key range. This key itself is not included. */
  readonly end: Uint8Array;
  /** Iterates in descending key order. */
  readonly isReverse?: boolean;
  /** Makes the iterator return empty values, which makes counting keys cheaper. */
  readonly isKeysOnly?: boolean;
}

export interface DiskIterator {
  /**
   * Returns the iterator's next key-value pairs, or an empty array at the end. Returns at most `countMax`
   * pairs, and stops early once their total size reaches about `sizeBytesMax`. Await each call before making
   * the next.
   */
  next(countMax: number, sizeBytesMax?: number): Promise<DiskPair[]>;
  /** Releases the iterator. Never rejects, so the caller need not await it. */
  close(): Promise<void>;
}

export interface DiskPair {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** One write to the database: a put of a key, or a delete if `value` is undefined. */
export interface DiskOperation {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
  /**
   * Makes a delete apply to all keys in [key, end), at about the cost of one key. The range must not be empty, and no
   * other operation of the same write may be in it.
   */
  readonly end?: Uint8Array;
}

/**
 * Minimum number of keys for which one range deletion replaces their deletes. RocksDB's reads slow down if its write
 * buffer holds very many range deletions.
 */
export const RANGE_DELETION_KEYS_MIN = 256;

export interface DiskDatabaseOptions {
  readonly path: string;
  /**
   * Requested size of the block cache, in bytes. The RocksDB binding cannot set this size, so any value above
   * 0 gives a cache of the default size. A value of 0, or low-memory mode, disables the cache.
   */
  readonly cacheSizeBytes: number;
  /**
   * Size of one RocksDB write buffer (memtable), in bytes. RocksDB keeps up to two write buffers in memory.
   */
  readonly writeBufferSizeBytes: number;
  /**
   * If true, the database saves memory at the cost of slower reads: it has no block cache, and iterators do
   * not read large values ahead.
   */
  readonly isMemoryLow?: boolean;
  /** If true, the database must exist and rejects writes. Opening it neither changes nor locks its directory. */
  readonly isReadOnly?: boolean;
}
