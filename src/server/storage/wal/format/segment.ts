/**
 * The header and the file name of a segment, which is one file of the write-ahead log (see "Segment format"
 * in ../../DESIGN.md).
 */

import { StorageFailure } from "../../../../lib/errors.ts";
import { crc32 } from "../../../../lib/hash/crc32.ts";
import type { HardState } from "../../../raft/index.ts";
import { recoveryHint } from "../../recovery-hint.ts";
import { readUint64, sectorBytes, writeUint64 } from "./layout.ts";

/**
 * Version of the file format of write-ahead log segments. Files with a newer version are rejected. The magic
 * number, version and checksum have the same offsets in all versions.
 */
const segmentFormatVersion = 1;
/** Size of the header of a write-ahead log segment file, which is one disk sector. */
export const segmentHeaderBytes = sectorBytes;

const MAGIC = Buffer.from("MSTORWAL", "latin1");
const CHECKSUM_AT = segmentHeaderBytes - 4;

/** The header of a write-ahead log segment file. It occupies the first 512 bytes. */
export interface SegmentHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Sequence number of this segment file in the write-ahead log, starting at 0. */
  readonly sequence: number;
  /** The index that the next Raft entry would get at the time this write-ahead log segment was created. */
  readonly firstIndex: number;
  /** Size of the write-ahead log segment file, in bytes. The size is fixed when the file is created. */
  readonly sizeBytes: number;
  /**
   * A random salt for the checksums, chosen once per write-ahead log. It makes it hard for a client to store
   * data that recovery could mistake for a valid part of the log.
   */
  readonly salt: number;
  /**
   * Sequence number of the first data frame in this segment file. A data frame is a checksummed batch of
   * write-ahead log records.
   */
  readonly frameSequence: number;
  /**
   * The running checksum of the write-ahead log at the end of the previous segment file. It links this
   * segment to that one.
   */
  readonly chain: number;
  /**
   * The Raft hard state at the start of the segment. Repeating it here allows older segments to be deleted.
   */
  readonly hardState: HardState;
}

/** The parsed name of a segment file. */
export interface SegmentName {
  readonly name: string;
  readonly sequence: number;
  readonly firstIndex: number;
}

/**
 * Returns the checksum seed for the frame headers of one log segment. The seed is the checksum of the
 * segment's header, so a frame from another segment or log almost certainly fails its checksum.
 */
export function segmentSeed(header: Buffer): number {
  return header.readUInt32LE(CHECKSUM_AT);
}

/**
 * Returns the file name `<sequence>-<first index>.wal`, with 16 hexadecimal digits each so that names sort in
 * log order.
 */
export function segmentName(sequence: number, firstIndex: number): string {
  return `${hex(sequence)}-${hex(firstIndex)}.wal`;
}

/** Parses a segment's file name. Returns undefined for any other name. */
export function parseSegmentName(name: string): SegmentName | undefined {
  const match = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/.exec(name);
  if (match === null) return undefined;
  return { name, sequence: Number.parseInt(match[1]!, 16), firstIndex: Number.parseInt(match[2]!, 16) };
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const bytes = Buffer.alloc(segmentHeaderBytes);
  MAGIC.copy(bytes);
  bytes.writeUInt32LE(segmentFormatVersion, 8);
  bytes.writeUInt32LE(header.salt, 12);
  bytes.writeBigUInt64LE(header.clusterId, 16);
  bytes.writeBigUInt64LE(header.memberId, 24);
  writeUint64(bytes, 32, header.sequence);
  writeUint64(bytes, 40, header.firstIndex);
  writeUint64(bytes, 48, header.sizeBytes);
  writeUint64(bytes, 56, header.frameSequence);
  bytes.writeUInt32LE(header.chain, 64);
  writeUint64(bytes, 72, header.hardState.term);
  bytes.writeBigUInt64LE(header.hardState.vote, 80);
  writeUint64(bytes, 88, header.hardState.commit);
  bytes.writeUInt32LE(crc32(bytes, 0, 0, CHECKSUM_AT), CHECKSUM_AT);
  return bytes;
}

/**
 * Decodes a segment header. Throws StorageFailure, naming `path`, if the header is truncated, has a wrong
 * magic number or checksum, or has a newer format.
 */
export function decodeSegmentHeader(bytes: Buffer, path: string): SegmentHeader {
  if (bytes.length < segmentHeaderBytes) {
    throw corruptSegment(
      path,
      `the file has ${bytes.length} bytes, less than the ${segmentHeaderBytes} bytes of a segment header`,
    );
  }
  if (bytes.compare(MAGIC, 0, MAGIC.length, 0, MAGIC.length) !== 0) {
    throw corruptSegment(path, "at byte 0: the file does not start with the magic number of a log segment");
  }
  const version = bytes.readUInt32LE(8);
  const isIntact = crc32(bytes, 0, 0, CHECKSUM_AT) === bytes.readUInt32LE(CHECKSUM_AT);
  if (isIntact && version > segmentFormatVersion) {
    throw new StorageFailure(
      `${path} has log format ${version}, but this version of MetaStore reads only formats up to ${segmentFormatVersion}`,
      "The data was written by a newer MetaStore. Start that version or a later one.",
    );
  }
  if (!isIntact) throw corruptSegment(path, "at byte 0: segment header checksum mismatch");
  return {
    salt: bytes.readUInt32LE(12),
    clusterId: bytes.readBigUInt64LE(16),
    memberId: bytes.readBigUInt64LE(24),
    sequence: readUint64(bytes, 32),
    firstIndex: readUint64(bytes, 40),
    sizeBytes: readUint64(bytes, 48),
    frameSequence: readUint64(bytes, 56),
    chain: bytes.readUInt32LE(64),
    hardState: {
      term: readUint64(bytes, 72),
      vote: bytes.readBigUInt64LE(80),
      commit: readUint64(bytes, 88),
    },
  };
}

/**
 * Returns the error that reports a corrupt segment file of the write-ahead log. `what` describes the
 * corruption.
 */
export function corruptSegment(path: string, what: string, options?: ErrorOptions): StorageFailure {
  return new StorageFailure(
    `the write-ahead log is corrupt: ${path}: ${what}`,
    `The corrupt part may contain acknowledged writes, so it is not repaired automatically. Do not delete or truncate the file. Check the disk for errors. ${recoveryHint()}`,
    options,
  );
}

function hex(value: number): string {
  return value.toString(16).padStart(16, "0");
}

/**
 * Returns whether a separate WAL directory (--wal-dir) may contain `name` in addition to the log: its owner and
 * lock files, the files of a mount point, and etcd's log after an import.
 */
export function isAuxiliaryFile(name: string): boolean {
  return /^(?:owner(?:\.tmp)?|lock(?:\..*)?|lost\+found|\..*|.*\.etcd)$/.test(name);
}
