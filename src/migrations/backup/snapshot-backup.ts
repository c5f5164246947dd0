/**
 * The first release wrote a backup as a snapshot file of format 1. It has the header and the chunks of today's snapshot files. Its
 * last chunk is a note about the backup, and the SHA-256 at its end covers all other bytes, as in etcd's backups.
 */

import { decoder, type Reader } from "../../codec/index.ts";
import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { FsFile } from "../../lib/fs/fs.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { commandText } from "../../lib/text/command-text.ts";
import {
  type BackupMetadata,
  clusterVersionKnown,
  decodeStateChunk,
  type StateChunk,
  type StateMeta,
} from "../../server/state/index.ts";
import { decodeSnapshotHeader, type SnapshotHeader } from "../../server/storage/index.ts";

const MAGIC = "MSTOSNAP";
const FORMAT = 1;
/** The magic, the format and the size of the header. */
const PREAMBLE_BYTES = 16;
/** The size of a chunk and its checksum, which continues from the checksum before it. */
const CHUNK_HEADER_BYTES = 8;
const NOTE_TAG = 0x22;

type Source = Pick<FsFile, "read"> & { readonly name: string; readonly sizeBytes: number };

interface Frame {
  readonly position: number;
  readonly sizeBytes: number;
}

export interface SnapshotBackup {
  readonly header: SnapshotHeader;
  readonly meta: StateMeta;
  readonly note: BackupMetadata | undefined;
  /** The leases, and then the records. Iteration throws DecodeError. */
  readonly chunks: AsyncGenerator<StateChunk, void>;
}

/**
 * Returns whether a file that starts with these bytes is such a backup.
 * @throws StorageFailure if it is a snapshot file of another format, which only members write.
 */
export function isSnapshotBackup(name: string, start: Buffer): boolean {
  if (start.length < PREAMBLE_BYTES || start.toString("latin1", 0, MAGIC.length) !== MAGIC) return false;
  const format = start.readUInt32LE(MAGIC.length);
  if (format === FORMAT) return true;
  throw new StorageFailure(
    `${name} does not start with the header of an etcd database: it is a member's snapshot file of format ${format}, and not a backup`,
    `Use another backup, or make one from the stopped member with "${commandText("snapshot save", "FILE", ["--data-dir", "DIR"])}".`,
  );
}

/** Reads the metadata of a backup. The caller verifies the SHA-256. Throws DecodeError. */
export async function readSnapshotBackup(file: Source): Promise<SnapshotBackup> {
  const headerBytes = (await bytesAt(file, 0, PREAMBLE_BYTES)).readUInt32LE(12);
  const start = await bytesAt(file, 0, Math.max(headerBytes, PREAMBLE_BYTES));
  if (start.readUInt32LE(start.length - 4) !== crc32(start, 0, 0, start.length - 4))
    throw new DecodeError("header checksum mismatch");
  const frames: Frame[] = [];
  for (let position = headerBytes; ;) {
    const sizeBytes = (await bytesAt(file, position, CHUNK_HEADER_BYTES)).readUInt32LE(0);
    if (sizeBytes === 0) break;
    frames.push({ position, sizeBytes });
    position += CHUNK_HEADER_BYTES + sizeBytes;
  }
  const checksums = [start.readUInt32LE(start.length - 4)];
  for (const { position } of frames) checksums.push((await bytesAt(file, position + 4, 4)).readUInt32LE(0));
  const dataOf = async (at: number): Promise<Buffer> => {
    const { position, sizeBytes } = frames[at]!;
    const bytes = await bytesAt(file, position, CHUNK_HEADER_BYTES + sizeBytes);
    const data = bytes.subarray(CHUNK_HEADER_BYTES);
    if (crc32(data, crc32(bytes, checksums[at], 0, 4)) !== checksums[at + 1])
      throw new DecodeError(`checksum mismatch in chunk ${at}`);
    return data;
  };
  const meta = frames.length === 0 ? undefined : decodeStateChunk(await dataOf(0)).meta;
  if (meta === undefined) throw new DecodeError("the file contains no state");
  const note = decodeNote(await dataOf(frames.length - 1));
  async function* chunks(): AsyncGenerator<StateChunk, void> {
    for (let at = 1; at < frames.length - (note ? 1 : 0); at++) yield decodeStateChunk(await dataOf(at));
  }
  return {
    header: decodeSnapshotHeader(start, file.name),
    meta: {
      ...meta,
      clusterVersion: clusterVersionKnown,
      timeline: { records: [], pending: undefined, fingerprint: "" },
    },
    note,
    chunks: chunks(),
  };
}

async function bytesAt(file: Source, position: number, sizeBytes: number): Promise<Buffer> {
  // The size is checked first, so that a wrong one cannot exhaust the memory.
  const bytes = position + sizeBytes <= file.sizeBytes ? Buffer.allocUnsafe(sizeBytes) : undefined;
  if (bytes !== undefined && (await file.read(bytes, position)) === sizeBytes) return bytes;
  throw new DecodeError(`the file ends before byte ${position + sizeBytes}`);
}

const decodeNote = decoder((reader: Reader): BackupMetadata | undefined =>
  reader.hasMore && reader.tag() === NOTE_TAG ? reader.message(readNote) : undefined,
);

function readNote(reader: Reader): BackupMetadata {
  const note = { storageVersion: "", productVersion: "", takenAtMs: 0, memberName: "" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) note.storageVersion = reader.text();
    else if (tag === 0x12) note.productVersion = reader.text();
    else if (tag === 0x18) note.takenAtMs = reader.int64();
    else if (tag === 0x22) note.memberName = reader.text();
    else reader.skip(tag);
  }
  return note;
}
