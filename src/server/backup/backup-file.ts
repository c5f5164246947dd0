/**
 * The input layer for reading backups. It lets the backup code treat a file and data piped to stdin in the
 * same way.
 */

import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { writeFully } from "../../lib/fs/file-operations.ts";
import { errorCode, type Fs, type FsFile } from "../../lib/fs/fs.ts";
import { secretUint32 } from "../../lib/secure-random.ts";

/** Random access to the bytes of a backup, from a file or from stdin. The caller must close it. */
export class BackupFile {
  /** Name of the backup in error messages: its path, or "stdin". */
  readonly name: string;
  readonly sizeBytes: number;
  readonly #file: Pick<FsFile, "read" | "close">;
  readonly #signal: AbortSignal | undefined;

  /** Wraps an open file. Reads fail once `signal` is aborted. */
  constructor(
    name: string,
    sizeBytes: number,
    file: Pick<FsFile, "read" | "close">,
    signal: AbortSignal | undefined,
  ) {
    this.name = name;
    this.sizeBytes = sizeBytes;
    this.#file = file;
    this.#signal = signal;
  }

  /**
   * Opens the backup named on the command line: a file path, or "-" for stdin. Throws if the backup cannot be
   * read.
   */
  static async named(
    fs: Fs,
    path: string,
    takeStdin: () => Readable,
    signal?: AbortSignal,
  ): Promise<BackupFile> {
    if (path !== "-") return BackupFile.open(fs, path, signal);
    const stdin = takeStdin();
    signal?.addEventListener("abort", () => stdin.destroy(), { once: true });
    return BackupFile.ofPipe(fs, tmpdir(), { name: "stdin", blocks: stdin, signal });
  }

  /**
   * Opens a backup file. Throws UsageError if the path is missing, is not a regular file or lacks read
   * permission, and StorageFailure if opening fails in another way. Errors from looking up the path, such as
   * an inaccessible parent directory, are passed on unchanged.
   */
  static async open(fs: Fs, path: string, signal?: AbortSignal): Promise<BackupFile> {
    const found = await fs.stat(path);
    if (found?.kind === "directory") {
      throw new UsageError(
        `${path} is a directory`,
        "Pass a file that was created by metastore snapshot save.",
      );
    }
    if (found?.kind === "other") {
      throw new UsageError(
        `${path} is not a regular file`,
        "To read the snapshot from a pipe, pass - and send it to stdin.",
      );
    }
    try {
      const file = await fs.open(path, { access: "read" });
      return new BackupFile(path, await file.size(), file, signal);
    } catch (error) {
      const code = errorCode(error);
      if (code === "ENOENT" || code === "EACCES" || code === "ENOTDIR") {
        const reason = (error as Error).message;
        throw new UsageError(`cannot read ${path}: ${reason}`, "Check the path and its permissions.");
      }
      throw cannotRead(path, error);
    }
  }

  /**
   * Copies a piped backup to a temporary file in `directory`, because reading a bbolt database needs random
   * access. Throws StorageFailure on a system error, such as a full disk. Other errors of the input stream
   * are rethrown.
   */
  static async ofPipe(fs: Fs, directory: string, { name, blocks, signal }: PipedBackup): Promise<BackupFile> {
    const path = join(directory, `metastore-${secretUint32().toString(16).padStart(8, "0")}.tmp`);
    let file: FsFile | undefined;
    let sizeBytes = 0;
    try {
      file = await fs.open(path, { access: "create" });
      await fs.unlink(path);
      for await (const block of blocks) {
        signal?.throwIfAborted();
        await writeFully(file, [block], sizeBytes);
        sizeBytes += block.length;
      }
      return new BackupFile(name, sizeBytes, file, signal);
    } catch (error) {
      await file?.close();
      if (errorCode(error) === undefined || signal?.aborted === true) throw error;
      throw new StorageFailure(
        `cannot buffer the snapshot from ${name} in ${directory}: ${(error as Error).message}`,
        "Free space in that directory, set TMPDIR to another one, or save the snapshot to a file and pass its path.",
        { cause: error },
      );
    }
  }

  /**
   * Reads bytes of the backup at `position` into `target`, and returns how many were read. Throws
   * StorageFailure on a disk error.
   */
  async read(target: Uint8Array, position: number): Promise<number> {
    this.#signal?.throwIfAborted();
    try {
      return await this.#file.read(target, position);
    } catch (error) {
      throw cannotRead(this.name, error);
    }
  }

  async close(): Promise<void> {
    await this.#file.close();
  }
}

export interface PipedBackup {
  readonly name: string;
  readonly blocks: AsyncIterable<Uint8Array>;
  readonly signal?: AbortSignal | undefined;
}

function cannotRead(name: string, error: unknown): unknown {
  if (errorCode(error) === undefined || !(error instanceof Error)) return error;
  return new StorageFailure(`cannot read ${name}: ${error.message}`, "Check the disk.", { cause: error });
}
