/**
 * Defines how much one stored version of a key counts towards the storage quota. Both storage engines use the
 * same measure.
 */

import { limits } from "../../lib/limits.ts";
import type { EngineStats, RecordStamp, VersionedRecord } from "./engine.ts";

export const RECORD_OVERHEAD_BYTES = limits.recordOverheadBytes;

/** Returns the size of a record in bytes, as counted for the quota and for memory limits. */
export function costOf(record: VersionedRecord): number {
  return record.key.length + payloadBytesOf(record) + RECORD_OVERHEAD_BYTES;
}

/** Returns the size of a record's value, note and operation, in bytes. */
export function payloadBytesOf({ value, stamp }: VersionedRecord): number {
  return value.length + labelBytesOf(stamp);
}

/** Returns the size of the note and the operation, which are the parts of a stamp that the quotas count. */
export function labelBytesOf(stamp: Pick<RecordStamp, "note" | "operation"> | undefined): number {
  return stamp === undefined ? 0 : stamp.note.length + (stamp.operation?.length ?? 0);
}

/**
 * Returns the total size of all stored keys, values and notes in bytes, without the per-record overhead. While no
 * compaction is in progress, this is a lower bound on the size of a snapshot.
 */
export function contentBytesOf({ sizeBytes, records }: EngineStats): number {
  return sizeBytes - records * RECORD_OVERHEAD_BYTES;
}
