import type { EngineStats, VersionedRecord } from "./engine.ts";

/**
 * What one record counts beyond its key and value, in bytes: about what the heap of a 64-bit V8 holds for a key
 * with one record (test/bench/micro/store-memory.ts measures it). The same on every member and every machine, so that equal
 * states report equal sizes.
 */
export const RECORD_OVERHEAD_BYTES = 256;

export function costOf(record: VersionedRecord): number {
  return record.key.length + record.value.length + RECORD_OVERHEAD_BYTES;
}

/** What of the size is keys and values: their snapshot is no smaller, but for what a compaction has yet to remove. */
export function contentBytesOf({ sizeBytes, records }: EngineStats): number {
  return sizeBytes - records * RECORD_OVERHEAD_BYTES;
}
