/**
 * Defines how the disk engine represents its data as keys and values in RocksDB. This is an on-disk format,
 * so changes affect existing data directories.
 */

import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY, sliceOf, writeInto } from "../../../lib/bytes.ts";
import { StorageFailure } from "../../../lib/errors.ts";
import { type RecordStamp, recordOf, type VersionedRecord } from "../engine.ts";
import { payloadBytesOf } from "../record-cost.ts";
import { recoveryHint } from "../recovery-hint.ts";

/**
 * The kinds of entry in the RocksDB database, each identified by a letter. A "record" below is one put or
 * delete of a key, and `sub` is its position within its revision.
 *
 * Each RocksDB key except `rootKey` starts with a 4-byte number that identifies one copy of the data. This
 * lets an incoming snapshot be stored alongside the data that it will replace. The letter and these fields
 * follow:
 *
 * - `N key`: the newest record of each live key, with its value unless that is large (packed/large-values.ts)
 * - `R modRevision sub`: every record, with its key and value, or a block of deletions (packed/deletion-block.ts)
 * - `P key modRevision sub`: an index of superseded records and tombstones, for reads at past revisions
 * - `G modRevision sub kind`: records that become removable when the compact revision reaches modRevision
 * - `A lease key`: the live keys attached to each lease
 * - `C key`: the number of live keys from this key up to the key of the next C entry
 * - `S name`: state machine data other than the key-value history
 *
 * Numbers are big-endian. `modRevision` and `lease` take 8 bytes, `sub` 4 and `kind` 1. In P, a zero byte in
 * the key is escaped as 00 01 and the key ends with 00 00, so that no encoded key is a prefix of another.
 */
export const space = {
  newest: "N",
  records: "R",
  oldVersions: "P",
  garbage: "G",
  attachments: "A",
  counts: "C",
  side: "S",
} as const;
export type Space = (typeof space)[keyof typeof space];

/**
 * The RocksDB key of the database's top-level metadata. All other keys start with a number that identifies
 * one copy of the data, and this metadata says which copy is current.
 */
export const rootKey = Buffer.from("\xff\xff\xff\xffroot", "latin1");

/**
 * The reasons why compaction may remove a stored version of a key: a newer version superseded it, or it is a
 * tombstone older than the compact revision. The last two are the same reasons for a whole block of deletions.
 */
export const garbageKind = { superseded: 0, removal: 1, blockVersions: 2, blockTombstones: 3 } as const;

/** The first byte of a value in `R` or `P`. */
export const entryKind = { put: 0, tombstone: 1, block: 2 } as const;

/** Size from which a value is stored only in `R`, in bytes. Reading it by its key then takes a second lookup. */
export const LARGE_VALUE_BYTES = 8_192;

const PREFIX_BYTES = 5;
/** The end of an escaped key in `P`. */
const KEY_END = "\0\0";
export const POSITION_BYTES = 12;
const TWO_32 = 0x1_0000_0000;

/** The position of a record in the history: its revision and its index within that revision. */
export interface RecordPosition {
  readonly modRevision: number;
  readonly sub: number;
}

/**
 * Builds and parses the RocksDB keys of one copy of the member's data. All keys of a copy start with the same
 * number, called its generation. A restored snapshot is stored as a new copy, with a new number.
 */
export class DiskLayout {
  readonly generation: number;
  readonly #prefix: string;

  constructor(generation: number) {
    this.generation = generation;
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32BE(generation);
    this.#prefix = bytes.toString("latin1");
  }

  /**
   * Returns the inclusive lower bound of the RocksDB keys that hold one kind of entry, such as lease
   * attachments.
   */
  start(name: Space): Buffer {
    return Buffer.from(this.#prefix + name, "latin1");
  }

  end(name: Space): Buffer {
    return Buffer.from(this.#prefix + String.fromCharCode(name.charCodeAt(0) + 1), "latin1");
  }

  newest(key: ByteString): Buffer {
    const bytes = this.#allocate(space.newest, key.length);
    writeInto(bytes, key, PREFIX_BYTES);
    return bytes;
  }

  keyOfNewest(bytes: Buffer): ByteString {
    return sliceOf(bytes, PREFIX_BYTES, bytes.length);
  }

  record({ modRevision, sub }: RecordPosition): Buffer {
    const bytes = this.#allocate(space.records, POSITION_BYTES);
    writePosition(bytes, PREFIX_BYTES, modRevision, sub);
    return bytes;
  }

  positionOfRecord(bytes: Buffer): RecordPosition {
    return readPosition(bytes, PREFIX_BYTES);
  }

  oldVersion(key: ByteString, { modRevision, sub }: RecordPosition): Buffer {
    const name = escaped(key);
    const positionAt = PREFIX_BYTES + name.length + KEY_END.length;
    const bytes = this.#allocate(space.oldVersions, name.length + KEY_END.length + POSITION_BYTES);
    writeInto(bytes, name, PREFIX_BYTES);
    bytes[positionAt - 2] = 0;
    bytes[positionAt - 1] = 0;
    writePosition(bytes, positionAt, modRevision, sub);
    return bytes;
  }

  /** Returns the RocksDB key at which to start scanning for the old versions of the user key `key`. */
  oldVersionsStart(key: ByteString): Buffer {
    return Buffer.from(this.#prefix + space.oldVersions + escaped(key) + KEY_END, "latin1");
  }

  positionOfOldVersion(bytes: Buffer): RecordPosition {
    return readPosition(bytes, bytes.length - POSITION_BYTES);
  }

  keyOfOldVersion(bytes: Buffer): ByteString {
    return unescaped(sliceOf(bytes, PREFIX_BYTES, bytes.length - POSITION_BYTES));
  }

  garbage({ modRevision, sub }: RecordPosition, kind: number): Buffer {
    const bytes = this.#allocate(space.garbage, POSITION_BYTES + 1);
    writePosition(bytes, PREFIX_BYTES, modRevision, sub);
    bytes[PREFIX_BYTES + POSITION_BYTES] = kind;
    return bytes;
  }

  attachment(lease: bigint, key: ByteString): Buffer {
    const bytes = this.#allocate(space.attachments, 8 + key.length);
    bytes.writeBigUInt64BE(BigInt.asUintN(64, lease), PREFIX_BYTES);
    bytes.write(key, PREFIX_BYTES + 8, "latin1");
    return bytes;
  }

  attachmentOf(bytes: Buffer): { readonly lease: bigint; readonly key: ByteString } {
    return {
      lease: BigInt.asIntN(64, bytes.readBigUInt64BE(PREFIX_BYTES)),
      key: bytes.toString("latin1", PREFIX_BYTES + 8) as ByteString,
    };
  }

  count(key: ByteString): Buffer {
    return Buffer.from(this.#prefix + space.counts + key, "latin1");
  }

  side(name: Uint8Array): Buffer {
    return Buffer.concat([this.start(space.side), name]);
  }

  /**
   * Returns a RocksDB key without its 5-byte prefix. The prefix says which copy of the data the entry belongs
   * to and what kind of entry it is.
   */
  nameOf(bytes: Buffer): Buffer {
    return bytes.subarray(PREFIX_BYTES);
  }

  /** Allocates a RocksDB key and writes its prefix. The caller must fill the `restBytes` bytes that follow. */
  #allocate(name: Space, restBytes: number): Buffer {
    const bytes = Buffer.allocUnsafe(PREFIX_BYTES + restBytes);
    writeUint32(bytes, 0, this.generation);
    bytes[PREFIX_BYTES - 1] = name.charCodeAt(0);
    return bytes;
  }
}

/**
 * Returns the lower bound of the RocksDB keys of one copy of the member's data. `generation` is the number
 * with which all keys of that copy start.
 */
export function generationStart(generation: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(generation);
  return bytes;
}

function escaped(key: ByteString): ByteString {
  return key.includes("\0") ? (key.replaceAll("\0", "\0\x01") as ByteString) : key;
}

function unescaped(name: string): ByteString {
  const key = name.slice(0, -KEY_END.length);
  return (key.includes("\0") ? key.replaceAll("\0\x01", "\0") : key) as ByteString;
}

export function writePosition(bytes: Buffer, at: number, modRevision: number, sub: number): void {
  writeNumber(bytes, at, modRevision);
  writeUint32(bytes, at + 8, sub);
}

export function readPosition(bytes: Buffer, at: number): RecordPosition {
  if (at < 0 || at + POSITION_BYTES > bytes.length) throw corruptDatabase("a revision cannot be read");
  return { modRevision: readNumber(bytes, at), sub: readUint32(bytes, at + 8) };
}

function writeNumber(bytes: Buffer, at: number, value: number): void {
  writeUint32(bytes, at, Math.floor(value / TWO_32));
  writeUint32(bytes, at + 4, value);
}

function readNumber(bytes: Buffer, at: number): number {
  const high = readUint32(bytes, at);
  const low = readUint32(bytes, at + 4);
  // Floating-point arithmetic would make V8 box the numbers of every record and recompile the code that uses
  // records.
  return high === 0 ? low : high * TWO_32 + low;
}

/** Reads a lease id. Returns the constant `0n` for a key without a lease, which avoids allocating a bigint. */
function readLease(bytes: Buffer, at: number): bigint {
  return readUint32(bytes, at) === 0 && readUint32(bytes, at + 4) === 0 ? 0n : bytes.readBigInt64BE(at);
}

/** Writes a lease id. Most keys have none, and then need no arithmetic on bigints. */
function writeLease(bytes: Buffer, at: number, lease: bigint): void {
  if (lease === 0n) writeNumber(bytes, at, 0);
  else bytes.writeBigInt64BE(lease, at);
}

/** Writes the low 32 bits of an integer. Unlike Buffer's method, this does not validate its arguments. */
function writeUint32(bytes: Buffer, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Reads an unsigned 32-bit integer. The caller must have checked that the buffer is long enough. */
function readUint32(bytes: Buffer, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

const NEWEST_HEADER_BYTES = 36;
/** Offset of the byte that marks a reference in `N`. It is the first byte of createRevision, which no revision reaches. */
const REFERENCE_AT = 12;
const RECORD_HEADER_BYTES = 29;
const STAMP_HEADER_BYTES = 10;
/** The parts of the first byte of the version field. */
const stampBits = {
  authorKind: 0x0f,
  hasLastChange: 0x10,
  hasLongStreak: 0x20,
  hasStreak: 0x40,
  hasOperation: 0x80,
} as const;

export function stampBytesOf(stamp: RecordStamp | undefined): number {
  if (stamp === undefined) return 0;
  const { author, note, operation } = stamp;
  return STAMP_HEADER_BYTES + author.length + note.length + (operation ? 1 + operation.length : 0);
}

export function streakBitsOf({ stamp, streak = 0, lastChange }: VersionedRecord): number {
  if (stamp === undefined || streak === 0) return 0;
  if (streak >= TWO_32) return stampBits.hasLongStreak;
  return stampBits.hasStreak | (lastChange === undefined ? 0 : stampBits.hasLastChange);
}

export function streakBytesOf(bits: number): number {
  if (bits & stampBits.hasLongStreak) return 8;
  return (bits & stampBits.hasStreak ? 4 : 0) + (bits & stampBits.hasLastChange ? 24 : 0);
}

/**
 * Writes a record's version and its stamp, if it has one. The first byte of the version field, which no version
 * reaches, holds `stampBits`, or 0 without a stamp. The stamp's fields, with sizes in bytes, are the time (8),
 * the author's length (1), the note's length (1), then the author and the note. If the record has an operation, its length (1)
 * and its text follow. The streak (4, or 8 if it is long) comes next, unless it is 0. An unchanged put can end with the streak (8),
 * the time (8) and the two hashes (4 each) of the last real change.
 */
export function writeVersionAndStamp(
  bytes: Buffer,
  versionAt: number,
  stampAt: number,
  record: VersionedRecord,
): void {
  const { version, stamp, streak = 0, lastChange } = record;
  writeNumber(bytes, versionAt, version);
  if (stamp === undefined) return;
  const { author, note, operation } = stamp;
  const bits = streakBitsOf(record);
  bytes[versionAt] = stamp.authorKind | (operation ? stampBits.hasOperation : 0) | bits;
  writeNumber(bytes, stampAt, stamp.timeMs);
  bytes[stampAt + 8] = author.length;
  bytes[stampAt + 9] = note.length;
  if (author !== EMPTY) writeInto(bytes, author, stampAt + STAMP_HEADER_BYTES);
  if (note !== EMPTY) writeInto(bytes, note, stampAt + STAMP_HEADER_BYTES + author.length);
  if (operation) {
    const lengthAt = stampAt + STAMP_HEADER_BYTES + author.length + note.length;
    bytes[lengthAt] = operation.length;
    writeInto(bytes, operation, lengthAt + 1);
  }
  if (bits === 0) return;
  const streakAt = stampAt + stampBytesOf(stamp);
  if (bits & stampBits.hasLongStreak) writeNumber(bytes, streakAt, streak);
  else writeUint32(bytes, streakAt, streak);
  if (lastChange === undefined || !(bits & stampBits.hasLastChange)) return;
  writeNumber(bytes, streakAt + 4, lastChange.streak);
  writeNumber(bytes, streakAt + 12, lastChange.timeMs);
  writeUint32(bytes, streakAt + 20, lastChange.originHash);
  writeUint32(bytes, streakAt + 24, lastChange.authorHash);
}

/** Reads a number whose first byte is used for something else. */
function readFlaggedNumber(bytes: Buffer, at: number): number {
  const high = readUint32(bytes, at) & 0xff_ffff;
  const low = readUint32(bytes, at + 4);
  return high === 0 ? low : high * TWO_32 + low;
}

export function readStamp(bytes: Buffer, versionAt: number, stampAt: number): RecordStamp | undefined {
  const bits = bytes[versionAt]!;
  const authorKind = bits & stampBits.authorKind;
  if (authorKind === 0) return undefined;
  const authorAt = stampAt + STAMP_HEADER_BYTES;
  const noteAt = authorAt + (bytes[stampAt + 8] ?? 0);
  const noteEnd = noteAt + (bytes[stampAt + 9] ?? 0);
  const end = bits & stampBits.hasOperation ? noteEnd + 1 + (bytes[noteEnd] ?? 0) : noteEnd;
  if (end + streakBytesOf(bits) > bytes.length)
    throw corruptDatabase("the author or the note of a key version is truncated");
  const author = sliceOf(bytes, authorAt, noteAt);
  const timeMs = readNumber(bytes, stampAt);
  const note = noteAt === noteEnd ? EMPTY : sliceOf(bytes, noteAt, noteEnd);
  return end === noteEnd
    ? { authorKind, author, timeMs, note }
    : { authorKind, author, timeMs, note, operation: sliceOf(bytes, noteEnd + 1, end) };
}

export function readStreak(bytes: Buffer, bits: number, streakAt: number): number {
  if (bits & stampBits.hasLongStreak) return readNumber(bytes, streakAt);
  return bits & stampBits.hasStreak ? readUint32(bytes, streakAt) : 0;
}

function readLastChange(bytes: Buffer, bits: number, streakAt: number): VersionedRecord["lastChange"] {
  if (!(bits & stampBits.hasLastChange)) return undefined;
  return {
    streak: readNumber(bytes, streakAt + 4),
    timeMs: readNumber(bytes, streakAt + 12),
    originHash: readUint32(bytes, streakAt + 20),
    authorHash: readUint32(bytes, streakAt + 24),
  };
}

/**
 * Encodes the current version of a key as a RocksDB value. The fields, with sizes in bytes, are modRevision
 * (8), sub-revision (4), createRevision (8), version (8), lease id (8), then the stamp and the key's value. A large
 * value is replaced by its length (4).
 */
export function encodeNewest(record: VersionedRecord): Buffer {
  const { value } = record;
  const isReference = value.length >= LARGE_VALUE_BYTES;
  const valueAt = NEWEST_HEADER_BYTES + stampBytesOf(record.stamp) + streakBytesOf(streakBitsOf(record));
  const bytes = Buffer.allocUnsafe(valueAt + (isReference ? 4 : value.length));
  writePosition(bytes, 0, record.modRevision, record.sub);
  writeNumber(bytes, 12, record.createRevision);
  writeVersionAndStamp(bytes, 20, NEWEST_HEADER_BYTES, record);
  writeLease(bytes, 28, record.lease);
  if (isReference) {
    bytes[REFERENCE_AT] = 1;
    writeUint32(bytes, valueAt, value.length);
  } else writeInto(bytes, value, valueAt);
  return bytes;
}

/** Returns the length of the large value that a value from `N` refers to, or 0 if it contains the key's value. */
export function referencedBytesOf(bytes: Buffer): number {
  return bytes[REFERENCE_AT] === 1 ? readUint32(bytes, bytes.length - 4) : 0;
}

/**
 * Decodes the current version of a key from its RocksDB value. Throws StorageFailure if the value is corrupt.
 *
 * @param referenced - The value from `R` that `bytes` refers to, if any (see packed/large-values.ts).
 */
export function decodeNewest(
  key: ByteString,
  bytes: Buffer,
  referenced: Buffer | undefined,
): VersionedRecord {
  const valueBytes = referencedBytesOf(bytes);
  if (valueBytes === 0) return decodeNewestFields(key, bytes, true);
  const position = decodeNewestPosition(bytes);
  const record = referenced && decodeRecord(position, referenced);
  if (record?.key !== key || record.value.length !== valueBytes) throw missingRecord(position);
  return record;
}

/** Decodes the current version of a key with an empty value, which needs no lookup in `R`. */
export function decodeNewestWithoutValue(key: ByteString, bytes: Buffer): VersionedRecord {
  return decodeNewestFields(key, bytes, false);
}

function decodeNewestFields(key: ByteString, bytes: Buffer, hasValue: boolean): VersionedRecord {
  if (bytes.length < NEWEST_HEADER_BYTES)
    throw corruptDatabase("the stored current version of a key is truncated");
  const stamp = readStamp(bytes, 20, NEWEST_HEADER_BYTES);
  const bits = stamp === undefined ? 0 : bytes[20]!;
  const streakAt = NEWEST_HEADER_BYTES + stampBytesOf(stamp);
  return recordOf(
    {
      key,
      modRevision: readNumber(bytes, 0),
      sub: readUint32(bytes, 8),
      createRevision: readFlaggedNumber(bytes, 12),
      version: readFlaggedNumber(bytes, 20),
      value: hasValue ? sliceOf(bytes, streakAt + streakBytesOf(bits), bytes.length) : EMPTY,
      lease: readLease(bytes, 28),
      streak: readStreak(bytes, bits, streakAt),
      lastChange: readLastChange(bytes, bits, streakAt),
    },
    false,
    stamp,
  );
}

/**
 * Decodes only the revision and sub-revision from the RocksDB value that holds the current version of a key.
 */
export function decodeNewestPosition(bytes: Buffer): RecordPosition {
  if (bytes.length < NEWEST_HEADER_BYTES)
    throw corruptDatabase("the stored current version of a key is truncated");
  return readPosition(bytes, 0);
}

/**
 * Encodes one put or delete in the MVCC history as a RocksDB value. The fields, with sizes in bytes, are
 * tombstone flag (1), createRevision (8), version (8), lease id (8), key length (4), then the stamp, the key
 * and its value.
 */
export function encodeRecord(record: VersionedRecord): Buffer {
  const { key, value } = record;
  const keyAt = RECORD_HEADER_BYTES + stampBytesOf(record.stamp) + streakBytesOf(streakBitsOf(record));
  const bytes = Buffer.allocUnsafe(keyAt + key.length + value.length);
  bytes[0] = record.tombstone ? entryKind.tombstone : entryKind.put;
  writeNumber(bytes, 1, record.createRevision);
  writeVersionAndStamp(bytes, 9, RECORD_HEADER_BYTES, record);
  writeLease(bytes, 17, record.lease);
  bytes.writeUInt32BE(key.length, 25);
  writeInto(bytes, key, keyAt);
  writeInto(bytes, value, keyAt + key.length);
  return bytes;
}

/**
 * Decodes one put or delete in the MVCC history from its RocksDB value. Throws StorageFailure if the value is
 * corrupt.
 */
export function decodeRecord({ modRevision, sub }: RecordPosition, bytes: Buffer): VersionedRecord {
  assert(bytes[0] !== entryKind.block, "a block of deletions must be decoded with decodeBlock()");
  const hasHeader = bytes.length >= RECORD_HEADER_BYTES;
  const stamp = hasHeader ? readStamp(bytes, 9, RECORD_HEADER_BYTES) : undefined;
  const bits = stamp === undefined ? 0 : bytes[9]!;
  const streakAt = RECORD_HEADER_BYTES + stampBytesOf(stamp);
  const keyAt = streakAt + streakBytesOf(bits);
  const valueAt = hasHeader ? keyAt + readUint32(bytes, 25) : keyAt;
  if (valueAt > bytes.length)
    throw corruptDatabase(`the key version at revision ${modRevision} (sub-revision ${sub}) is truncated`);
  return recordOf(
    {
      key: sliceOf(bytes, keyAt, valueAt),
      modRevision,
      sub,
      createRevision: readNumber(bytes, 1),
      version: readFlaggedNumber(bytes, 9),
      value: valueAt === bytes.length ? EMPTY : sliceOf(bytes, valueAt, bytes.length),
      lease: readLease(bytes, 17),
      streak: readStreak(bytes, bits, streakAt),
      lastChange: readLastChange(bytes, bits, streakAt),
    },
    bytes[0] === entryKind.tombstone,
    stamp,
  );
}

/**
 * Encodes a value for the RocksDB index that lists the old versions of each key. The value is one byte that
 * says whether the version is a tombstone.
 */
export function encodeOldVersion(isTombstone: boolean): Buffer {
  return isTombstone ? oldTombstone : oldPut;
}

const oldTombstone = Buffer.from([entryKind.tombstone]);
const oldPut = Buffer.from([entryKind.put]);

/** Returns whether a value from `P` says that its key is deleted at `revision`, unless a later version follows. */
export function isOldVersionTombstone(bytes: Buffer, revision: number): boolean {
  if (bytes[0] === entryKind.block) return readPosition(bytes, 1).modRevision <= revision;
  return bytes[0] === entryKind.tombstone;
}

/**
 * Encodes a value for the RocksDB index that lists the key versions which a compaction can remove. The
 * fields, with sizes in bytes, are modRevision (8), sub-revision (4), length of the value and the note (4), then the key.
 */
export function encodeGarbage(record: VersionedRecord): Buffer {
  const { key, modRevision, sub } = record;
  const bytes = Buffer.allocUnsafe(POSITION_BYTES + 4 + key.length);
  writePosition(bytes, 0, modRevision, sub);
  bytes.writeUInt32BE(payloadBytesOf(record), POSITION_BYTES);
  writeInto(bytes, key, POSITION_BYTES + 4);
  return bytes;
}

export interface Garbage extends RecordPosition {
  readonly key: ByteString;
  /** Size of the value and the note, in bytes. */
  readonly valueBytes: number;
}

export function decodeGarbage(bytes: Buffer): Garbage {
  if (bytes.length < POSITION_BYTES + 4)
    throw corruptDatabase("an entry in the list of old key versions that await compaction is truncated");
  return {
    modRevision: readNumber(bytes, 0),
    sub: readUint32(bytes, 8),
    valueBytes: readUint32(bytes, POSITION_BYTES),
    key: sliceOf(bytes, POSITION_BYTES + 4, bytes.length),
  };
}

/** Encodes the number of live keys in one key range as an 8-byte RocksDB value. */
export function encodeCount(count: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  writeNumber(bytes, 0, count);
  return bytes;
}

export function decodeCount(bytes: Buffer): number {
  if (bytes.length !== 8)
    throw corruptDatabase(
      `the stored number of keys in a key range is ${bytes.length} bytes long instead of 8`,
    );
  return readNumber(bytes, 0);
}

/**
 * Statistics of the MVCC history on disk: the number of stored key versions, the total bytes, the bytes still
 * in use, and the position of the newest version.
 */
export interface StoreTotals {
  readonly records: number;
  readonly sizeBytes: number;
  readonly sizeInUseBytes: number;
  readonly last: RecordPosition;
}

export const emptyTotals: StoreTotals = {
  records: 0,
  sizeBytes: 0,
  sizeInUseBytes: 0,
  last: { modRevision: 0, sub: 0 },
};

export function missingRecord({ modRevision, sub }: RecordPosition): StorageFailure {
  return corruptDatabase(`the key version at revision ${modRevision} (sub-revision ${sub}) is missing`);
}

export function corruptDatabase(problem: string): StorageFailure {
  return new StorageFailure(
    `the database is corrupt: ${problem}`,
    `The member stops so that it does not serve or replicate corrupt data. Check the disk for errors. ${recoveryHint()}`,
  );
}
