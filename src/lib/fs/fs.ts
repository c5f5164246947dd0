import * as nodeFs from "node:fs";
import { dirname } from "node:path";
import { errorCode } from "../errors.ts";
import { closeDescriptor, withDescriptor } from "./fd-reserve.ts";
import { assertUnlocked, lockFile } from "./file-lock.ts";

export { errorCode } from "../errors.ts";
export { DirectoryLocked } from "./file-lock.ts";

/**
 * The file system as storage sees it; tests bring one that loses power (test/simulation/environment/disk.ts). All rejections are
 * errors with a `code` such as ENOENT or ENOSPC (see errorCode). Durability is never implied: contents need
 * `durable` or sync(), names need syncDirectory() of their directory.
 */
export interface Fs {
  open(path: string, options: OpenOptions): Promise<FsFile>;
  /** Undefined when there is nothing at `path`. */
  stat(path: string): Promise<FileStat | undefined>;
  /** The names in a directory, sorted. */
  readDirectory(path: string): Promise<string[]>;
  /** Creates the directory and those above it, mode 0700; no error when it exists. */
  createDirectory(path: string): Promise<void>;
  /** Replaces what is at `to`. */
  rename(from: string, to: string): Promise<void>;
  unlink(path: string): Promise<void>;
  /** Removes a file or a directory with all in it; no error when there is none. */
  removeTree(path: string): Promise<void>;
  /** Takes away what group and others may do. */
  restrictMode(path: string): Promise<void>;
  /** What is free on the file system of `path` for this user. */
  freeBytes(path: string): Promise<number>;
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(path: string): Promise<void>;
  /**
   * Locks the directory of `path` with an entry whose name begins with `path`. Rejects with DirectoryLocked if a live
   * process holds the lock. A stale or copied lock is removed.
   */
  lock(path: string): Promise<FsLock>;
  /** Rejects with DirectoryLocked when a live process holds the lock. Takes nothing: another may, as soon as it has looked. */
  assertUnlocked(path: string): Promise<void>;
}

export interface OpenOptions {
  /** "create": the file must not exist; mode 0600. "write": it must exist. */
  readonly access: "read" | "write" | "create";
  /** Each write is durable when it completes: by O_DSYNC, or by a sync after the write if that flag is not sufficient. */
  readonly durable?: boolean;
}

export interface FsFile {
  /**
   * Writes all bytes of the buffers, one after the other, from `position`. `done` is called exactly once, never
   * before write() returns. The buffers must not change until then.
   */
  write(buffers: readonly Uint8Array[], position: number, done: (error: Error | undefined) => void): void;
  /** Fills `target` from `position`; returns how many bytes there were, fewer only at the end of the file. */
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
  /** Returns false if a process on another host, which cannot see that this one is alive, has taken the lock. */
  isHeld(): Promise<boolean>;
  release(): Promise<void>;
}

/** Largest single read or write; Linux stops at 2 GiB less a page. */
const TRANSFER_BYTES_MAX = 0x4000_0000;

/** The real file system. */
export class NodeFs implements Fs {
  /** The flag that makes each write durable, or undefined if each write needs a separate sync. */
  readonly #durableFlag: number | undefined;

  constructor(platform = process.platform) {
    // On macOS only fcntl(F_FULLFSYNC) flushes the drive's cache. libuv uses it for fsync and fdatasync; O_DSYNC does not.
    this.#durableFlag = platform === "darwin" ? undefined : nodeFs.constants.O_DSYNC;
  }

  async open(path: string, options: OpenOptions): Promise<FsFile> {
    const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = nodeFs.constants;
    const durableFlag = this.#durableFlag;
    let flags = options.access === "read" ? O_RDONLY : O_RDWR;
    if (options.access === "create") flags |= O_CREAT | O_EXCL;
    const isDurable = options.durable === true;
    if (isDurable) flags |= durableFlag ?? 0;
    const fd = await openDescriptor(path, flags);
    return new NodeFile(fd, isDurable && durableFlag === undefined);
  }

  async stat(path: string): Promise<FileStat | undefined> {
    try {
      const stat = await nodeFs.promises.stat(path);
      const kind = stat.isFile() ? "file" : stat.isDirectory() ? "directory" : "other";
      return { kind, sizeBytes: stat.size, mode: stat.mode & 0o777, linkCount: stat.nlink };
    } catch (error) {
      if (errorCode(error) === "ENOENT" || errorCode(error) === "ENOTDIR") return undefined;
      throw error;
    }
  }

  async readDirectory(path: string): Promise<string[]> {
    const names = await withDescriptor(
      () => nodeFs.promises.readdir(path),
      () => nodeFs.readdirSync(path),
    );
    return names.sort();
  }

  /** One level at a time: what Node has for all of them never ends where a file system takes no directory and says ENOENT, as /proc. */
  async createDirectory(path: string): Promise<void> {
    const isThere = async (directory: string): Promise<boolean> =>
      (await this.stat(directory))?.kind === "directory";
    const make = async (): Promise<void> => {
      try {
        await nodeFs.promises.mkdir(path, { mode: 0o700 });
      } catch (error) {
        if (!(await isThere(path))) throw error;
      }
    };
    try {
      await make();
    } catch (error) {
      if (errorCode(error) !== "ENOENT") throw error;
      const parent = dirname(path);
      if (!(await isThere(parent))) await this.createDirectory(parent);
      // Also where it was there already: somebody else may have made it just now.
      await make();
    }
  }

  rename(from: string, to: string): Promise<void> {
    return nodeFs.promises.rename(from, to);
  }

  unlink(path: string): Promise<void> {
    return nodeFs.promises.unlink(path);
  }

  removeTree(path: string): Promise<void> {
    return nodeFs.promises.rm(path, { recursive: true, force: true });
  }

  async restrictMode(path: string): Promise<void> {
    const { mode } = await nodeFs.promises.stat(path);
    await nodeFs.promises.chmod(path, mode & 0o700);
  }

  async freeBytes(path: string): Promise<number> {
    const { bavail, bsize } = await nodeFs.promises.statfs(path);
    return bavail * bsize;
  }

  async syncDirectory(path: string): Promise<void> {
    // Windows cannot open directories; its file systems make names durable by themselves.
    if (process.platform === "win32") return;
    const directory = new NodeFile(await openDescriptor(path, nodeFs.constants.O_RDONLY), false);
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
}

function openDescriptor(path: string, flags: number): Promise<number> {
  const mode = 0o600;
  const later = (): Promise<number> =>
    new Promise((resolve, reject) => {
      nodeFs.open(path, flags, mode, (error, opened) => (error ? reject(error) : resolve(opened)));
    });
  return withDescriptor(later, () => nodeFs.openSync(path, flags, mode));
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

  /** Writes from byte `skip` of buffer `first`; the kernel may take only part of a write. */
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

  /** As sync(), with what the file system knows of it besides: of a directory, its names. */
  syncAll(): Promise<void> {
    return new Promise((resolve, reject) => {
      nodeFs.fsync(this.#fd, (error) => (error ? reject(error) : resolve()));
    });
  }

  close(): Promise<void> {
    return closeDescriptor(this.#fd);
  }
}

/** Copies a file. If `isImmutable`, a symbolic link is made instead where the file system allows it. */
export async function copyOrLink(from: string, to: string, isImmutable: boolean): Promise<void> {
  const copy = (): Promise<void> => nodeFs.promises.copyFile(from, to);
  await (isImmutable ? nodeFs.promises.symlink(from, to).catch(copy) : copy());
}

/** What this process may still write to the file system that `path` is on. */
export async function freeBytesAt(path: string): Promise<number> {
  const { bavail, bsize } = await nodeFs.promises.statfs(path);
  return bavail * bsize;
}

/** Linux's table of the limits of this process; "" on another system. */
export function processLimitsText(): string {
  try {
    return nodeFs.readFileSync("/proc/self/limits", "latin1");
  } catch {
    return "";
  }
}
