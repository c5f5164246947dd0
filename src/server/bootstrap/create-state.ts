/** Creates a member's state machine, with its MVCC store and lessor, on the memory or RocksDB engine. */

import { getHeapStatistics } from "node:v8";
import type { Clock } from "../../lib/clock.ts";
import { doublingBounds, type Histogram, type Metrics, noMetrics } from "../../lib/metrics/metrics.ts";
import type { Config } from "../config/index.ts";
import { Lessor } from "../lease/index.ts";
import { type CompactionObserver, Store } from "../mvcc/index.ts";
import { DurableState } from "../node/index.ts";
import { StateMachine } from "../state/index.ts";
import {
  assertRocksModule,
  type DiskActivity,
  type DiskDatabase,
  DiskEngine,
  type Engine,
  type EngineKind,
  MemoryEngine,
  openRocksDatabase,
} from "../storage/index.ts";
import type { MemberState } from "./open-storage.ts";

/**
 * Fraction of the JavaScript heap that one read from RocksDB may use by default. A larger read could make the
 * member run out of memory.
 */
const READ_SHARE = 0.25;
/** Fraction of --storage-cache-bytes that is used to cache the current values of recently used keys. */
const RECORDS_SHARE = 0.5;
/** Time for which a few applied commands wait for more, so that they share one write to RocksDB. */
const FLUSH_DELAY_MS = 100;
const WRITE_BUFFER_BYTES = 32 * 1024 * 1024;
/**
 * The least that compactions must remove before RocksDB's files are rewritten. Otherwise a small store that is
 * compacted often would be copied again and again. The number of records matters too, because scans step over
 * RocksDB's deletion markers until the rewrite.
 */
const REWRITE_MIN = { records: 10_000, sizeBytes: WRITE_BUFFER_BYTES } as const;
/**
 * Minimum time between the starts of two background rewrites of RocksDB's files. If compactions follow each other
 * faster, each rewrite would copy values that the next compaction removes.
 */
const REWRITE_INTERVAL_MS = 10_000;
/**
 * If less memory than this is available for data, RocksDB is opened in a low-memory mode, because its usual
 * buffers would not fit (see "The memory budget" in ../DESIGN.md).
 */
const LOW_MEMORY_BYTES = 64 * 1024 * 1024;

export interface MemberStateOptions {
  readonly clock: Clock;
  readonly metrics?: Metrics;
  readonly compactionObserver?: CompactionObserver;
  /** Undefined for a tool that opens the data without running a member. */
  readonly config?: Config;
  /**
   * Maximum number of keys that a large delete removes before it yields to the event loop. Default: 1,000.
   */
  readonly deletesPerSliceMax?: number;
  /**
   * Called if RocksDB's files are not rewritten to reclaim space after a compaction, because the disk is too
   * full for the rewrite.
   */
  readonly onRewriteSkipped?: (error: Error) => void;
  /**
   * Memory available for key-value data, in bytes. With RocksDB it limits the size of reads and write
   * buffers. Defaults to a fraction of the JavaScript heap.
   */
  readonly memoryBytes?: number;
  /** Opens an existing RocksDB database without changing it (see `DiskEngineOptions.isReadOnly`). */
  readonly isReadOnly?: boolean;
}

/**
 * Throws UsageError if the chosen storage engine is RocksDB and its npm package is not installed. Call this
 * before creating the data directory.
 */
export async function assertEngineAvailable(kind: EngineKind): Promise<void> {
  if (kind === "rocksdb") await assertRocksModule();
}

/**
 * Creates an empty state on the memory engine, or loads the state that the RocksDB engine holds.
 *
 * @throws UsageError if the engine is not installed.
 * @throws StorageFailure if its files cannot be opened or are corrupt.
 */
export async function createMemberState(
  options: MemberStateOptions & {
    readonly kind: EngineKind;
    /** Directory of the RocksDB files. */
    readonly path: string;
    /** Records the database's operations. */
    readonly activity?: DiskActivity;
    readonly cacheSizeBytes: number;
    /** Called when the engine fails or finds corrupt data. The member must then stop. */
    readonly onFailure: (failure: Error) => void;
  },
): Promise<MemberState> {
  const { kind, path, cacheSizeBytes, clock, metrics = noMetrics, onFailure } = options;
  const writeSeconds = metrics.histogram(
    "metastore_database_write_duration_seconds",
    "Duration of a write to RocksDB, in seconds. Most writes only reach its memory. Not observed with the memory engine.",
    doublingBounds(0.001, 14),
  );
  if (kind === "memory") {
    return {
      state: createEmptyState(options),
      durable: undefined,
      close: async () => {},
    };
  }
  // The remainder covers the superseded records in the cache and RocksDB's block cache, which the Node binding fixes
  // at 32 MiB.
  const recordBytes = Math.floor(cacheSizeBytes * RECORDS_SHARE);
  const opened = await openRocksDatabase({
    path,
    cacheSizeBytes: cacheSizeBytes - recordBytes,
    writeBufferSizeBytes: Math.min(WRITE_BUFFER_BYTES, Math.floor(memoryBytesOf(options) / 4)),
    isMemoryLow: memoryBytesOf(options) < LOW_MEMORY_BYTES,
    isReadOnly: options.isReadOnly ?? false,
  });
  const watched = options.activity?.watchDatabase(opened, path) ?? opened;
  const database = timed(watched, clock, writeSeconds);
  return await openDurableState({
    ...options,
    database,
    cacheSizeBytes: recordBytes,
    rewriteMin: REWRITE_MIN,
    delayNextRewrite: () => new Promise((resolve) => clock.after(REWRITE_INTERVAL_MS, resolve)),
    delayFlush: () => new Promise((resolve) => clock.after(FLUSH_DELAY_MS, resolve)),
    onFailure,
  });
}

function memoryBytesOf({ memoryBytes }: MemberStateOptions): number {
  return memoryBytes ?? Math.floor(getHeapStatistics().heap_size_limit * READ_SHARE);
}

function timed(database: DiskDatabase, clock: Clock, writeSeconds: Histogram): DiskDatabase {
  return {
    getMany: (keys) => database.getMany(keys),
    iterate: (range) => database.iterate(range),
    async write(operations, options) {
      const startMs = clock.nowMs();
      await database.write(operations, options);
      writeSeconds.observe((clock.nowMs() - startMs) / 1e3);
    },
    clear: (start, end) => database.clear(start, end),
    compact: (start, end) => database.compact(start, end),
    purge: () => database.purge(),
    sizeBytes: () => database.sizeBytes(),
    close: () => database.close(),
  };
}

/** Opens the disk-based storage engine on `database`, and recovers the member's state machine from it. */
export async function openDurableState(
  options: MemberStateOptions & {
    readonly database: DiskDatabase;
    readonly cacheSizeBytes: number;
    readonly partBytesMax?: number;
    readonly delayFlush?: () => Promise<void>;
    readonly rewriteMin?: typeof REWRITE_MIN;
    readonly delayNextRewrite?: () => Promise<void>;
    readonly onFailure: (failure: Error) => void;
  },
): Promise<MemberState> {
  const { database, cacheSizeBytes, partBytesMax, clock, onFailure } = options;
  try {
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes,
      ...(partBytesMax === undefined ? {} : { partBytesMax }),
      readBytesMax: memoryBytesOf(options),
      rewriteMin: options.rewriteMin,
      delayNextRewrite: options.delayNextRewrite,
      delayFlush: options.delayFlush,
      metrics: options.metrics,
      isReadOnly: options.isReadOnly ?? false,
      yieldControl: () => clock.timeSlices.next(),
      onFailure,
      onRewriteSkipped: options.onRewriteSkipped,
    });
    const state = createStateMachine(engine, options);
    const durable = new DurableState(state, engine);
    durable.recover();
    return { state, durable, close: (isKept = true) => engine.close(isKept && !state.isTorn) };
  } catch (error) {
    await database.close();
    throw error;
  }
}

/** Creates an empty state machine on the memory engine. */
export function createEmptyState(options: MemberStateOptions): StateMachine {
  return createStateMachine(new MemoryEngine(), options);
}

/**
 * The pause after a batch of a compaction on disk, if keys were read and none were written meanwhile. Such a batch also keeps
 * RocksDB's threads busy, which time slices do not limit, and reads need those threads too.
 */
const READERS_TURN_MS = 1;

function createStateMachine(engine: Engine, options: MemberStateOptions): StateMachine {
  const { clock, metrics, compactionObserver, config, deletesPerSliceMax } = options;
  const sleepMs = config?.compactionPauseMsMin ?? 0;
  const lessor = new Lessor(metrics);
  let before = { reads: 0, writes: 0 };
  const pauseCompaction = (): Promise<void> => {
    const now = { reads: store.operations.ranges.value, writes: store.written.records };
    const hasOnlyReaders = now.reads > before.reads && now.writes === before.writes;
    before = now;
    const pauseMs = Math.max(sleepMs, hasOnlyReaders && !store.isInMemory ? READERS_TURN_MS : 0);
    return pauseMs > 0 ? new Promise((resolve) => clock.after(pauseMs, resolve)) : clock.timeSlices.next();
  };
  const store: Store = new Store({
    engine,
    leases: lessor,
    yieldControl: () => clock.timeSlices.next(),
    pauseCompaction,
    compactionBatchRecordsMax: config?.compactionBatchRecordsMax,
    compactionObserver,
    clock,
    metrics,
    ...(deletesPerSliceMax === undefined ? {} : { deletesPerSliceMax }),
  });
  return new StateMachine(store, lessor, metrics);
}
