/**
 * Helpers for writing the disk engine's in-memory records to the database. The engine also stores how many
 * keys each key range (bucket) holds. These helpers encode the records and those counts as database
 * operations, and split buckets that hold too many keys. RecordStore decides when they run.
 */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import type { DiskOperation } from "./database.ts";
import type { KeyCounts } from "./key-counts.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, encodeCount, type RootFormat, type StoreTotals } from "./layout.ts";
import { type ReadPoint, scanKeys } from "./scan.ts";

/** Number of records or keys to encode for the database before yielding to the event loop. */
const ENCODE_RECORDS = 256;

/**
 * State machine data that is written to the database in the same atomic write as a batch of key-value
 * records. It is captured at the moment when the batch stops accepting records.
 */
export interface Checkpoint {
  readonly operations: readonly DiskOperation[];
  /**
   * Returns the write operation for the database's root entry, which describes the database as a whole.
   * Returns undefined if the data being written is not the member's live data, for example while a snapshot
   * is still being loaded.
   */
  root(totals: StoreTotals, format: RootFormat): DiskOperation | undefined;
}

/**
 * Converts a batch of key-value records from memory into database writes, and appends them to the given list.
 * Yields to the event loop periodically.
 */
export async function encodeLayer(
  layer: DiskLayer,
  layout: DiskLayout,
  operations: DiskOperation[],
  yieldControl: () => Promise<void>,
): Promise<void> {
  for (let at = 0; at < layer.records.length; at += ENCODE_RECORDS) {
    layer.encodeRecords(layout, at, ENCODE_RECORDS, operations);
    await yieldControl();
  }
  let encoded = 0;
  for (const operation of layer.encodeKeys(layout)) {
    operations.push(operation);
    if (++encoded % ENCODE_RECORDS === 0) await yieldControl();
  }
}

/**
 * Appends database writes that update the stored number of keys in each key range whose count has changed.
 */
export function encodeCountChanges(counts: KeyCounts, layout: DiskLayout, operations: DiskOperation[]): void {
  for (const { start, count } of counts.takeChanges())
    operations.push({
      key: layout.count(start),
      value: count === undefined ? undefined : encodeCount(count),
    });
}

/**
 * Splits the key ranges (buckets) that hold too many keys. The disk engine stores the number of keys in each
 * such range.
 */
export async function splitFullBuckets(counts: KeyCounts, readPoint: () => ReadPoint): Promise<void> {
  for (;;) {
    const bucket = counts.beginSplit();
    if (bucket === undefined) return;
    const point = readPoint();
    const keys: ByteString[] = [];
    const interval = { start: bucket.start, end: bucket.end === EMPTY ? OPEN_END : bucket.end };
    await scanKeys(point, interval, point.revision).visit((key) => keys.push(key));
    counts.endSplit(bucket, keys);
  }
}
