import { dirname } from "node:path";
import { freeInSteps, writeFully } from "../../../lib/fs/file-operations.ts";
import type { Fs, FsFile } from "../../../lib/fs/fs.ts";
import { limits } from "../../../lib/limits.ts";
import type { SnapshotHeader } from "./layout.ts";
import { encodeSnapshot, readSnapshot, type SnapshotContent } from "./stream.ts";

/**
 * Pieces gather up to this size, and are durable before the next ones are written: what a disk still has to do when the
 * log asks for a sync, the log waits for. All of a snapshot at its end would be tens of milliseconds, and more.
 */
const WRITE_BYTES = 1 << 18;
const READ_BYTES = 1 << 20;
/** What is free on the disk is looked at each time so much has been written. */
const ROOM_CHECK_BYTES = 4 << 20;

/** Where a snapshot goes. */
export interface SnapshotPlace {
  readonly path: string;
  /** Its name until it is whole; no other write's. */
  readonly draft: string;
  /** A later write has the same path: this one must not replace what that puts there. */
  isOvertaken: boolean;
}

/**
 * Writes a snapshot to its place, durably and whole or not at all: temporary name, rename, directory sync.
 * Resolves with its size in bytes. Empty chunks are dropped. Rejects with what the file system or `chunks` throws, with
 * ENOSPC where the log would be left without room, and when it was overtaken; nothing stays then.
 */
export async function writeSnapshotFile(
  fs: Fs,
  place: SnapshotPlace,
  header: SnapshotHeader,
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): Promise<number> {
  const { path, draft } = place;
  const file = await fs.open(draft, { access: "create", durable: true });
  try {
    let sizeBytes: number;
    try {
      const pieces = encodeSnapshot(header, chunks);
      sizeBytes = await writePieces(file, pieces, () => checkRoom(fs, dirname(path)));
    } finally {
      await file.close();
    }
    if (place.isOvertaken) throw new Error(`${path} is being written by a later one`);
    await fs.rename(draft, path);
    await fs.syncDirectory(dirname(path));
    return sizeBytes;
  } catch (error) {
    // What cannot be removed now, the next start removes.
    await freeInSteps(fs, draft).catch(() => undefined);
    throw error;
  }
}

/** Throws ENOSPC unless `bytes` more leave the log its room. */
export async function checkRoom(fs: Fs, directory: string, bytes = 0): Promise<void> {
  const freeBytes = await fs.freeBytes(directory);
  if (freeBytes >= bytes + limits.snapshotSpareBytes) return;
  const wanted = bytes === 0 ? "" : `, ${bytes} are wanted`;
  const text = `ENOSPC: ${freeBytes} bytes are free on the disk${wanted}, and the log needs ${limits.snapshotSpareBytes}`;
  throw Object.assign(new Error(text), { code: "ENOSPC" });
}

/** Reads the header; throws StorageFailure when it is damaged, and what the file system rejects with. */
export async function openSnapshotFile(fs: Fs, path: string): Promise<SnapshotContent> {
  return await readSnapshot(readBlocks(fs, path), path);
}

/** The content of a file in blocks, each with memory of its own. */
async function* readBlocks(fs: Fs, path: string): AsyncGenerator<Uint8Array, void> {
  const file = await fs.open(path, { access: "read" });
  try {
    yield* blocksOf(file, await file.size());
  } finally {
    await file.close();
  }
}

/** The first `sizeBytes` of a file in blocks, each with memory of its own. The next one is read while one is worked on. */
export async function* blocksOf(
  file: Pick<FsFile, "read">,
  sizeBytes: number,
): AsyncGenerator<Uint8Array, void> {
  let coming: Promise<Uint8Array> | undefined;
  try {
    for (let at = 0; at < sizeBytes; ) {
      const block = await (coming ?? readBlock(file, at, sizeBytes));
      if (block.length === 0) return;
      at += block.length;
      coming = at < sizeBytes ? readBlock(file, at, sizeBytes) : undefined;
      // Whoever goes on learns of a failure then.
      coming?.catch(() => {});
      yield block;
    }
  } finally {
    await coming?.catch(() => {});
  }
}

async function readBlock(file: Pick<FsFile, "read">, at: number, sizeBytes: number): Promise<Uint8Array> {
  const block = Buffer.allocUnsafeSlow(Math.min(READ_BYTES, sizeBytes - at));
  return block.subarray(0, await file.read(block, at));
}

async function writePieces(
  file: FsFile,
  pieces: AsyncIterable<Uint8Array>,
  checkRoom: () => Promise<void>,
): Promise<number> {
  let buffers: Uint8Array[] = [];
  let gathered = 0;
  let position = 0;
  let checkedUpTo = 0;
  const flush = async (): Promise<void> => {
    if (position + gathered > checkedUpTo) {
      await checkRoom();
      checkedUpTo = position + gathered + ROOM_CHECK_BYTES;
    }
    await writeFully(file, buffers, position);
    position += gathered;
    buffers = [];
    gathered = 0;
  };
  for await (const piece of pieces) {
    buffers.push(piece);
    gathered += piece.length;
    if (gathered >= WRITE_BYTES) await flush();
  }
  if (gathered > 0) await flush();
  return position;
}
