/**
 * A simulated file system that tracks which data is durable. Tests use it to inject crashes, torn writes,
 * failed syncs, full disks and file descriptor exhaustion.
 */

import { dirname, normalize, parse, sep } from "node:path";
import {
  DirectoryLocked,
  type FileStat,
  type Fs,
  type FsFile,
  type FsLock,
  type OpenOptions,
} from "../../../src/lib/fs/fs.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import {
  applied,
  applyNames,
  type Change,
  change,
  copyOf,
  type DirectoryNode,
  directoryNode,
  type FileNode,
  fileNode,
  type Node,
  sizeOf,
  survivingDirectory,
  tornChange,
} from "./disk-nodes.ts";

/**
 * What a crash does to data that has not been synced.
 *
 * - "clean": only the process is killed. The data stays in the page cache, where a later power loss can still
 *   destroy it.
 * - "dropped": all unsynced data is lost.
 * - "torn": some sectors or a prefix of each write survive, and so do some of the unsynced directory changes.
 */
export type CrashMode = "clean" | "dropped" | "torn";

export interface SimFsOptions {
  readonly seed: number;
  /**
   * Number of the operation (counted from 1) at which the file system crashes. That operation never
   * completes, and later ones have no effect.
   */
  readonly crashAt?: number;
  /** Number of the operation that fails, and its error code. */
  readonly failAt?: { readonly operation: number; readonly code: string };
  /**
   * Simulates the latency of an operation. By default, operations complete within the same event-loop
   * iteration.
   */
  readonly delay?: (operation: string) => Promise<void>;
}

/** A simulated system call error, with a `code` like Node's. */
export class SimFsError extends Error {
  override readonly name = "SimFsError";
  readonly code: string;

  constructor(code: string, operation: string, path: string) {
    super(`${code}: ${operation} ${path}`);
    this.code = code;
  }
}

/** Splits a path into its levels. The disk has one root, so it ignores the drive that Windows adds to a resolved path. */
function namesIn(path: string): string[] {
  return path
    .slice(parse(path).root.length)
    .replaceAll(sep, "/")
    .split("/")
    .filter((name) => name !== "");
}

/**
 * An in-memory `Fs` that loses unsynced data in a crash, like a real disk. The same seed and calls always
 * produce the same behaviour.
 */
export class SimFs implements Fs {
  /** Number of modifying operations so far. */
  operations = 0;
  /**
   * Maximum total size of all files, in bytes. A write that exceeds it stores the prefix that fits and fails
   * with ENOSPC.
   */
  capacityBytes = Number.POSITIVE_INFINITY;
  /**
   * Whether other processes have used up all file descriptors. If so, opening a file or directory fails with
   * EMFILE.
   */
  isWithoutDescriptors = false;
  /**
   * Returns whether the process itself has used up all file descriptors. A correct member never lets this
   * happen.
   */
  areDescriptorsTaken: () => boolean = () => false;
  readonly #options: SimFsOptions;
  readonly #prng: Prng;
  readonly #root: DirectoryNode;
  readonly #locks = new Map<string, symbol>();
  readonly #crash = Promise.withResolvers<void>();
  #isCrashed = false;
  #failNext: string | undefined;

  constructor(options: SimFsOptions, root = directoryNode()) {
    this.#options = options;
    this.#prng = createPrng(options.seed);
    this.#root = root;
  }

  /** Resolves when the file system crashes. */
  get crashed(): Promise<void> {
    return this.#crash.promise;
  }

  get isCrashed(): boolean {
    return this.#isCrashed;
  }

  crash(): void {
    this.#isCrashed = true;
    this.#crash.resolve();
  }

  /** Makes the next modifying operation fail with `code`. */
  failNext(code: string): void {
    this.#failNext = code;
  }

  /** Crashes the file system if it is still running, and returns it as the next process would find it. */
  reboot(mode: CrashMode, options: SimFsOptions): SimFs {
    this.crash();
    const found =
      mode === "clean"
        ? this.copy(options)
        : new SimFs(options, survivingDirectory(this.#root, mode, this.#prng));
    // Resource shortages caused by other processes on the host persist across the restart.
    found.capacityBytes = this.capacityBytes;
    found.isWithoutDescriptors = this.isWithoutDescriptors;
    return found;
  }

  /** Returns an independent copy of the current state. This file system keeps running. */
  copy(options: SimFsOptions): SimFs {
    return new SimFs(options, copyOf(this.#root, new Map()) as DirectoryNode);
  }

  /** Returns a copy of a file's content, for tests that corrupt the file. */
  contentOf(path: string): Buffer {
    return Buffer.from(this.#fileAt(path, "read").content);
  }

  /** Creates or replaces a file, durably and immediately. */
  place(path: string, content: Uint8Array): void {
    const node = fileNode(Buffer.from(content));
    const { parent, name } = this.#locate(path, "place");
    parent.entries.set(name, node);
    parent.durable.set(name, node);
  }

  async open(path: string, options: OpenOptions): Promise<FsFile> {
    this.#checkDescriptors("open", path);
    if (options.access === "create") {
      await this.#begin("open", path, () => this.#create(path));
    }
    const node = this.#fileAt(path, "open");
    return new SimFile(this, node, path, options.access !== "read", options.durable === true);
  }

  async stat(path: string): Promise<FileStat | undefined> {
    const node = this.#find(path);
    if (node === undefined) return undefined;
    const sizeBytes = node.kind === "file" ? node.content.length : 0;
    return { kind: node.kind, sizeBytes, mode: node.mode, linkCount: 1 };
  }

  async isSameFile(first: string, second: string): Promise<boolean> {
    const node = this.#find(first);
    return node !== undefined && node === this.#find(second);
  }

  async readDirectory(path: string): Promise<string[]> {
    this.#checkDescriptors("readdir", path);
    return [...this.#directoryAt(path, "readdir").entries.keys()].sort();
  }

  async createDirectory(path: string): Promise<void> {
    const existing = this.#find(path);
    if (existing?.kind === "file") throw new SimFsError("EEXIST", "mkdir", path);
    if (existing !== undefined) return;
    await this.createDirectory(dirname(path));
    await this.#begin("mkdir", path, () => {
      const { parent, name } = this.#locate(path, "mkdir");
      change(parent, [[name, directoryNode()]]);
    });
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#begin("rename", from, () => {
      const source = this.#locate(from, "rename");
      const target = this.#locate(to, "rename");
      const node = source.parent.entries.get(source.name);
      if (node === undefined) throw new SimFsError("ENOENT", "rename", from);
      if (source.parent !== target.parent) throw new SimFsError("EXDEV", "rename", from);
      change(source.parent, [
        [source.name, undefined],
        [target.name, node],
      ]);
    });
  }

  async unlink(path: string): Promise<void> {
    await this.#begin("unlink", path, () => {
      const { parent, name } = this.#locate(path, "unlink");
      if (parent.entries.get(name)?.kind !== "file") throw new SimFsError("ENOENT", "unlink", path);
      change(parent, [[name, undefined]]);
    });
  }

  async removeEmptyDirectory(path: string): Promise<void> {
    await this.#begin("rmdir", path, () => {
      if (this.#directoryAt(path, "rmdir").entries.size > 0) throw new SimFsError("ENOTEMPTY", "rmdir", path);
      const { parent, name } = this.#locate(path, "rmdir");
      change(parent, [[name, undefined]]);
    });
  }

  async removeTree(path: string): Promise<void> {
    if (this.#find(path) === undefined) return;
    await this.#begin("rm", path, () => {
      const { parent, name } = this.#locate(path, "rm");
      change(parent, [[name, undefined]]);
    });
  }

  async restrictMode(path: string): Promise<void> {
    const node = this.#find(path);
    if (node === undefined) throw new SimFsError("ENOENT", "chmod", path);
    await this.#begin("chmod", path, () => {
      node.mode &= 0o700;
    });
  }

  get usedBytes(): number {
    return sizeOf(this.#root);
  }

  /** Returns the total size of the files under a directory, in bytes. */
  bytesIn(path: string): number {
    return sizeOf(this.#directoryAt(path, "readdir"));
  }

  /** Whether operations may fail for lack of disk space or file descriptors. */
  get isShort(): boolean {
    return this.capacityBytes !== Number.POSITIVE_INFINITY || this.isWithoutDescriptors;
  }

  endShortage(): void {
    this.capacityBytes = Number.POSITIVE_INFINITY;
    this.isWithoutDescriptors = false;
  }

  async freeBytes(): Promise<number> {
    return this.capacityBytes === Number.POSITIVE_INFINITY
      ? this.capacityBytes
      : this.capacityBytes - this.usedBytes;
  }

  async totalBytes(): Promise<number> {
    return this.capacityBytes;
  }

  /** Returns how many of `growthBytes` additional bytes do not fit on the disk. */
  missingBytes(growthBytes: number): number {
    if (growthBytes <= 0 || this.capacityBytes === Number.POSITIVE_INFINITY) return 0;
    const freeBytes = Math.max(0, this.capacityBytes - this.usedBytes);
    return Math.max(0, growthBytes - freeBytes);
  }

  #checkDescriptors(operation: string, path: string): void {
    if (this.isWithoutDescriptors || this.areDescriptorsTaken())
      throw new SimFsError("EMFILE", operation, path);
  }

  async syncDirectory(path: string): Promise<void> {
    this.#checkDescriptors("open", path);
    const node = this.#directoryAt(path, "fsync");
    const pending = [...node.pending];
    const settle = (count: number): void => {
      node.pending = node.pending.filter((names) => !pending.includes(names));
      for (const names of pending.slice(0, count)) applyNames(node.durable, names);
      node.clean.push(...pending.slice(count));
    };
    const onFailure = (prng: Prng): void => settle(prng.below(pending.length + 1));
    await this.perform("fsync", path, () => undefined, onFailure);
    settle(pending.length);
  }

  async lock(path: string): Promise<FsLock> {
    this.#checkDescriptors("open", path);
    // The real implementation writes the lock file before it knows whether it gets the lock, so a full disk
    // fails first.
    if (this.missingBytes(1) > 0) throw new SimFsError("ENOSPC", "write", path);
    await this.assertUnlocked(path);
    const own = Symbol(path);
    this.#locks.set(normalize(path), own);
    return {
      isHeld: async () => this.#locks.get(normalize(path)) === own,
      release: async () => {
        if (this.#locks.get(normalize(path)) === own) this.#locks.delete(normalize(path));
      },
    };
  }

  async assertUnlocked(path: string): Promise<void> {
    if (this.#locks.has(normalize(path))) throw new DirectoryLocked(path, process.pid);
  }

  /**
   * Simulates a process on another host taking over the lock because it cannot see that the owner is alive.
   */
  takeLock(path: string): void {
    this.#locks.set(normalize(path), Symbol("another's"));
  }

  /** Performs an operation that has no effect if it fails. See `perform()`. */
  async #begin(operation: string, path: string, effect: () => void): Promise<void> {
    await this.perform(operation, path, effect, undefined);
  }

  /**
   * Counts an operation, runs `effect`, and resolves after the simulated latency, unless a failure or crash
   * is due. A failing operation runs `onFailure` instead of `effect`. Public only for `SimFile`.
   */
  perform(
    operation: string,
    path: string,
    effect: () => void,
    onFailure: ((prng: Prng) => void) | undefined,
  ): Promise<void> {
    if (this.#isCrashed) return new Promise(() => undefined);
    this.operations++;
    const { failAt, delay } = this.#options;
    const code = failAt?.operation === this.operations ? failAt.code : this.#failNext;
    if (code !== undefined) {
      this.#failNext = undefined;
      onFailure?.(this.#prng);
      return Promise.reject(new SimFsError(code, operation, path));
    }
    try {
      effect();
    } catch (error) {
      return Promise.reject(error);
    }
    if (this.#options.crashAt !== this.operations) {
      const done = delay?.(operation) ?? Promise.resolve();
      return done.then(() => (this.#isCrashed ? new Promise<void>(() => undefined) : undefined));
    }
    this.crash();
    return new Promise(() => undefined);
  }

  #create(path: string): void {
    const { parent, name } = this.#locate(path, "open");
    if (parent.entries.has(name)) throw new SimFsError("EEXIST", "open", path);
    change(parent, [[name, fileNode(Buffer.alloc(0))]]);
  }

  #find(path: string): Node | undefined {
    let node: Node | undefined = this.#root;
    for (const name of namesIn(path)) {
      if (node?.kind !== "directory") return undefined;
      node = node.entries.get(name);
    }
    return node;
  }

  #locate(path: string, operation: string): { parent: DirectoryNode; name: string } {
    const names = namesIn(path);
    const parent = this.#find(names.slice(0, -1).join("/"));
    if (parent?.kind !== "directory") throw new SimFsError("ENOENT", operation, path);
    return { parent, name: names.at(-1)! };
  }

  #fileAt(path: string, operation: string): FileNode {
    const node = this.#find(path);
    if (node?.kind !== "file") throw new SimFsError(node ? "EISDIR" : "ENOENT", operation, path);
    return node;
  }

  #directoryAt(path: string, operation: string): DirectoryNode {
    const node = this.#find(path);
    if (node?.kind !== "directory") throw new SimFsError(node ? "ENOTDIR" : "ENOENT", operation, path);
    return node;
  }
}

class SimFile implements FsFile {
  readonly #fs: SimFs;
  readonly #node: FileNode;
  readonly #path: string;
  readonly #isWritable: boolean;
  readonly #isDurable: boolean;
  #isClosed = false;

  constructor(fs: SimFs, node: FileNode, path: string, isWritable: boolean, isDurable: boolean) {
    this.#fs = fs;
    this.#node = node;
    this.#path = path;
    this.#isWritable = isWritable;
    this.#isDurable = isDurable;
  }

  write(buffers: readonly Uint8Array[], position: number, done: (error: Error | undefined) => void): void {
    const bytes = Buffer.concat(buffers);
    const written = { at: position, bytes };
    const put = (change: Change): void => {
      this.#check(this.#isWritable, "write");
      this.#node.content = applied(this.#node.content, change);
      this.#node.pending.push(change);
    };
    const putWhatFits = (): void => {
      const missingBytes = this.#fs.missingBytes(position + bytes.length - this.#node.content.length);
      if (missingBytes === 0) {
        put(written);
        return;
      }
      const fittingBytes = bytes.length - missingBytes;
      if (fittingBytes > 0) put({ at: position, bytes: bytes.subarray(0, fittingBytes) });
      throw new SimFsError("ENOSPC", "write", this.#path);
    };
    const onFailure = (prng: Prng): void => {
      // A failed write may have written a prefix of the data.
      const isCut = !this.#isDurable || prng.below(2) === 0;
      put(isCut ? { at: position, bytes: bytes.subarray(0, prng.below(bytes.length + 1)) } : written);
      // Otherwise the write's sync failed. Reads return all of the data, but no later sync makes it durable.
      if (!isCut) this.#loseSilently([written], prng);
    };
    const finished = this.#fs.perform("write", this.#path, putWhatFits, onFailure);
    finished.then(
      () => {
        if (this.#isDurable) this.#settleThrough(written);
        done(undefined);
      },
      (error: Error) => done(error),
    );
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    this.#check(true, "read");
    const source = this.#node.content.subarray(position, position + target.length);
    target.set(source);
    return source.length;
  }

  async size(): Promise<number> {
    this.#check(true, "fstat");
    return this.#node.content.length;
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#fs.perform(
      "ftruncate",
      this.#path,
      () => {
        this.#check(this.#isWritable, "ftruncate");
        const change: Change = { sizeBytes };
        this.#node.content = applied(this.#node.content, change);
        this.#node.pending.push(change);
      },
      undefined,
    );
  }

  async sync(): Promise<void> {
    const pending = [...this.#node.pending];
    const onFailure = (prng: Prng): void => this.#loseSilently(pending, prng);
    await this.#fs.perform("fdatasync", this.#path, () => this.#check(true, "fdatasync"), onFailure);
    this.#settle(pending);
  }

  async close(): Promise<void> {
    this.#check(true, "close");
    this.#isClosed = true;
  }

  /**
   * Models a failed sync, after which the kernel marks the pages clean no matter how much of them reached the
   * disk.
   */
  #loseSilently(changes: readonly Change[], prng: Prng): void {
    const node = this.#node;
    for (const change of changes) node.durable = tornChange(node.durable, change, prng);
    node.pending = node.pending.filter((change) => !changes.includes(change));
  }

  /**
   * Makes a write durable, along with older truncations and overlapping writes, because the disk receives
   * whatever the page cache holds.
   */
  #settleThrough(written: Extract<Change, { at: number }>): void {
    const { pending } = this.#node;
    const older = pending.slice(0, pending.indexOf(written));
    const isOverwritten = (change: Change): boolean =>
      "sizeBytes" in change ||
      (change.at < written.at + written.bytes.length && written.at < change.at + change.bytes.length);
    this.#settle([...older.filter(isOverwritten), written]);
  }

  #settle(changes: readonly Change[]): void {
    for (const change of changes) this.#node.durable = applied(this.#node.durable, change);
    this.#node.pending = this.#node.pending.filter((change) => !changes.includes(change));
  }

  #check(isAllowed: boolean, operation: string): void {
    if (!isAllowed || this.#isClosed) throw new SimFsError("EBADF", operation, this.#path);
  }
}
