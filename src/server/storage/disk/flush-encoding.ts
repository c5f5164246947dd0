/**
 * Helpers for flushing buffered key-value records from memory to RocksDB. They also maintain the per-range
 * key counts that are stored in the database to make counting keys fast.
 */

import { type ByteString, EMPTY, OPEN_END } from "../../../lib/bytes.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import type { KeyCounts, Uncounted } from "./key-counts.ts";
import type { DiskLayer } from "./layer.ts";
import { type DiskLayout, decodeCount, encodeCount, type StoreTotals, space } from "./layout.ts";
import { cachedKeys, type RecordCache } from "./record-cache.ts";
import type { RootFormat } from "./root.ts";
import { type ReadPoint, scanKeys } from "./scan.ts";

/** Number of records or keys to encode for the database before yielding to the event loop. */
const ENCODE_RECORDS = 256;
/** Number of records, or their size in bytes, from which a background flush does not wait for more. */
const FLUSH_MIN = { records: 64, sizeBytes: 4 * 1_048_576 } as const;

/**
 * Schedules the flushes that nothing waits for. A flush has a fixed cost of several small puts, so a small write buffer
 * waits for more records. The delay risks nothing, because only a synced flush is durable.
 */
export class BackgroundFlush {
  readonly #activeLayer: () => DiskLayer;
  readonly #flush: () => Promise<void>;
  readonly #delay: (() => Promise<void>) | undefined;
  #isDelaying = false;
  #isFlushing = false;
  #isStopped = false;

  constructor(
    activeLayer: () => DiskLayer,
    flush: () => Promise<void>,
    delay: (() => Promise<void>) | undefined,
  ) {
    this.#activeLayer = activeLayer;
    this.#flush = flush;
    this.#delay = delay;
  }

  /** Starts a flush now or after the delay, unless one is running. Flushing repeats until the buffer is empty. */
  request(): void {
    const { records, sizeBytes } = this.#activeLayer();
    const isSmall = records.length < FLUSH_MIN.records && sizeBytes < FLUSH_MIN.sizeBytes;
    if (!isSmall || this.#delay === undefined) this.#start();
    else if (!this.#isDelaying) {
      this.#isDelaying = true;
      void this.#delay().then(() => {
        this.#isDelaying = false;
        this.#start();
      });
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  #start(): void {
    if (this.#isFlushing || this.#isStopped) return;
    this.#isFlushing = true;
    void this.#flush().then(
      () => {
        this.#isFlushing = false;
        if (this.#activeLayer().records.length > 0) this.request();
      },
      // The store has reported the failure.
      () => this.stop(),
    );
  }
}

/**
 * The state machine's metadata, such as its applied index, as of the end of a batch of key-value records. The
 * metadata and the batch are written to the database atomically.
 */
export interface Checkpoint {
  readonly operations: readonly DiskOperation[];
  /**
   * Returns the database write that stores the state machine's metadata and marks this copy of the data as
   * the current one. Returns undefined while the copy is not the current one, for example while it is still
   * being loaded from a snapshot.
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
  for (let at = 0; at < layer.records.length;) {
    at = layer.encodeRecords(layout, at, ENCODE_RECORDS, operations);
    await yieldControl();
  }
  let encoded = 0;
  for (const operation of layer.encodeKeys(layout)) {
    operations.push(operation);
    if (++encoded % ENCODE_RECORDS === 0) await yieldControl();
  }
}

/**
 * The database stores a key count for each range of the key space, to make counting fast. This function adds
 * a write to `operations` for each count that has changed.
 */
export function encodeCountChanges(counts: KeyCounts, layout: DiskLayout, operations: DiskOperation[]): void {
  for (const { start, count } of counts.takeChanges())
    operations.push({
      key: layout.count(start),
      value: count === undefined ? undefined : encodeCount(count),
    });
}

/** Reads the stored key counts: the first key of each range, and the number of keys in it. */
export async function readBuckets(database: DiskDatabase, layout: DiskLayout) {
  const buckets: { start: ByteString; count: number }[] = [];
  const iterator = database.iterate({ start: layout.start(space.counts), end: layout.end(space.counts) });
  try {
    for (;;) {
      const page = await iterator.next(1_000);
      if (page.length === 0) break;
      for (const { key, value } of page) {
        buckets.push({
          start: layout.nameOf(key).toString("latin1") as ByteString,
          count: decodeCount(value),
        });
      }
    }
  } finally {
    await iterator.close();
  }
  return buckets;
}

/**
 * Splits oversized ranges in the key-count index. That index divides the key space into ranges and stores the
 * number of keys in each.
 */
export async function splitFullBuckets(
  counts: KeyCounts,
  cache: RecordCache,
  readPoint: () => ReadPoint,
): Promise<void> {
  for (;;) {
    const bucket = counts.beginSplit();
    if (bucket === undefined) return;
    // A bucket is usually full because of recent puts, whose keys are still in the cache.
    const keys = cachedKeys(cache, counts, bucket) ?? (await readKeys(readPoint(), bucket));
    counts.endSplit(bucket, keys);
  }
}

async function readKeys(point: ReadPoint, { start, end }: Uncounted): Promise<ByteString[]> {
  const keys: ByteString[] = [];
  await scanKeys(point, { start, end: end === EMPTY ? OPEN_END : end }, point.revision).visit((key) =>
    keys.push(key),
  );
  return keys;
}
