/**
 * The input layer for reading backups. It lets the backup code treat a file and a stream, such as stdin, in the
 * same way.
 */

import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { type FileCipher, newFileCipher } from "../../lib/fs/file-cipher.ts";
import { writeFully } from "../../lib/fs/file-operations.ts";
import { errorCode, type Fs, type FsFile } from "../../lib/fs/fs.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { isSnapshotBackup } from "../../migrations/backup/index.ts";
import { isBolt, metaPageBytes } from "../backup-format/index.ts";
import { blocksOf } from "../storage/index.ts";
import { corruptBackupError } from "./chunk-source.ts";
import { type Checksums, FileDigest } from "./file-digest.ts";

/** Maximum percentage of a disk's free space that the copy of a piped backup uses. A member may share that disk. */
const FREE_SPACE_PERCENT_MAX = 90;

/** Random access to the bytes of a backup, from a file or a stream. The caller must close it. */
export class BackupFile {
  /** Name of the backup in error messages: its path, its URL or "stdin". */
  readonly name: string;
  readonly sizeBytes: number;
  readonly #file: Pick<FsFile, "read" | "close">;
  readonly #signal: AbortSignal | undefined;
  readonly #digest: FileDigest;

  /**
   * Wraps an open file. Reads fail once `signal` is aborted.
   * @param digest - The digest that has followed the file while it was written.
   */
  constructor(
    name: string,
    sizeBytes: number,
    file: Pick<FsFile, "read" | "close">,
    signal: AbortSignal | undefined,
    digest = new FileDigest(),
  ) {
    this.name = name;
    this.sizeBytes = sizeBytes;
    this.#file = file;
    this.#signal = signal;
    this.#digest = digest;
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
        `Pass a file that was created by ${commandText("snapshot save")}.`,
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
   * access. The copy is encrypted. Throws StorageFailure on a system error, if the stream is not a database, or if
   * it would nearly fill the disk, as a small compressed file can. Other errors of the input stream are rethrown.
   */
  static async ofPipe(
    fs: Fs,
    directory: string,
    { name, blocks, signal, isEncrypted }: PipedBackup,
  ): Promise<BackupFile> {
    const path = join(directory, `metastore-${secretUint32().toString(16).padStart(8, "0")}.tmp`);
    let file: FsFile | undefined;
    let sizeBytes = 0;
    let start = Buffer.alloc(0);
    const cipher = newFileCipher();
    const digest = new FileDigest();
    try {
      file = await fs.open(path, { access: "create" });
      await fs.unlink(path);
      const copy = decrypting(file, cipher);
      // Some file systems report no size, or a size of 0.
      const freeBytes = (await fs.freeBytes(directory).catch(() => 0)) || Number.POSITIVE_INFINITY;
      for await (const block of blocks) {
        signal?.throwIfAborted();
        if (!isEncrypted && start.length < metaPageBytes) {
          start = Buffer.concat([start, block.subarray(0, metaPageBytes)]);
          if (start.length >= metaPageBytes) assertBackupHeader(name, start);
        }
        if (sizeBytes + block.length > (freeBytes * FREE_SPACE_PERCENT_MAX) / 100) {
          const reason = `it needs more than ${FREE_SPACE_PERCENT_MAX}% of the ${freeBytes} free bytes`;
          throw cannotBuffer(name, directory, new Error(reason));
        }
        await writeFully(file, [cipher(block, sizeBytes)], sizeBytes);
        sizeBytes += block.length;
        if (!isEncrypted) await digest.follow(copy, sizeBytes);
      }
      return new BackupFile(name, sizeBytes, copy, signal, digest);
    } catch (error) {
      await file?.close();
      // The error of a server that sends the blocks has a code too, but not one of the operating system.
      if (!/^E[A-Z]+$/.test(errorCode(error) ?? "") || signal?.aborted === true) throw error;
      throw cannotBuffer(name, directory, error as Error);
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

  /** Returns the checksums of the database, which is the first `databaseBytes` of the backup. */
  checksums(databaseBytes: number): Promise<Checksums> {
    return this.#digest.finish(this, databaseBytes);
  }

  /** Yields the bytes of the backup in order. */
  blocks(): AsyncIterable<Uint8Array> {
    return blocksOf(this, this.sizeBytes);
  }

  async close(): Promise<void> {
    await this.#file.close();
  }
}

export interface PipedBackup {
  readonly name: string;
  readonly blocks: AsyncIterable<Uint8Array>;
  readonly signal?: AbortSignal | undefined;
  /** True if the blocks are a backup in its encrypted form, which has no header to check. */
  readonly isEncrypted?: boolean;
}

/** Throws unless `start`, the first bytes of the file `name`, are those of a backup. */
export function assertBackupHeader(name: string, start: Buffer): void {
  if (!isBolt(start) && !isSnapshotBackup(name, start))
    throw corruptBackupError(name, "the file does not start with the header of an etcd database");
}

function cannotBuffer(name: string, directory: string, cause: Error): StorageFailure {
  return new StorageFailure(
    `cannot buffer the snapshot from ${name} in ${directory}: ${cause.message}`,
    directory === tmpdir()
      ? "Free space in that directory, or set TMPDIR to another one."
      : "Check that the directory exists, that this user can write to it, and that it has space for two backups.",
    { cause },
  );
}

function decrypting(file: FsFile, cipher: FileCipher): Pick<FsFile, "read" | "close"> {
  return {
    async read(target, position) {
      const count = await file.read(target, position);
      target.set(cipher(target.subarray(0, count), position));
      return count;
    },
    close: () => file.close(),
  };
}

function cannotRead(name: string, error: unknown): unknown {
  if (errorCode(error) === undefined || !(error instanceof Error)) return error;
  return new StorageFailure(`cannot read ${name}: ${error.message}`, "Check the disk.", { cause: error });
}
