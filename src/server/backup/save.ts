/** Writes a backup stream to a file or another destination, atomically and only after validating it. */

import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { renameDurably, writeFully } from "../../lib/fs/file-operations.ts";
import { errorCode, type Fs, type FsFile } from "../../lib/fs/fs.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import { BackupFile, type PipedBackup } from "./backup-file.ts";
import { FileDigest } from "./file-digest.ts";
import { type BackupReport, inspectBackup } from "./reader.ts";

/**
 * A backup file is written and synced in batches of at most this many bytes. One large sync at the end would stall
 * the write-ahead log of a member that uses the same disk, and a write for each message would be slow.
 */
const UNSYNCED_BYTES_MAX = 1 << 20;

/**
 * Writes a backup to a temporary file next to `path`, syncs and validates it, and renames it to `path`,
 * replacing any existing file. The temporary file is removed on failure.
 *
 * @throws UsageError if the file cannot be created, and StorageFailure if the disk fails or the backup is
 *   corrupt. Errors from `blocks` propagate.
 */
export async function saveBackup(
  fs: Fs,
  path: string,
  blocks: AsyncIterable<Uint8Array>,
  signal?: AbortSignal,
): Promise<BackupReport> {
  const found = await fs.stat(path);
  if (found !== undefined && found.kind !== "file") {
    throw new UsageError(
      `${path} is ${found.kind === "directory" ? "a directory" : "not a regular file"}`,
      "Pass a file path in an existing directory, or - to write the snapshot to stdout.",
    );
  }
  const tempPath = `${path}.${secretUint32().toString(16).padStart(8, "0")}.part`;
  let file: FsFile;
  try {
    file = await fs.open(tempPath, { access: "create" });
  } catch (error) {
    throw cannotCreate(path, error);
  }
  try {
    let report: BackupReport;
    try {
      const digest = new FileDigest();
      const sizeBytes = await write(file, path, blocks, digest);
      report = await inspectBackup(new BackupFile(path, sizeBytes, file, signal, digest));
    } finally {
      await file.close();
    }
    await guardWrites(path, () => renameDurably(fs, tempPath, path));
    return report;
  } catch (error) {
    // Report the original error, even if the cleanup fails too.
    await fs.unlink(tempPath).catch(() => undefined);
    throw error;
  }
}

/**
 * Buffers a backup in `scratchDirectory`, validates it, and only then passes it to `write`. This serves a destination from
 * which the backup cannot be read back, such as an encrypted one. A slow destination then does not delay the member either.
 * Returns the result of `write`.
 */
export async function saveValidated<Result>(
  fs: Fs,
  scratchDirectory: string,
  backup: PipedBackup,
  write: (blocks: AsyncIterable<Uint8Array>, report: BackupReport) => Promise<Result>,
): Promise<Result> {
  const copy = await BackupFile.ofPipe(fs, scratchDirectory, backup);
  try {
    const report = await inspectBackup(copy);
    return await write(copy.blocks(), report);
  } finally {
    await copy.close();
  }
}

/**
 * Writes a stream of backup data to `file` and syncs it to disk. Each batch is written, synced and hashed while the next one
 * arrives. Returns the number of bytes written.
 */
async function write(
  file: FsFile,
  path: string,
  blocks: AsyncIterable<Uint8Array>,
  digest: FileDigest,
): Promise<number> {
  let position = 0;
  const flush = async (batch: Uint8Array[], batchBytes: number): Promise<void> => {
    if (batchBytes > 0) await writeFully(file, batch, position);
    await file.sync();
    position += batchBytes;
    await digest.follow(file, position);
  };
  let flushing = Promise.resolve();
  let batch: Uint8Array[] = [];
  let batchBytes = 0;
  try {
    for await (const block of blocks) {
      if (batchBytes + block.length > UNSYNCED_BYTES_MAX) {
        await flushing;
        flushing = guardWrites(path, () => flush(batch, batchBytes));
        // The error is thrown when the next batch waits for this one.
        flushing.catch(() => undefined);
        batch = [];
        batchBytes = 0;
      }
      batch.push(block);
      batchBytes += block.length;
    }
  } catch (error) {
    // The caller closes the file.
    await flushing.catch(() => undefined);
    throw error;
  }
  await flushing;
  await guardWrites(path, () => flush(batch, batchBytes));
  return position;
}

/** Converts an operating system error from creating `path` into an error with advice for the user. */
export function cannotCreate(path: string, error: unknown): unknown {
  const code = errorCode(error);
  if (code === undefined || !(error instanceof Error)) return error;
  if (code === "ENOSPC" || code === "EIO" || code === "EDQUOT") return failedWrite(path, error);
  return new UsageError(
    `cannot create ${path}: ${error.message}`,
    "Check that the directory exists and that this user can write to it.",
  );
}

async function guardWrites(path: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    throw errorCode(error) === undefined || !(error instanceof Error) ? error : failedWrite(path, error);
  }
}

function failedWrite(path: string, error: Error): StorageFailure {
  return new StorageFailure(
    `cannot write ${path}: ${error.message}`,
    "Free space on that file system or save to another one. An existing file with this name is replaced " +
      "only by a complete backup.",
    { cause: error },
  );
}
