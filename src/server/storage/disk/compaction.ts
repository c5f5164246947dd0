/**
 * Finds the old key versions that a compaction removes from the database. When a version is overwritten or
 * deleted, it is added to an index of removable records (see layout.ts). A compaction therefore only has to
 * read that index.
 */

import { costOf, RECORD_OVERHEAD_BYTES } from "../record-cost.ts";
import { type DiskDatabase, type DiskOperation, type DiskPair, RANGE_DELETION_KEYS_MIN } from "./database.ts";
import { type DiskLayout, decodeGarbage, garbageKind, space } from "./layout.ts";
import { decodeBlock } from "./packed/deletion-block.ts";

/** Appending this byte to a key gives the next possible key in byte order. */
const NUL = Buffer.alloc(1);

/** One batch of records that a compaction removes from the database. */
export interface GarbageBatch {
  /** The database deletes that remove this batch of old key versions, together with their index entries. */
  readonly operations: readonly DiskOperation[];
  readonly records: number;
  /**
   * Total size of the records in this compaction batch, in bytes: their keys and values, plus a fixed
   * overhead per record.
   */
  readonly sizeBytes: number;
  /** True if the compaction has no more records to remove after this batch. */
  readonly isFinished: boolean;
  /** The index key at which the next batch starts. */
  readonly next: Buffer;
}

/**
 * Collects the next batch of old key versions that a compaction at `revision` must remove. It scans an index
 * of overwritten and deleted versions, and does not change the database. A block of deletions is never divided, so
 * it may take the batch beyond `recordsMax`.
 *
 * @param from - The index key at which the scan resumes, or undefined to start at the beginning.
 */
export async function collectGarbage(
  database: DiskDatabase,
  layout: DiskLayout,
  from: Buffer | undefined,
  revision: number,
  recordsMax: number,
): Promise<GarbageBatch> {
  const start = from ?? layout.start(space.garbage);
  const iterator = database.iterate({
    start,
    end: layout.garbage({ modRevision: revision + 1, sub: 0 }, garbageKind.superseded),
  });
  const operations: DiskOperation[] = [];
  const entryKeys: Buffer[] = [];
  let records = 0;
  let sizeBytes = 0;
  let isFinished = false;
  try {
    while (records < recordsMax && !isFinished) {
      const page = await iterator.next(recordsMax - records);
      isFinished = page.length === 0;
      for (const entry of page) {
        if (records >= recordsMax) break;
        const sizes = remove(layout, entry, operations);
        entryKeys.push(entry.key);
        records += sizes.length;
        for (const size of sizes) sizeBytes += size;
      }
    }
  } finally {
    void iterator.close();
  }
  const next = entryKeys.length === 0 ? start : Buffer.concat([entryKeys.at(-1)!, NUL]);
  if (entryKeys.length >= RANGE_DELETION_KEYS_MIN)
    operations.push({ key: start, value: undefined, end: next });
  else for (const key of entryKeys) operations.push({ key, value: undefined });
  return { operations, records, sizeBytes, isFinished, next };
}

/** Appends the deletes for the records that an entry of `G` lists to `into`, and returns the size of each record. */
function remove(layout: DiskLayout, { key, value }: DiskPair, into: DiskOperation[]): number[] {
  const drop = (removed: Buffer): void => void into.push({ key: removed, value: undefined });
  const kind = key.at(-1);
  if (kind === garbageKind.blockTombstones) {
    const { modRevision, sub } = layout.positionOfRecord(key);
    const position = { modRevision: modRevision - 1, sub };
    drop(layout.record(position));
    return decodeBlock(position, value).map(({ record, before }) => {
      // The entry of the deleted version in `P` also stands for the tombstone, so it has stayed until now.
      drop(layout.oldVersion(record.key, before));
      return costOf(record);
    });
  }
  const isBlock = kind === garbageKind.blockVersions;
  const versions = isBlock
    ? decodeBlock(layout.positionOfRecord(key), value).map(({ before }) => before)
    : [decodeGarbage(value)];
  return versions.map((version) => {
    drop(layout.record(version));
    if (!isBlock) drop(layout.oldVersion(version.key, version));
    return version.key.length + version.valueBytes + RECORD_OVERHEAD_BYTES;
  });
}
