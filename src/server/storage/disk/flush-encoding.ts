/**
 * Helpers for flushing the disk engine's in-memory records to the database. They encode the records and the
 * key counts as database operations, and split key-count buckets that have grown too large. RecordStore
 * decides when they run.
 */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import type { DiskOperation } from "./database.ts";
import type { KeyCounts } from "./key-counts.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, encodeCount, type RootFormat, type StoreTotals } from "./layout.ts";
import { type ReadPoint, scanKeys } from "./scan.ts";

/** Number of records or keys that are encoded per time slice. */
const ENCODE_RECORDS = 256;

/**
 * The state machine's data that is written atomically with a layer (a batch of records). It is captured when
 * the layer is closed to further appends.
 */
export interface Checkpoint {
  readonly operations: readonly DiskOperation[];
  /**
   * Returns the operation that writes the root entry, which describes the database as a whole. Returns
   * undefined if this checkpoint does not belong to the data in use, as while a snapshot is being loaded.
   */
  root(totals: StoreTotals, format: RootFormat): DiskOperation | undefined;
}

/**
 * Encodes an in-memory batch of records as database operations and adds them to `operations`. Yields to the
 * event loop as it goes.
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

/** Encodes the key counts that have changed as database operations, and adds them to `operations`. */
export function encodeCountChanges(counts: KeyCounts, layout: DiskLayout, operations: DiskOperation[]): void {
  for (const { start, count } of counts.takeChanges())
    operations.push({
      key: layout.count(start),
      value: count === undefined ? undefined : encodeCount(count),
    });
}

/** Splits the key count buckets that have grown too large. */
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
