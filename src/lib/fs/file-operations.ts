/** Higher-level file operations built on the `Fs` interface. */

import { dirname, resolve } from "node:path";
import { pauseAfterWork, type Throttle } from "../async/throttle.ts";
import { errorCode, type Fs, type FsFile } from "./fs.ts";

const ZERO_CHUNK_BYTES = 1 << 18;
const zeros = Buffer.alloc(ZERO_CHUNK_BYTES);
/** Number of bytes that are truncated at a time when a large file is deleted gradually. */
const FREED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Sets the length of the pauses when a large file is deleted by truncating it in steps. Each pause lasts as
 * long as the preceding step, multiplied by this factor.
 */
const FREE_PAUSE_FACTOR = 4;
/**
 * The errors of a directory that this process may not open, or that is on a read-only file system such as SquashFS.
 */
const UNSYNCABLE_CODES = ["EACCES", "EPERM", "EINVAL", "EROFS"];

/**
 * Writes the buffers to the file, starting at `position`. This is the promise form of the callback-based
 * `FsFile.write`.
 */
export function writeFully(file: FsFile, buffers: readonly Uint8Array[], position: number): Promise<void> {
  return new Promise((resolve, reject) => {
    file.write(buffers, position, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

/**
 * Writes zeros over bytes [start, end). This allocates real blocks, so that later writes need not allocate
 * any. It writes 256 KiB at a time, because a larger burst would stall the syncs of other files.
 */
export async function writeZeros(
  file: FsFile,
  start: number,
  end: number,
  writeBytes = ZERO_CHUNK_BYTES,
): Promise<void> {
  for (let at = start; at < end; at += writeBytes) {
    const chunks: Uint8Array[] = [];
    for (let left = Math.min(writeBytes, end - at); left > 0; left -= ZERO_CHUNK_BYTES)
      chunks.push(zeros.subarray(0, left));
    await writeFully(file, chunks, at);
  }
}

/** Returns true if bytes [start, end) are all zero. */
export function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  return lastNonZero(bytes, start, end) < start;
}

/** Returns the position of the last non-zero byte in [start, end), or `start - 1` if there is none. */
export function lastNonZero(bytes: Uint8Array, start: number, end: number): number {
  let stop = end;
  while (stop - start >= ZERO_CHUNK_BYTES) {
    const from = stop - ZERO_CHUNK_BYTES;
    if (zeros.compare(bytes, from, stop) !== 0) break;
    stop = from;
  }
  while (stop > start && bytes[stop - 1] === 0) stop--;
  return stop - 1;
}

/** Reads a whole file. */
export async function readWhole(fs: Fs, path: string): Promise<Buffer> {
  const file = await fs.open(path, { access: "read" });
  try {
    const bytes = Buffer.allocUnsafeSlow(await file.size());
    const count = await file.read(bytes, 0);
    return bytes.subarray(0, count);
  } finally {
    await file.close();
  }
}

/** The most recently started change of each directory that `changeDurably` has not finished. */
const lastChanges = new WeakMap<Fs, Map<string, Promise<void>>>();

/**
 * Changes a directory and syncs it, after the earlier changes of that directory have finished.
 *
 * Changes must not overlap. A failed sync marks the directory as written, so an overlapping sync could succeed without
 * writing its own change. A change that follows the failure makes the kernel write the directory again.
 */
async function changeDurably(fs: Fs, directory: string, change: () => Promise<void>): Promise<void> {
  const changes = lastChanges.get(fs) ?? new Map<string, Promise<void>>();
  lastChanges.set(fs, changes);
  const earlier = changes.get(directory);
  const finished = Promise.withResolvers<void>();
  changes.set(directory, finished.promise);
  try {
    if (earlier !== undefined) await earlier;
    await change();
    await fs.syncDirectory(directory);
  } finally {
    if (changes.get(directory) === finished.promise) changes.delete(directory);
    finished.resolve();
  }
}

/** Renames a file or directory within its parent, so that the new name survives a power failure. */
export function renameDurably(fs: Fs, from: string, to: string): Promise<void> {
  return changeDurably(fs, dirname(to), () => fs.rename(from, to));
}

/**
 * Makes all names in a directory durable, even if an earlier sync of it has failed. The kernel then wrongly considers
 * the directory written, so this creates and removes the file `unusedPath` in it to force a new write.
 */
export function rewriteDirectory(fs: Fs, unusedPath: string): Promise<void> {
  return changeDurably(fs, dirname(unusedPath), async () => {
    await fs.removeTree(unusedPath);
    const file = await fs.open(unusedPath, { access: "create" });
    await file.close();
    await fs.removeTree(unusedPath);
  });
}

/**
 * Creates or replaces a small file atomically and durably: writes a temporary file, syncs it, renames it and
 * syncs the directory.
 */
export async function writeAtomically(fs: Fs, path: string, bytes: Uint8Array): Promise<void> {
  const temporary = `${path}.tmp`;
  await fs.removeTree(temporary);
  const file = await fs.open(temporary, { access: "create" });
  try {
    await writeFully(file, [bytes], 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await renameDurably(fs, temporary, path);
}

/** Removes a file, if it exists, so that a power failure does not bring it back. */
export function removeDurably(fs: Fs, path: string): Promise<void> {
  return changeDurably(fs, dirname(path), () => fs.removeTree(path));
}

/**
 * Creates a directory and its missing parents, so that they survive a power failure. Does nothing if the directory
 * has content. An empty one is synced again, because a killed process may have left it.
 */
export async function createDirectoryDurably(fs: Fs, path: string): Promise<void> {
  if ((await fs.stat(path))?.kind === "directory" && (await fs.readDirectory(path)).length > 0) return;
  const missing: string[] = [];
  // The path is not resolved, because the user may have no access to the ancestors of the working directory.
  for (let at = path; at !== dirname(at) && (await fs.stat(at)) === undefined; at = dirname(at))
    missing.push(at);
  try {
    await fs.createDirectory(path);
    await syncAncestors(fs, path);
  } catch (error) {
    // After a failed sync, the kernel writes a parent only if it changes again, so the next attempt must create these.
    for (const directory of missing) await fs.removeEmptyDirectory(directory).catch(() => undefined);
    throw error;
  }
}

/**
 * Durably renames an obsolete file to a temporary name, so that it can be deleted gradually, and returns the
 * new path. After a crash, what is left of the file is cleaned up like any other temporary file.
 */
export async function retire(fs: Fs, path: string): Promise<string> {
  const retired = `${path}.tmp`;
  await renameDurably(fs, path, retired);
  return retired;
}

/**
 * Deletes an obsolete file by truncating it a few MiB at a time. If `throttle` is given, it pauses between
 * the steps.
 *
 * Freeing a large file at once can stall WAL writes, because a file system mounted with "discard" blocks
 * syncs while it frees blocks.
 *
 * A file that has another hard link is only unlinked, because truncating it would destroy the other copy.
 */
export async function freeInSteps(fs: Fs, path: string, throttle?: Throttle): Promise<void> {
  const file = await fs.open(path, { access: "write" });
  try {
    for (let bytes = await file.size(); bytes > FREED_BYTES_MAX;) {
      if ((await fs.stat(path))?.linkCount !== 1) break;
      const fromMs = throttle?.clock.nowMs() ?? 0;
      bytes -= FREED_BYTES_MAX;
      await file.truncate(bytes);
      await file.sync();
      if (throttle !== undefined) await pauseAfterWork(throttle, fromMs, FREE_PAUSE_FACTOR);
    }
  } finally {
    await file.close();
  }
  await fs.unlink(path);
}

/**
 * Syncs the ancestors of `path` that can be synced, so that the path survives a power loss. A killed
 * process may have created these directories without syncing them.
 *
 * Do not resolve a relative path first. The user may be able to open its parents only by their relative names.
 */
export async function syncAncestors(fs: Fs, path: string): Promise<void> {
  const parent = dirname(path === "." ? resolve(path) : path);
  if (parent === path) return;
  try {
    await fs.syncDirectory(parent);
  } catch (error) {
    if (!UNSYNCABLE_CODES.includes(errorCode(error) ?? "")) throw error;
  }
  await syncAncestors(fs, parent);
}
