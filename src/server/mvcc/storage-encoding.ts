/**
 * Encodes records byte for byte as etcd stores them in its database. Hashes and backups use this to match
 * etcd's.
 */

import { keyValueTags as tag } from "../../codec/index.ts";
import { type ByteString, writeInto } from "../../lib/bytes.ts";
import type { VersionedRecord } from "../storage/index.ts";

const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 0x74;
/** Upper bound on the size of an encoded record, excluding its key and value. */
const FIXED_BYTES_MAX = 96;

/** Returns an upper bound on the number of bytes that encodeRecord writes for `record`. */
export function encodedBytesMax(record: VersionedRecord): number {
  return FIXED_BYTES_MAX + record.key.length + record.value.length;
}

/**
 * Writes a record at `offset` as etcd stores it, and returns the offset after it. The revision key comes
 * first (17 bytes, or 18 for a tombstone), then the KeyValue message with its fields in order and zero values
 * omitted.
 */
export function encodeRecord(record: VersionedRecord, into: Buffer, offset: number): number {
  let at = writeRevisionPart(record.modRevision, into, offset);
  into[at++] = UNDERSCORE;
  at = writeRevisionPart(record.sub, into, at);
  if (record.tombstone) into[at++] = TOMBSTONE_MARK;

  at = writeBytes(tag.key, record.key, into, at);
  if (record.tombstone) return at;
  at = writeNumber(tag.createRevision, record.createRevision, into, at);
  at = writeNumber(tag.modRevision, record.modRevision, into, at);
  at = writeNumber(tag.version, record.version, into, at);
  at = writeBytes(tag.value, record.value, into, at);
  return writeLease(record.lease, into, at);
}

function writeRevisionPart(number: number, into: Buffer, at: number): number {
  into.writeUInt32BE(Math.floor(number / 0x1_0000_0000), at);
  return into.writeUInt32BE(number % 0x1_0000_0000, at + 4);
}

function writeBytes(fieldTag: number, bytes: ByteString, into: Buffer, at: number): number {
  if (bytes.length === 0) return at;
  into[at] = fieldTag;
  at = writeVarint(bytes.length, into, at + 1);
  writeInto(into, bytes, at);
  return at + bytes.length;
}

function writeNumber(fieldTag: number, number: number, into: Buffer, at: number): number {
  if (number === 0) return at;
  into[at] = fieldTag;
  return writeVarint(number, into, at + 1);
}

function writeVarint(number: number, into: Buffer, at: number): number {
  let rest = number;
  while (rest >= 0x80) {
    into[at++] = (rest % 0x80) | 0x80;
    rest = Math.floor(rest / 0x80);
  }
  into[at++] = rest;
  return at;
}

function writeLease(lease: bigint, into: Buffer, at: number): number {
  if (lease === 0n) return at;
  into[at++] = tag.lease;
  // Protobuf encodes a negative int64 as its 64-bit two's complement.
  let rest = BigInt.asUintN(64, lease);
  while (rest >= 0x80n) {
    into[at++] = Number(rest & 0x7fn) | 0x80;
    rest >>= 7n;
  }
  into[at++] = Number(rest);
  return at;
}
