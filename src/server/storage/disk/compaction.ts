/**
 * Finds the records that a compaction removes from the database. A record is entered in the compaction index
 * (key space G in layout.ts) when it is superseded or deleted, so a compaction reads only that index.
 */

import { RECORD_OVERHEAD_BYTES } from "../record-cost.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import { type DiskLayout, decodeGarbage, garbageKind, space } from "./layout.ts";

/** Appending this byte to a key gives the smallest greater key. */
const NUL = Buffer.alloc(1);

/** One batch of records that a compaction removes from the database. */
export interface GarbageBatch {
  /**
   * The database operations that delete the compacted records and their index entries. Unless the list is
   * empty, the last operation deletes an entry of the index that lists the removable records.
   */
  readonly operations: readonly DiskOperation[];
  readonly records: number;
  /** Total size of the records, as computed by costOf(). */
  readonly sizeBytes: number;
  /** True if the search reached the end of the removable records, so that no further batch is needed. */
  readonly isFinished: boolean;
}

/**
 * Collects up to `recordsMax` records that a compaction at `revision` removes, without changing the database.
 * Reads the index of removable records from the key `from`, or from the beginning if `from` is undefined.
 */
export async function collectGarbage(
  database: DiskDatabase,
  layout: DiskLayout,
  from: Buffer | undefined,
  revision: number,
  recordsMax: number,
): Promise<GarbageBatch> {
  const iterator = database.iterate({
    start: from ?? layout.start(space.garbage),
    end: layout.garbage({ modRevision: revision + 1, sub: 0 }, garbageKind.superseded),
  });
  const operations: DiskOperation[] = [];
  let records = 0;
  let sizeBytes = 0;
  let isFinished = false;
  try {
    while (records < recordsMax && !isFinished) {
      const page = await iterator.next(recordsMax - records);
      isFinished = page.length === 0;
      for (const { key, value } of page) {
        const garbage = decodeGarbage(value);
        operations.push({ key: layout.record(garbage), value: undefined });
        operations.push({ key: layout.oldVersion(garbage.key, garbage), value: undefined });
        operations.push({ key, value: undefined });
        records++;
        sizeBytes += garbage.key.length + garbage.valueBytes + RECORD_OVERHEAD_BYTES;
      }
    }
  } finally {
    await iterator.close();
  }
  return { operations, records, sizeBytes, isFinished };
}

/**
 * Returns the key in the index of removable records at which compaction continues after `batch`. `batch` must
 * not be empty.
 */
export function nextBatchStart({ operations }: GarbageBatch): Buffer {
  return Buffer.concat([operations.at(-1)!.key, NUL]);
}
