/** Implements DiskDatabase with RocksDB, through the optional `rocksdb-native` binding. */

import { setPriority } from "node:os";
import { dirname, join } from "node:path";
import { assert } from "../../../../lib/assert.ts";
import { RequestError, StorageFailure, UsageError } from "../../../../lib/errors.ts";
import { DirectoryLocked, type Fs, type FsLock, NodeFs } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";
import { importOptional } from "../../../util/import-optional.ts";
import { installCommand } from "../../../util/install-command.ts";
import { recoveryHint } from "../../recovery-hint.ts";
import type {
  DiskDatabase,
  DiskDatabaseOptions,
  DiskIterator,
  DiskOperation,
  DiskRange,
} from "../database.ts";
import { closedDataFiles, waitUntilDeleted } from "./obsolete-files.ts";
import {
  type Rocks,
  type RocksConstructor,
  type RocksWriteBatch,
  readFailure,
  reasonOf,
} from "./rocks-binding.ts";
import { corruptionHint, hasCorruptLog } from "./rocks-files.ts";
import { RocksIterator } from "./rocks-iterator.ts";

/**
 * Name and tested version of the optional npm package that provides RocksDB (see
 * "The binding" in storage/DESIGN.md).
 */
export const rocksPackage = { name: "rocksdb-native", version: "3.21.2" } as const;

/** RocksDB's `BottommostLevelCompaction::kForce`. By default, a compaction leaves the tables of the last level alone. */
const FORCE_BOTTOMMOST = 2;
const lockName = "metastore.lock";
/** Maximum number of background jobs (memtable flushes and compactions) that RocksDB runs at a time. */
const BACKGROUND_JOBS_MAX = 2;
/**
 * Maximum number of files that RocksDB keeps open. The limit leaves file descriptors available for sockets.
 * With data files of 64 MiB, it is enough for a 16 GiB database.
 */
const OPEN_FILES_MAX = 256;
/**
 * A prefix that no key has. A read-only database cannot delete RocksDB's write-ahead log, so it is told to replay
 * only the keys with this prefix.
 */
const UNUSED_KEY_PREFIX = "no key starts with this text";

/**
 * Opens the RocksDB database in the directory `path`, creating it if necessary.
 *
 * RocksDB's own write-ahead log is never replayed, because a power loss can corrupt it undetectably. Instead,
 * a synced write is made durable by flushing the memtable to a table file. Unsynced writes may be lost in a
 * crash.
 */
export async function openRocksDatabase(
  options: DiskDatabaseOptions,
  load: () => Promise<RocksConstructor> = loadRocks,
  fs: Fs = new NodeFs(),
): Promise<DiskDatabase> {
  const { path, isReadOnly = false } = options;
  const RocksDB = await loadOrThrow(load);
  const lock = isReadOnly ? undefined : await lockDirectory(fs, path);
  try {
    if (!isReadOnly) await removeLogs(fs, path);
    const hasBlockCache = options.cacheSizeBytes > 0 && options.isMemoryLow !== true;
    const rocks = new RocksDB(path, {
      readOnly: isReadOnly,
      walFilterPrefixes: isReadOnly ? [UNUSED_KEY_PREFIX] : [],
      // This is the binding's only way to leave RocksDB's write-ahead log unread. It also overlooks missing
      // tables, so it is used only if necessary, and never for writing.
      bestEffortsRecovery: isReadOnly && (await hasCorruptLog(fs, path)),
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
    await lock?.release();
    throw new StorageFailure(
      `cannot open the database in ${path}: ${reasonOf(error)}`,
      isCorruption(error)
        ? corruptionHint()
        : `Check the permissions, the free space and the disk. If they are fine, the database may be corrupt. ${recoveryHint()}`,
      { cause: error },
    );
  }
}

/** Throws UsageError if the RocksDB binding cannot be loaded. */
export async function assertRocksModule(): Promise<void> {
  await loadOrThrow(loadRocks);
}

async function loadRocks(): Promise<RocksConstructor> {
  return (await importOptional<{ readonly default: RocksConstructor }>(rocksPackage)).default;
}

async function loadOrThrow(load: () => Promise<RocksConstructor>): Promise<RocksConstructor> {
  try {
    return await load();
  } catch (error) {
    const command = installCommand([`${rocksPackage.name}@${rocksPackage.version}`]);
    throw new UsageError(
      `--storage rocksdb needs the module ${rocksPackage.name}, which cannot be loaded: ${reasonOf(error)}`,
      `Use "--storage memory", or install the module, which needs glibc and libatomic, next to MetaStore: ${command}`,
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
 * Deletes RocksDB's write-ahead logs, old diagnostic logs and LOCK file. If the directory was copied with
 * hard links, the process that uses the original may still hold that LOCK file. Deleting it is safe, because
 * MetaStore locks the directory itself.
 */
async function removeLogs(fs: Fs, path: string): Promise<void> {
  for (const name of await fs.readDirectory(path)) {
    if (/^\d+\.log$|^LOG\.old\.\d+$|^LOCK$/.test(name)) await fs.unlink(join(path, name));
  }
}

class RocksDatabase implements DiskDatabase {
  readonly #rocks: Rocks;
  readonly #fs: Fs;
  /**
   * Disk space, in bytes, that must stay free while RocksDB's files are rewritten to reclaim space, so that
   * normal writes can continue meanwhile.
   */
  readonly #reserveBytes: number;
  readonly #isMemoryLow: boolean;
  readonly #path: string;
  readonly #lock: FsLock | undefined;
  #isClosed = false;
  /** The open iterators, each with a promise that resolves when it has closed. */
  readonly #iterators = new Map<RocksIterator, Promise<void>>();
  /** The error of the first RocksDB write that failed. All later writes are rejected with it. */
  #failure: StorageFailure | undefined;
  /**
   * Resolves when all queued writes are done. Writes are serialized here, because the binding's threads may
   * reorder them.
   */
  #written: Promise<void> = Promise.resolve();
  /** Resolves when RocksDB has finished its current flush of the memtable to disk. */
  #flushed: Promise<void> = Promise.resolve();
  /** The next flush of RocksDB's memtable to disk, if one is waiting for the current flush to finish. */
  #nextFlush: Promise<void> | undefined;
  /** Whether anything has been written to RocksDB since the last flush of its memtable began. */
  #isUnflushed = false;
  #filesSizeBytes = 0;
  #sizeBytesSinceMeasured = 0;
  #measuring: Promise<void> | undefined;

  constructor(rocks: Rocks, fs: Fs, options: DiskDatabaseOptions, lock: FsLock | undefined) {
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
    const closed = Promise.withResolvers<void>();
    const iterator = new RocksIterator(this.#rocks.snapshot(), this.#path, range, this.#isMemoryLow, () => {
      this.#iterators.delete(iterator);
      closed.resolve();
    });
    this.#iterators.set(iterator, closed.promise);
    return iterator;
  }

  /**
   * Queues a batch of puts and deletes to be written atomically to RocksDB. The caller must not modify the
   * key and value buffers until the promise resolves, because they are not copied immediately.
   */
  write(operations: readonly DiskOperation[], options: { readonly isSynced: boolean }): Promise<void> {
    const written = this.#enqueue((batch) => {
      for (const { key, value, end } of operations) {
        assert(key.length > 0, "a key that is written to RocksDB must not be empty");
        if (end !== undefined) batch.tryDeleteRange(key, end);
        else if (value === undefined) batch.tryDelete(key);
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

  compact(start: Uint8Array, end: Uint8Array): Promise<void> {
    return this.#rewrite(() => this.#rocks.compactRange(start, end));
  }

  async purge(): Promise<void> {
    const unlessClosed = async <T>(work: Promise<T>): Promise<T> => {
      const result = await work;
      if (this.#isClosed) throw new RequestError("stopped");
      return result;
    };
    await unlessClosed(this.#written);
    // A flush and a compaction keep every value that the snapshot of an iterator can see.
    await unlessClosed(Promise.all(this.#iterators.values()));
    await unlessClosed(this.#flush());
    const replaced = await unlessClosed(closedDataFiles(this.#fs, this.#path));
    const options = { exclusive: true, bottommostLevelCompaction: FORCE_BOTTOMMOST };
    await unlessClosed(this.#rewrite(() => this.#rocks.compact(options)));
    // An iterator also keeps the tables that existed when it was opened.
    await unlessClosed(Promise.all(this.#iterators.values()));
    await waitUntilDeleted(this.#fs, this.#path, replaced);
  }

  async #rewrite(compact: () => Promise<void>): Promise<void> {
    this.#checkOpen();
    await this.#written;
    if (this.#failure !== undefined) throw this.#failure;
    await this.measure();
    // RocksDB deletes the old files only after it has written the new ones.
    const neededBytes = this.sizeBytes() + this.#reserveBytes;
    const freeBytes = await this.#fs.freeBytes(this.#path);
    if (freeBytes < neededBytes)
      throw noSpaceToRewrite(`${neededBytes} bytes of disk space are needed, but only ${freeBytes} are free`);
    try {
      await compact();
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
      await Promise.all([...this.#iterators.keys()].map((iterator) => iterator.close()));
      await this.#rocks.close();
      await this.#lock?.release();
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

  /**
   * Flushes RocksDB's memtable to disk, making all completed writes durable. If a flush is already running,
   * new callers all wait for a single further flush.
   */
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
    // If a background compaction finds a corrupt table, RocksDB reports that as the error of the next write.
    this.#failure ??= new StorageFailure(
      isCorruption(error)
        ? `the database in ${this.#path} is corrupt: ${reasonOf(error)}`
        : `cannot write to the database in ${this.#path}: ${reasonOf(error)}`,
      isCorruption(error)
        ? `A restart does not repair it. Check the disk for errors. ${recoveryHint()}`
        : "Check the disk and its free space, then restart the member. Acknowledged writes are safe in the write-ahead log.",
      { cause: error },
    );
    return this.#failure;
  }

  #checkOpen(): void {
    assert(!this.#isClosed, "the database is closed");
  }
}

function isCorruption(error: unknown): boolean {
  return /^Corruption|checksum mismatch|may be corrupted|Bad table magic number|Corrupt(?:ed)? /.test(
    reasonOf(error),
  );
}

function noSpaceToRewrite(reason: string): Error {
  const message = `not enough disk space to rewrite the database files: ${reason}. Free disk space, then defragment`;
  return Object.assign(new Error(message), { code: "ENOSPC" });
}

/** Name of RocksDB's compaction threads. Flushes, which writes may wait for, run on other threads. */
const COMPACTING_THREAD = "rocksdb:low";
/**
 * Nice value for RocksDB's compaction threads. It gives them about a tenth of a busy CPU. At a lower
 * priority, they would hold locks for too long.
 */
const NICENESS = 10;
/** Buffer size for a thread name, which Linux limits to 15 bytes. */
const NAME_BYTES = 16;

/**
 * Lowers the CPU priority of RocksDB's compaction threads in favour of request handling, like RocksDB's
 * LowerThreadPoolCPUPriority, which the binding does not expose. Call this after opening a database, when the
 * threads exist. Works only on Linux, where each thread has its own priority.
 *
 * @returns The number of threads whose priority was lowered. Never rejects.
 */
export async function lowerCompactionPriority(fs: Fs, tasks = "/proc/self/task"): Promise<number> {
  if (process.platform !== "linux") return 0;
  let lowered = 0;
  for (const id of await fs.readDirectory(tasks).catch(() => [])) {
    try {
      if (!(await nameOf(fs, join(tasks, id, "comm"))).startsWith(COMPACTING_THREAD)) continue;
      setPriority(Number(id), NICENESS);
      lowered++;
    } catch {
      // The thread has exited, or the change is not permitted. Compaction still works at normal priority.
    }
  }
  return lowered;
}

/** Reads a thread's name into a fixed buffer, because files in /proc report a size of zero. */
async function nameOf(fs: Fs, path: string): Promise<string> {
  const file = await fs.open(path, { access: "read" });
  try {
    const name = Buffer.alloc(NAME_BYTES);
    return name.toString("latin1", 0, await file.read(name, 0));
  } finally {
    await file.close();
  }
}
