/**
 * Encodes and decodes the parts of a snapshot file, which holds a member's state at one Raft log index.
 * All numbers are little-endian.
 *
 * - Header: magic (8 bytes), version u32, header size u32, cluster id u64, member id u64, snapshot record,
 *   checksum u32.
 * - Chunk: size u32, checksum u32, data. The checksum covers the size and the data, and continues from the
 *   previous checksum.
 * - Footer: zero u32, checksum u32, chunk count u64, total data size u64, digest.
 *
 * The digest is the SHA-256 of everything except the chunks' data, which the checksums protect.
 */

import { DecodeError, StorageFailure } from "../../../lib/errors.ts";
import { crc32 } from "../../../lib/hash/crc32.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import { digestBytes } from "../../util/sha256.ts";
import { recoveryHint } from "../recovery-hint.ts";
import {
  decodeRecords,
  encodeSnapshotRecord,
  readUint64,
  snapshotRecordBytes,
  writeUint64,
} from "../wal/index.ts";

const FORMAT_VERSION = 2;
export const chunkHeaderBytes = 8;
export const footerBytes = 24 + digestBytes;
/** Byte offset of the SHA-256 digest within the footer of a snapshot file. */
export const footerDigestAt = 24;
/**
 * Combined size of the first three fields of a snapshot file: magic number, format version and header size.
 * They have the same offsets in all format versions.
 */
export const preambleBytes = 16;

const MAGIC = Buffer.from("MSTOSNAP", "latin1");
const FIXED_BYTES = preambleBytes + 16;
const HEADER_BYTES_MAX = 1 << 20;

export interface SnapshotHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly metadata: SnapshotMetadata;
}

export function encodeSnapshotHeader({ clusterId, memberId, metadata }: SnapshotHeader): Buffer {
  const bytes = Buffer.alloc(FIXED_BYTES + snapshotRecordBytes(metadata) + 4);
  MAGIC.copy(bytes);
  bytes.writeUInt32LE(FORMAT_VERSION, 8);
  bytes.writeUInt32LE(bytes.length, 12);
  bytes.writeBigUInt64LE(clusterId, 16);
  bytes.writeBigUInt64LE(memberId, 24);
  const end = encodeSnapshotRecord(bytes, FIXED_BYTES, metadata);
  bytes.writeUInt32LE(crc32(bytes, 0, 0, end), end);
  return bytes;
}

/**
 * Validates the first 16 bytes of a snapshot and returns the header size that they declare. Throws
 * StorageFailure naming `path`.
 */
export function snapshotHeaderBytes(preamble: Buffer, path: string): number {
  if (preamble.length < preambleBytes || preamble.compare(MAGIC, 0, MAGIC.length, 0, MAGIC.length) !== 0) {
    throw corruptSnapshot(path, "the file does not start with the snapshot magic number");
  }
  const version = preamble.readUInt32LE(8);
  if (version !== FORMAT_VERSION) {
    throw new StorageFailure(
      `${path} has snapshot format ${version}, but this MetaStore reads only format ${FORMAT_VERSION}`,
      "Either another version of MetaStore wrote the file (start that version), or the file is corrupt.",
    );
  }
  const bytes = preamble.readUInt32LE(12);
  if (bytes < FIXED_BYTES + 4 || bytes > HEADER_BYTES_MAX) {
    throw corruptSnapshot(path, `the snapshot header declares an invalid size of ${bytes} bytes for itself`);
  }
  return bytes;
}

/** Decodes a snapshot header. Throws StorageFailure if it is corrupt. */
export function decodeSnapshotHeader(bytes: Buffer, path: string): SnapshotHeader {
  const end = bytes.length - 4;
  if (bytes.readUInt32LE(end) !== headerChecksum(bytes)) {
    throw corruptSnapshot(path, "header checksum mismatch");
  }
  let metadata: SnapshotMetadata | undefined;
  const reject = (): never => {
    throw new DecodeError("the file header contains a record other than the snapshot's Raft metadata");
  };
  const sink = {
    snapshotRecord: (decoded: SnapshotMetadata) => {
      metadata = decoded;
    },
    hardState: reject,
    entry: reject,
  };
  try {
    decodeRecords(bytes, FIXED_BYTES, end, sink);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruptSnapshot(path, error.message, { cause: error });
  }
  if (metadata === undefined)
    throw corruptSnapshot(
      path,
      "the file header lacks the snapshot's Raft metadata (index, term and membership)",
    );
  return { clusterId: bytes.readBigUInt64LE(16), memberId: bytes.readBigUInt64LE(24), metadata };
}

/**
 * Computes the checksum of a snapshot file's header. The checksum of the file's first data chunk continues
 * from this value.
 */
export function headerChecksum(header: Buffer): number {
  return crc32(header, 0, 0, header.length - 4);
}

/**
 * Encodes the 8 bytes that precede a data chunk in a snapshot file: the size of `data` and a checksum. The
 * file's footer starts with the same 8 bytes, encoded for empty `data`.
 */
export function encodeChunkHeader(data: Uint8Array, checksum: number): Buffer {
  const bytes = Buffer.alloc(chunkHeaderBytes);
  bytes.writeUInt32LE(data.length, 0);
  bytes.writeUInt32LE(crc32(data, crc32(bytes, checksum, 0, 4)), 4);
  return bytes;
}

/** Encodes the footer of a snapshot file, without the SHA-256 digest at its end. */
export function encodeFooter(checksum: number, chunkCount: number, dataBytes: number): Buffer {
  const bytes = Buffer.alloc(footerDigestAt);
  encodeChunkHeader(new Uint8Array(0), checksum).copy(bytes);
  writeUint64(bytes, 8, chunkCount);
  writeUint64(bytes, 16, dataBytes);
  return bytes;
}

/** Decodes the number of data chunks and their total size from the footer of a snapshot file. */
export function decodeFooterCounts(footer: Buffer): { chunkCount: number; dataBytes: number } {
  return { chunkCount: readUint64(footer, 8), dataBytes: readUint64(footer, 16) };
}

export function corruptSnapshot(path: string, what: string, options?: ErrorOptions): StorageFailure {
  return new StorageFailure(
    `the snapshot is corrupt: ${path}: ${what}`,
    `The member cannot rebuild its state without this snapshot. Check the disk for errors. ${recoveryHint()}`,
    options,
  );
}
