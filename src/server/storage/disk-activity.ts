/**
 * Records which operations on a member's files and database are in flight, so that the member can tell that its
 * disk hangs, and name the operation (see `node/disk/disk-progress.ts`).
 */

import type { Fs, FsFile, FsLock } from "../../lib/fs/fs.ts";
import type { DiskDatabase } from "./disk/index.ts";

/** A file or database operation that has not completed. */
export interface PendingOperation {
  /** What the operation does, such as "write" or "sync". */
  readonly operation: string;
  readonly path: string;
  /** Number of calls of `DiskActivity.tick` before the operation started. */
  readonly startTick: number;
}

/**
 * Tracks the operations of the file systems and databases that it has wrapped. Time is counted in ticks, so a
 * pause of the whole process does not make an operation look slow.
 */
export class DiskActivity {
  /** The operations in flight, oldest first. */
  readonly #pending = new Set<PendingOperation>();
  #ticks = 0;

  tick(): void {
    this.#ticks++;
  }

  /** The operation that has been in flight for the longest time, if there is one. */
  get oldest(): PendingOperation | undefined {
    return this.#pending.values().next().value;
  }

  /** Number of ticks for which the oldest operation has been in flight, or 0. */
  get oldestTicks(): number {
    return this.#ticks - (this.oldest?.startTick ?? this.#ticks);
  }

  /** Returns a file system that forwards to `fs` and records each operation. */
  watchFs(fs: Fs): Fs {
    return {
      open: async (path, options) =>
        this.#watchFile(await this.track("open", path, fs.open(path, options)), path),
      stat: (path) => this.track("stat", path, fs.stat(path)),
      isSameFile: (first, second) => this.track("stat", first, fs.isSameFile(first, second)),
      readDirectory: (path) => this.track("list", path, fs.readDirectory(path)),
      createDirectory: (path) => this.track("create", path, fs.createDirectory(path)),
      rename: (from, to) => this.track("rename", from, fs.rename(from, to)),
      unlink: (path) => this.track("remove", path, fs.unlink(path)),
      removeEmptyDirectory: (path) => this.track("remove", path, fs.removeEmptyDirectory(path)),
      removeTree: (path) => this.track("remove", path, fs.removeTree(path)),
      restrictMode: (path) => this.track("chmod", path, fs.restrictMode(path)),
      freeBytes: (path) => this.track("statfs", path, fs.freeBytes(path)),
      totalBytes: (path) => this.track("statfs", path, fs.totalBytes(path)),
      syncDirectory: (path) => this.track("sync", path, fs.syncDirectory(path)),
      lock: async (path) => this.#watchLock(await this.track("lock", path, fs.lock(path)), path),
      assertUnlocked: (path) => this.track("lock check", path, fs.assertUnlocked(path)),
    };
  }

  /** Returns a database that forwards to `database`, whose files are in `path`, and records each operation. */
  watchDatabase(database: DiskDatabase, path: string): DiskDatabase {
    return {
      getMany: (keys) => this.track("read", path, database.getMany(keys)),
      iterate: (range) => {
        const iterator = database.iterate(range);
        return {
          next: (countMax, sizeBytesMax) => this.track("scan", path, iterator.next(countMax, sizeBytesMax)),
          close: () => iterator.close(),
        };
      },
      write: (operations, options) =>
        this.track(options.isSynced ? "flush" : "write", path, database.write(operations, options)),
      clear: (start, end) => this.track("write", path, database.clear(start, end)),
      // A rewrite is not recorded, because it takes minutes on a healthy disk if the database is large.
      compact: (start, end) => database.compact(start, end),
      purge: () => database.purge(),
      sizeBytes: () => database.sizeBytes(),
      close: () => database.close(),
    };
  }

  #watchFile(file: FsFile, path: string): FsFile {
    return {
      write: (buffers, position, done) => {
        const pending = { operation: "write", path, startTick: this.#ticks };
        file.write(buffers, position, (error) => {
          this.#pending.delete(pending);
          done(error);
        });
        this.#pending.add(pending);
      },
      read: (target, position) => this.track("read", path, file.read(target, position)),
      size: () => this.track("stat", path, file.size()),
      truncate: (sizeBytes) => this.track("truncate", path, file.truncate(sizeBytes)),
      sync: () => this.track("sync", path, file.sync()),
      close: () => this.track("close", path, file.close()),
    };
  }

  #watchLock(lock: FsLock, path: string): FsLock {
    return { isHeld: () => this.track("lock check", path, lock.isHeld()), release: () => lock.release() };
  }

  /** Records `work` as an operation until it settles, and returns it. */
  track<T>(operation: string, path: string, work: Promise<T>): Promise<T> {
    const pending = { operation, path, startTick: this.#ticks };
    const end = (): void => void this.#pending.delete(pending);
    this.#pending.add(pending);
    work.then(end, end);
    return work;
  }
}
