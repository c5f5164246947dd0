/**
 * Keeps file creation out of the write path. The write-ahead log is a series of files called segments, and
 * needs a new segment whenever the current one is full.
 */

import { join } from "node:path";
import { writeZeros } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import type { Logger } from "../../../lib/logger.ts";

/** Size of a write of zeros that is not synced. Each write takes an event-loop iteration. */
const CACHED_WRITE_BYTES = 4 << 20;

/**
 * A preallocated file that will become the next segment of the write-ahead log. It is filled with zeros, has
 * a temporary name, and is open for durable writes.
 */
export interface PreparedFile {
  readonly file: FsFile;
  readonly path: string;
}

/**
 * Creates the next file of the write-ahead log in the background, so that the log can switch files without
 * waiting.
 *
 * The file is filled by writing zeros. If its space were only reserved, every later sync would also have to
 * write the file system's journal. A crash could then also leave the file shorter than its header says.
 */
export class SegmentPreparer {
  readonly #fs: Fs;
  readonly #log: Logger;
  readonly #directory: string;
  readonly #sizeBytes: number;
  #next: Promise<PreparedFile | undefined> | undefined;
  #counter = 0;

  constructor(fs: Fs, log: Logger, directory: string, sizeBytes: number) {
    this.#fs = fs;
    this.#log = log;
    this.#directory = directory;
    this.#sizeBytes = sizeBytes;
  }

  /**
   * Starts preallocating the next write-ahead log file in the background, unless that has already been
   * started.
   *
   * @param hasLargeFrames - If true, only the file's size is made durable. The zeros reserve its space, and are usually
   *   overwritten before the kernel writes them. That halves the bytes for the disk, which outweighs the journal's writes.
   */
  begin(hasLargeFrames = false): void {
    this.#next ??= this.#create(this.#sizeBytes, hasLargeFrames).catch((error: unknown) => {
      // This is not fatal yet. take() tries again, and the log fails only if that attempt fails too.
      this.#log.warn("could not preallocate the next write-ahead log segment; will retry when it is needed", {
        directory: this.#directory,
        error,
      });
      return undefined;
    });
  }

  /** Resolves with whether the next file is preallocated. After a failure, the next call tries again. */
  async prepare(): Promise<boolean> {
    this.begin();
    const next = this.#next;
    if ((await next) !== undefined) return true;
    if (this.#next === next) this.#next = undefined;
    return false;
  }

  /**
   * Returns a file of `sizeBytes` for the next write-ahead log segment. Uses the preallocated file if it has
   * that size, and otherwise creates a new one.
   */
  async take(sizeBytes: number): Promise<PreparedFile> {
    if (sizeBytes !== this.#sizeBytes) return this.#create(sizeBytes);
    const next = this.#next;
    this.#next = undefined;
    return (await next) ?? this.#create(sizeBytes);
  }

  /**
   * Closes and removes the preallocated segment file. If another process has taken over the directory
   * (`isTaken`), the file is only closed, because that process may now use the same file name.
   */
  async discard(isTaken = false): Promise<void> {
    const prepared = await this.#next;
    this.#next = undefined;
    if (prepared === undefined) return;
    await prepared.file.close();
    if (!isTaken) await this.#fs.unlink(prepared.path);
  }

  async #create(sizeBytes: number, hasLargeFrames = false): Promise<PreparedFile> {
    const path = join(this.#directory, `segment-${this.#counter++}.tmp`);
    const file = await this.#fs.open(path, { access: "create", durable: true });
    try {
      if (hasLargeFrames) {
        await file.truncate(sizeBytes);
        await file.sync();
        const cached = await this.#fs.open(path, { access: "write" });
        await writeZeros(cached, 0, sizeBytes, CACHED_WRITE_BYTES).finally(() => cached.close());
      } else await writeZeros(file, 0, sizeBytes);
      return { file, path };
    } catch (error) {
      await file.close();
      await this.#fs.removeTree(path);
      throw error;
    }
  }
}
