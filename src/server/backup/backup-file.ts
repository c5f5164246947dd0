/**
 * The input layer for reading backups. It lets the backup code treat a file and a stream, such as stdin, in the
 * same way.
 */

import { type Cipher, createCipheriv } from "node:crypto";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { writeFully } from "../../lib/fs/file-operations.ts";
import { errorCode, type Fs, type FsFile } from "../../lib/fs/fs.ts";
import { secretBytes, secretUint32 } from "../../lib/secure-random.ts";
import { blocksOf } from "../storage/index.ts";

const AES_BLOCK_BYTES = 16;

/** Random access to the bytes of a backup, from a file or a stream. The caller must close it. */
export class BackupFile {
  /** Name of the backup in error messages: its path, its URL or "stdin". */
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
   *
   * The copy is encrypted with a key that is never stored, so that a backup which is otherwise kept encrypted
   * does not remain in the free blocks of a disk.
   */
  static async ofPipe(fs: Fs, directory: string, { name, blocks, signal }: PipedBackup): Promise<BackupFile> {
    const path = join(directory, `metastore-${secretUint32().toString(16).padStart(8, "0")}.tmp`);
    let file: FsFile | undefined;
    let sizeBytes = 0;
    const key = secretBytes(32);
    try {
      const cipher = cipherAt(key, 0);
      file = await fs.open(path, { access: "create" });
      await fs.unlink(path);
      for await (const block of blocks) {
        signal?.throwIfAborted();
        await writeFully(file, [cipher.update(block)], sizeBytes);
        sizeBytes += block.length;
      }
      return new BackupFile(name, sizeBytes, decrypting(file, key), signal);
    } catch (error) {
      await file?.close();
      if (errorCode(error) === undefined || signal?.aborted === true) throw error;
      throw new StorageFailure(
        `cannot buffer the snapshot from ${name} in ${directory}: ${(error as Error).message}`,
        directory === tmpdir()
          ? "Free space in that directory, or set TMPDIR to another one."
          : "Check that the directory exists, that this user can write to it, and that it has space for two backups.",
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
}

/** Returns AES in counter mode, advanced to a position in a file. In this mode, decrypting is the same as encrypting. */
function cipherAt(key: Buffer, position: number): Cipher {
  const counter = Buffer.alloc(AES_BLOCK_BYTES);
  counter.writeBigUInt64BE(BigInt(Math.floor(position / AES_BLOCK_BYTES)), 8);
  const cipher = createCipheriv("aes-256-ctr", key, counter);
  cipher.update(Buffer.alloc(position % AES_BLOCK_BYTES));
  return cipher;
}

function decrypting(file: FsFile, key: Buffer): Pick<FsFile, "read" | "close"> {
  return {
    async read(target, position) {
      const count = await file.read(target, position);
      target.set(cipherAt(key, position).update(target.subarray(0, count)));
      return count;
    },
    close: () => file.close(),
  };
}

function cannotRead(name: string, error: unknown): unknown {
  if (errorCode(error) === undefined || !(error instanceof Error)) return error;
  return new StorageFailure(`cannot read ${name}: ${error.message}`, "Check the disk.", { cause: error });
}
