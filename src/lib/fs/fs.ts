/**
 * The file system interface that storage uses, and its implementation on `node:fs`. Tests substitute a disk
 * that can lose power (test/simulation/environment/disk.ts).
 */

import * as nodeFs from "node:fs";
import { devNull } from "node:os";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "../errors.ts";
import { assertUnlocked, lockFile } from "./file-lock.ts";

export { errorCode } from "../errors.ts";
export { DirectoryLocked } from "./file-lock.ts";

/**
 * File system operations. Errors from the operating system have a `code` such as ENOENT or ENOSPC (see
 * `errorCode`).
 *
 * Nothing is durable implicitly. File contents need the `durable` option or `sync()`, and directory entries
 * need `syncDirectory()`.
 */
export interface Fs {
  open(path: string, options: OpenOptions): Promise<FsFile>;
  /** Returns the file's metadata, or undefined if `path` does not exist. */
  stat(path: string): Promise<FileStat | undefined>;
  /** Returns whether both paths exist and lead to the same file or directory, for example through a link. */
  isSameFile(first: string, second: string): Promise<boolean>;
  /** Returns the sorted names of a directory's entries. */
  readDirectory(path: string): Promise<string[]>;
  /** Creates a directory and its missing parents with mode 0700. Succeeds if the directory exists. */
  createDirectory(path: string): Promise<void>;
  /** Renames a file or directory, replacing any existing file at `to`. */
  rename(from: string, to: string): Promise<void>;
  unlink(path: string): Promise<void>;
  /** Fails if the directory has content. */
  removeEmptyDirectory(path: string): Promise<void>;
  /** Removes a file, or a directory with its contents. Succeeds if `path` does not exist. */
  removeTree(path: string): Promise<void>;
  /** Changes a file's mode so that only its owner has access. */
  restrictMode(path: string): Promise<void>;
  /** Returns the bytes available to this user on the file system that contains `path`. */
  freeBytes(path: string): Promise<number>;
  /** Returns the size of the file system that contains `path`, in bytes. */
  totalBytes(path: string): Promise<number>;
  /**
   * Makes creations, renames and removals in the directory durable. Does nothing on Windows, where Node cannot sync a
   * directory.
   */
  syncDirectory(path: string): Promise<void>;
  /**
   * Locks a directory against use by other processes, by creating a lock file in it. The lock file's path
   * starts with `path`.
   *
   * Rejects with DirectoryLocked if a live process holds the lock. A lock that is stale, or was copied from
   * another directory, is removed.
   */
  lock(path: string): Promise<FsLock>;
  /**
   * Rejects with DirectoryLocked if a live process has locked the directory. This only checks, so another
   * process can lock the directory immediately afterwards.
   */
  assertUnlocked(path: string): Promise<void>;
}

export interface OpenOptions {
  /**
   * How to open the file. "read" and "write" open an existing file. "create" creates a new file with mode
   * 0600, and fails if the file exists.
   */
  readonly access: "read" | "write" | "create";
  /**
   * If true, each write to the file is durable by the time it completes. This uses O_DSYNC, or a sync after
   * each write on platforms where O_DSYNC is not sufficient.
   */
  readonly durable?: boolean;
}

export interface FsFile {
  /**
   * Writes the buffers consecutively, starting at `position`. `done` is called exactly once, and never before
   * `write()` returns. The buffers must not change until `done` is called.
   */
  write(buffers: readonly Uint8Array[], position: number, done: (error: Error | undefined) => void): void;
  /**
   * Reads from the file at offset `position` into the buffer `target`, and returns the number of bytes read.
   * The buffer is filled completely unless the file ends first.
   */
  read(target: Uint8Array, position: number): Promise<number>;
  size(): Promise<number>;
  truncate(sizeBytes: number): Promise<void>;
  /** Makes contents and size durable (fdatasync). */
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface FileStat {
  readonly kind: "file" | "directory" | "other";
  readonly sizeBytes: number;
  /** Permission bits. */
  readonly mode: number;
  /** Number of hard links. */
  readonly linkCount: number;
}

export interface FsLock {
  /**
   * Returns whether this process still holds the directory lock. A process on another host can take the lock
   * over, because it cannot see that this process is alive.
   */
  isHeld(): Promise<boolean>;
  release(): Promise<void>;
}

/**
 * Maximum size of one system call that reads or writes a single buffer, in bytes. Linux transfers at most 2
 * GiB minus one page.
 */
const TRANSFER_BYTES_MAX = 0x4000_0000;

/** The real file system. */
export class NodeFs implements Fs {
  /**
   * The open(2) flag that makes every write durable (O_DSYNC). Undefined on platforms where each write needs
   * a separate sync.
   */
  readonly #durableFlag: number | undefined;
  readonly #withDescriptor: typeof withDescriptor;
  /** The permission bits that `stat()` reports. On Windows, those of the group and of others have no meaning. */
  readonly #modeMask: number;

  /**
   * Creates the file system.
   *
   * @param hasDescriptorReserve - Whether to keep spare file descriptors open for the rest of the process's
   *   life, so that files can be opened even if connections have used up the limit.
   */
  constructor(platform = process.platform, hasDescriptorReserve = true) {
    this.#withDescriptor = hasDescriptorReserve ? withDescriptor : (runAsync) => runAsync();
    // On macOS only fcntl(F_FULLFSYNC) flushes the drive's cache. libuv uses it for fsync and fdatasync; O_DSYNC does not.
    this.#durableFlag = platform === "darwin" ? undefined : nodeFs.constants.O_DSYNC;
    this.#modeMask = platform === "win32" ? 0o700 : 0o777;
  }

  async open(path: string, options: OpenOptions): Promise<FsFile> {
    const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = nodeFs.constants;
    const durableFlag = this.#durableFlag;
    let flags = options.access === "read" ? O_RDONLY : O_RDWR;
    if (options.access === "create") flags |= O_CREAT | O_EXCL;
    const isDurable = options.durable === true;
    if (isDurable) flags |= durableFlag ?? 0;
    const fd = await this.#openDescriptor(path, flags);
    return new NodeFile(fd, isDurable && durableFlag === undefined);
  }

  async stat(path: string): Promise<FileStat | undefined> {
    try {
      const stat = await nodeFs.promises.stat(path);
      const kind = stat.isFile() ? "file" : stat.isDirectory() ? "directory" : "other";
      return { kind, sizeBytes: stat.size, mode: stat.mode & this.#modeMask, linkCount: stat.nlink };
    } catch (error) {
      if (errorCode(error) === "ENOENT" || errorCode(error) === "ENOTDIR") return undefined;
      throw error;
    }
  }

  async isSameFile(first: string, second: string): Promise<boolean> {
    if ((await this.stat(first)) === undefined || (await this.stat(second)) === undefined) return false;
    const a = await nodeFs.promises.stat(first, { bigint: true });
    const b = await nodeFs.promises.stat(second, { bigint: true });
    return a.dev === b.dev && a.ino === b.ino;
  }

  async readDirectory(path: string): Promise<string[]> {
    const names = await this.#withDescriptor(
      () => nodeFs.promises.readdir(path),
      () => nodeFs.readdirSync(path),
    );
    return names.sort();
  }

  /**
   * Creates a directory and its missing parents, one at a time. Node's recursive `mkdir` is avoided because
   * it loops forever on file systems such as /proc.
   */
  async createDirectory(path: string): Promise<void> {
    const isDirectory = async (directory: string): Promise<boolean> =>
      (await this.stat(directory))?.kind === "directory";
    const make = async (): Promise<void> => {
      try {
        await nodeFs.promises.mkdir(path, { mode: 0o700 });
      } catch (error) {
        if (!(await isDirectory(path))) throw error;
      }
    };
    try {
      await make();
    } catch (error) {
      if (errorCode(error) !== "ENOENT") throw error;
      const parent = dirname(path);
      if (!(await isDirectory(parent))) await this.createDirectory(parent);
      // Retry even if the parent exists, because another process may have created it just now.
      await make();
    }
  }

  rename(from: string, to: string): Promise<void> {
    return nodeFs.promises.rename(from, to);
  }

  unlink(path: string): Promise<void> {
    return nodeFs.promises.unlink(path);
  }

  removeEmptyDirectory(path: string): Promise<void> {
    return nodeFs.promises.rmdir(path);
  }

  removeTree(path: string): Promise<void> {
    return nodeFs.promises.rm(path, { recursive: true, force: true });
  }

  async restrictMode(path: string): Promise<void> {
    const { mode } = await nodeFs.promises.stat(path);
    await nodeFs.promises.chmod(path, mode & 0o700);
  }

  freeBytes(path: string): Promise<number> {
    return freeBytesAt(path);
  }

  async totalBytes(path: string): Promise<number> {
    const stats = await nodeFs.promises.statfs(path);
    return stats.blocks * blockBytesOf(stats);
  }

  async syncDirectory(path: string): Promise<void> {
    // Skip the sync on Windows, where Node cannot sync a directory.
    if (process.platform === "win32") return;
    const directory = new NodeFile(await this.#openDescriptor(path, nodeFs.constants.O_RDONLY), false);
    try {
      await directory.syncAll();
    } finally {
      await directory.close();
    }
  }

  assertUnlocked(path: string): Promise<void> {
    return assertUnlocked(path);
  }

  lock(path: string): Promise<FsLock> {
    return lockFile(path);
  }

  #openDescriptor(path: string, flags: number): Promise<number> {
    const mode = 0o600;
    const openAsync = (): Promise<number> =>
      new Promise((resolve, reject) => {
        nodeFs.open(path, flags, mode, (error, opened) => (error ? reject(error) : resolve(opened)));
      });
    return this.#withDescriptor(openAsync, () => nodeFs.openSync(path, flags, mode));
  }
}

class NodeFile implements FsFile {
  readonly #fd: number;
  readonly #syncsEachWrite: boolean;

  constructor(fd: number, syncsEachWrite: boolean) {
    this.#fd = fd;
    this.#syncsEachWrite = syncsEachWrite;
  }

  write(buffers: readonly Uint8Array[], position: number, done: (error: Error | undefined) => void): void {
    const finish = this.#syncsEachWrite
      ? (error: Error | undefined): void => {
          if (error !== undefined) done(error);
          else nodeFs.fdatasync(this.#fd, (failure) => done(failure ?? undefined));
        }
      : done;
    this.#writeFrom(buffers, 0, 0, position, finish);
  }

  /**
   * Writes a list of buffers to the file, continuing after partial writes. `first` is the index of the buffer
   * to start with, and `skip` is the number of its bytes that are already written.
   */
  #writeFrom(
    buffers: readonly Uint8Array[],
    first: number,
    skip: number,
    position: number,
    done: (error: Error | undefined) => void,
  ): void {
    while (first < buffers.length && skip >= buffers[first]!.length) {
      skip -= buffers[first]!.length;
      first++;
    }
    const head = buffers[first];
    if (head === undefined) {
      process.nextTick(done, undefined);
      return;
    }
    const next = (error: Error | null, written: number): void => {
      const isWhole = first === buffers.length - 1 && skip + written === head.length;
      if (error !== null || isWhole) done(error ?? undefined);
      else this.#writeFrom(buffers, first, skip + written, position + written, done);
    };
    if (first === buffers.length - 1) {
      nodeFs.write(this.#fd, head, skip, Math.min(head.length - skip, TRANSFER_BYTES_MAX), position, next);
      return;
    }
    const rest = [skip === 0 ? head : head.subarray(skip), ...buffers.slice(first + 1, first + 512)];
    nodeFs.writev(this.#fd, rest, position, next);
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    let total = 0;
    while (total < target.length) {
      const count = await this.#readSome(target, total, position + total);
      if (count === 0) break;
      total += count;
    }
    return total;
  }

  #readSome(target: Uint8Array, offset: number, position: number): Promise<number> {
    const length = Math.min(target.length - offset, TRANSFER_BYTES_MAX);
    return new Promise((resolve, reject) => {
      nodeFs.read(this.#fd, target, offset, length, position, (error, count) =>
        error ? reject(error) : resolve(count),
      );
    });
  }

  size(): Promise<number> {
    return new Promise((resolve, reject) => {
      nodeFs.fstat(this.#fd, (error, stat) => (error ? reject(error) : resolve(stat.size)));
    });
  }

  truncate(sizeBytes: number): Promise<void> {
    return new Promise((resolve, reject) => {
      nodeFs.ftruncate(this.#fd, sizeBytes, (error) => (error ? reject(error) : resolve()));
    });
  }

  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      nodeFs.fdatasync(this.#fd, (error) => (error ? reject(error) : resolve()));
    });
  }

  /**
   * Makes the file's contents and all of its metadata durable (fsync). For a directory, this includes its
   * entries.
   */
  syncAll(): Promise<void> {
    return new Promise((resolve, reject) => {
      nodeFs.fsync(this.#fd, (error) => (error ? reject(error) : resolve()));
    });
  }

  close(): Promise<void> {
    return closeDescriptor(this.#fd);
  }
}

/**
 * Copies a file. If the file never changes (`isImmutable`), creates a symbolic link to it instead, and copies it only
 * if that fails.
 */
export async function copyOrLink(from: string, to: string, isImmutable: boolean): Promise<void> {
  const copy = (): Promise<void> => nodeFs.promises.copyFile(from, to);
  await (isImmutable ? nodeFs.promises.symlink(from, to).catch(copy) : copy());
}

/** Returns whether `path` is a directory, and not a link to one, that belongs to this process's user. */
export async function isOwnDirectory(path: string): Promise<boolean> {
  const found = await nodeFs.promises.lstat(path);
  return found.isDirectory() && found.uid === (process.getuid?.() ?? found.uid);
}

/** Returns the bytes available to this process on the file system that contains `path`. */
export async function freeBytesAt(path: string): Promise<number> {
  const stats = await nodeFs.promises.statfs(path);
  return stats.bavail * blockBytesOf(stats);
}

/**
 * Returns the unit of the counts from statfs, which is `frsize`. Node 26.0 reports only `bsize`, the preferred size of a
 * transfer. That is the same on most file systems, but far larger on virtiofs.
 */
function blockBytesOf({ frsize, bsize }: { readonly frsize?: number; readonly bsize: number }): number {
  return frsize ?? bsize;
}

/** Returns the contents of Linux's /proc/self/limits, or "" on other systems. */
export function processLimitsText(): string {
  try {
    return nodeFs.readFileSync("/proc/self/limits", "latin1");
  } catch {
    return "";
  }
}

/**
 * Number of file descriptors that are kept in reserve for storage. Four operations may each need a file and
 * its directory: writing the write-ahead log, and writing, reading and removing a snapshot.
 */
const RESERVED_MAX = 8;
/**
 * Delay before a file operation is retried when the process has run out of file descriptors, including the
 * spare ones kept for storage, in milliseconds.
 */
const WAIT_MS = 50;
const WAITS_MAX = 200;
const REFILL_MS = 1_000;

const reserved: number[] = [];
let refilling: NodeJS.Timeout | undefined;

/**
 * Runs an operation that needs a file descriptor. If the process has none left, closes one of the spare
 * descriptors kept for this purpose and retries.
 *
 * @param runAsync - The operation in its normal, asynchronous form.
 * @param runSync - The same operation in synchronous form. The retry uses it, so that a new connection cannot
 *   take the freed descriptor first.
 */
async function withDescriptor<T>(runAsync: () => Promise<T>, runSync: () => T): Promise<T> {
  if (reserved.length < RESERVED_MAX && refilling === undefined) refill();
  try {
    return await runAsync();
  } catch (error) {
    if (!isExhausted(error)) throw error;
  }
  for (let waits = 0; ; waits++) {
    const spare = reserved.pop();
    if (spare !== undefined) nodeFs.closeSync(spare);
    try {
      return runSync();
    } catch (error) {
      if (!isExhausted(error) || waits >= WAITS_MAX) throw error;
    } finally {
      // Refill the reserve immediately, because the operation may have closed its descriptor already.
      refill();
    }
    if (reserved.length === 0) await sleep(WAIT_MS);
  }
}

/**
 * Closes a file descriptor. If storage is short of spare descriptors, immediately reopens the freed one as a
 * spare, before a new connection can take it.
 */
function closeDescriptor(descriptor: number): Promise<void> {
  if (refilling === undefined) {
    return new Promise((resolve, reject) => {
      nodeFs.close(descriptor, (error) => (error ? reject(error) : resolve()));
    });
  }
  return new Promise((resolve) => {
    nodeFs.closeSync(descriptor);
    refill();
    resolve();
  });
}

function isExhausted(error: unknown): boolean {
  const code = errorCode(error);
  return code === "EMFILE" || code === "ENFILE";
}

/**
 * Opens spare file descriptors for storage until there are enough. If the process runs out of descriptors
 * first, tries again later.
 */
function refill(): void {
  clearTimeout(refilling);
  refilling = undefined;
  try {
    while (reserved.length < RESERVED_MAX) reserved.push(nodeFs.openSync(devNull, "r"));
  } catch {
    refilling = setTimeout(refill, REFILL_MS).unref();
  }
}

/** Returns the text of a file in /proc or /sys, or an empty string if it cannot be read. */
export function readKernelFile(path: string): string {
  try {
    return nodeFs.readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
