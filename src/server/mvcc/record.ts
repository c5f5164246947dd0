/**
 * Constructors for the records that the key-value store keeps. A record is one version of a key: either a
 * value or a tombstone, which marks a deletion.
 */

import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { VersionedRecord } from "../storage/index.ts";

/**
 * Creates the record of a put. Other code that creates records should use the same field order, so that V8
 * sees one object shape.
 */
export function putRecord(fields: {
  readonly key: ByteString;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly value: ByteString;
  readonly lease: bigint;
}): VersionedRecord {
  return {
    key: fields.key,
    modRevision: fields.modRevision,
    sub: fields.sub,
    createRevision: fields.createRevision,
    version: fields.version,
    value: fields.value,
    // Most keys have no lease. Share one bigint zero instead of keeping one per record.
    lease: fields.lease === 0n ? 0n : fields.lease,
    tombstone: false,
  };
}

/** Copies a key-value record without its value, for the response to a keys_only Range request. */
export function blankRecord(record: VersionedRecord): VersionedRecord {
  const { key, modRevision, sub, createRevision, version, lease } = record;
  return { key, modRevision, sub, createRevision, version, value: EMPTY, lease, tombstone: false };
}

export function tombstoneRecord(key: ByteString, modRevision: number, sub: number): VersionedRecord {
  return { key, modRevision, sub, createRevision: 0, version: 0, value: EMPTY, lease: 0n, tombstone: true };
}
