/** Writes and reads one snapshot file. The format is in layout.ts and stream.ts. */

import { dirname } from "node:path";
import { freeInSteps, renameDurably, writeFully } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import { limits } from "../../../lib/limits.ts";
import type { SnapshotHeader } from "./layout.ts";
import { encodeSnapshot, readSnapshot, type SnapshotContent } from "./stream.ts";

/**
 * A snapshot's data is written and synced whenever at least this many bytes have accumulated. A sync of the
 * write-ahead log waits for the disk's pending writes, so syncing a whole snapshot at the end would stall the
 * log for tens of milliseconds or more.
 */
const WRITE_BYTES = 1 << 18;
/**
 * Replaces `WRITE_BYTES` for an urgent snapshot. Each write takes an event-loop iteration, in which clients can write
 * megabytes, so small writes would let the store grow faster than it is saved.
 */
const URGENT_WRITE_BYTES = 4 << 20;
const READ_BYTES = 1 << 20;
/** While a snapshot is written, free disk space is checked at intervals of about this many bytes. */
const SPACE_CHECK_BYTES = 4 << 20;

/** The final and temporary paths of a snapshot file that is being written. */
export interface SnapshotTarget {
  readonly path: string;
  /**
   * The temporary path of the snapshot file while it is being written. Each attempt to write the file uses a
   * different path.
   */
  readonly tempPath: string;
  /**
   * True if a newer attempt to write the same snapshot file has started. The older attempt must then not
   * rename its temporary file to the final name.
   */
  isSuperseded: boolean;
}

/**
 * Writes a snapshot file atomically and durably. The data goes to a temporary file, which is then renamed,
 * and the directory is synced. Empty chunks of data are skipped. On failure, the temporary file is removed.
 *
 * @returns The size of the file in bytes.
 * @throws If the file system fails, if reading `chunks` fails, or if a newer attempt to write the same file
 *   has started. Throws ENOSPC if too little disk space would be left for the write-ahead log.
 */
export async function writeSnapshotFile(
  fs: Fs,
  target: SnapshotTarget,
  header: SnapshotHeader,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  isUrgent: () => boolean,
): Promise<number> {
  const { path, tempPath } = target;
  const file = await fs.open(tempPath, { access: "create", durable: true });
  try {
    let sizeBytes: number;
    try {
      const pieces = encodeSnapshot(header, chunks);
      sizeBytes = await writePieces(file, pieces, isUrgent, () => assertFreeSpace(fs, dirname(path)));
    } finally {
      await file.close();
    }
    if (target.isSuperseded)
      throw new Error(
        `stopped writing the snapshot ${path}: a newer attempt to write the same file has superseded this one`,
      );
    await renameDurably(fs, tempPath, path);
    return sizeBytes;
  } catch (error) {
    // If the removal fails, the next startup removes the file.
    await freeInSteps(fs, tempPath).catch(() => undefined);
    throw error;
  }
}

/**
 * Throws ENOSPC if writing `bytes` more would use the disk space that is reserved for the write-ahead log.
 */
export async function assertFreeSpace(fs: Fs, directory: string, bytes = 0): Promise<void> {
  const freeBytes = await fs.freeBytes(directory);
  if (freeBytes >= bytes + limits.snapshotSpareBytes) return;
  const text =
    bytes === 0
      ? `ENOSPC: ${freeBytes} bytes are free on the disk, and ${limits.snapshotSpareBytes} are reserved for the log`
      : `ENOSPC: ${freeBytes} bytes are free on the disk, the snapshot needs ${bytes}, and ${limits.snapshotSpareBytes} are reserved for the log`;
  throw Object.assign(new Error(text), { code: "ENOSPC" });
}

/**
 * Opens a snapshot file and validates its header. Throws StorageFailure if the header is corrupt or has an
 * unsupported format. File system errors pass through `toFailure`, also those that occur while the chunks are read.
 */
export async function openSnapshotFile(
  fs: Fs,
  path: string,
  toFailure: (error: unknown) => unknown,
): Promise<SnapshotContent> {
  return await readSnapshot(readBlocks(fs, path, toFailure), path);
}

/** Reads a file in blocks, each in a newly allocated buffer. */
async function* readBlocks(
  fs: Fs,
  path: string,
  toFailure: (error: unknown) => unknown,
): AsyncGenerator<Uint8Array, void> {
  let file: FsFile | undefined;
  try {
    file = await fs.open(path, { access: "read" });
    yield* blocksOf(file, await file.size());
  } catch (error) {
    throw toFailure(error);
  } finally {
    await file?.close();
  }
}

/**
 * Reads the first `sizeBytes` of a file in blocks, each in a newly allocated buffer. Reads one block ahead of
 * the consumer.
 */
export async function* blocksOf(
  file: Pick<FsFile, "read">,
  sizeBytes: number,
): AsyncGenerator<Uint8Array, void> {
  let readAhead: Promise<Uint8Array> | undefined;
  try {
    for (let at = 0; at < sizeBytes;) {
      const block = await (readAhead ?? readBlock(file, at, sizeBytes));
      if (block.length === 0) return;
      at += block.length;
      readAhead = at < sizeBytes ? readBlock(file, at, sizeBytes) : undefined;
      // Avoid an unhandled rejection. The error is thrown when the next iteration awaits the block.
      readAhead?.catch(() => {});
      yield block;
    }
  } finally {
    await readAhead?.catch(() => {});
  }
}

async function readBlock(file: Pick<FsFile, "read">, at: number, sizeBytes: number): Promise<Uint8Array> {
  const block = Buffer.allocUnsafeSlow(Math.min(READ_BYTES, sizeBytes - at));
  return block.subarray(0, await file.read(block, at));
}

async function writePieces(
  file: FsFile,
  pieces: AsyncIterable<Uint8Array>,
  isUrgent: () => boolean,
  assertFreeSpace: () => Promise<void>,
): Promise<number> {
  let buffers: Uint8Array[] = [];
  let gathered = 0;
  let position = 0;
  let checkedUpTo = 0;
  const flush = async (): Promise<void> => {
    if (position + gathered > checkedUpTo) {
      await assertFreeSpace();
      checkedUpTo = position + gathered + SPACE_CHECK_BYTES;
    }
    await writeFully(file, buffers, position);
    position += gathered;
    buffers = [];
    gathered = 0;
  };
  for await (const piece of pieces) {
    buffers.push(piece);
    gathered += piece.length;
    if (gathered >= (isUrgent() ? URGENT_WRITE_BYTES : WRITE_BYTES)) await flush();
  }
  if (gathered > 0) await flush();
  return position;
}
