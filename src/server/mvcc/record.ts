/**
 * Constructors for the records that the key-value store keeps. A record is one version of a key: either a
 * value or a tombstone, which marks a deletion.
 */

import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { type RecordStamp, recordOf, type VersionedRecord } from "../storage/index.ts";

export function putRecord(
  fields: Omit<VersionedRecord, "tombstone" | "stamp">,
  stamp?: RecordStamp,
): VersionedRecord {
  return recordOf(fields, false, stamp);
}

/** Copies a key-value record without its value, for the response to a keys_only Range request. */
export function blankRecord(record: VersionedRecord): VersionedRecord {
  const { key, modRevision, sub, createRevision, version, lease } = record;
  return { key, modRevision, sub, createRevision, version, value: EMPTY, lease, tombstone: false };
}

/** @param cause - One of `deletionCauses`, or 0. */
export function tombstoneRecord(
  key: ByteString,
  modRevision: number,
  sub: number,
  stamp?: RecordStamp,
  cause = 0,
): VersionedRecord {
  return recordOf(
    { key, modRevision, sub, createRevision: 0, version: 0, value: EMPTY, lease: 0n, streak: cause },
    true,
    stamp,
  );
}
