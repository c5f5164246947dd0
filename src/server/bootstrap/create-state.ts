import { getHeapStatistics } from "node:v8";
import { type Clock, yieldToEventLoop } from "../../lib/clock.ts";
import type { Config } from "../config/index.ts";
import { Lessor } from "../lease/index.ts";
import { Store, type StoreObserver } from "../mvcc/index.ts";
import { DurableState } from "../node/index.ts";
import { StateMachine } from "../state/index.ts";
import {
  assertRocksModule,
  type DiskDatabase,
  DiskEngine,
  type Engine,
  type EngineKind,
  MemoryEngine,
  openRocksDatabase,
} from "../storage/index.ts";
import type { MemberState } from "./open-storage.ts";

/** After each bite a compaction rests so many times as long: it takes a tenth of the time, however fast the machine. */
const COMPACTION_REST_FACTOR = 9;
/** While more is written than that removes, and memory would grow: half of the time. */
const COMPACTION_REST_FACTOR_BEHIND = 1;
/** The shortest that a timer waits. */
const REST_MS_MIN = 1;
/** A bite may have taken hours, most of them waiting for a read of the past to end. */
const REST_MS_MAX = 5_000;
/** Of the heap, what one read from disk may take: a larger one would end the member. */
const READ_SHARE = 0.25;
/** Of the cache, what newest records have as they are used; the rest is for the files. */
const RECORDS_SHARE = 0.5;
const WRITE_BUFFER_BYTES = 32 * 1024 * 1024;
/** With less memory for stored data than this, RocksDB's fixed-size buffers do not fit (see config/DESIGN.md). */
const LOW_MEMORY_BYTES = 64 * 1024 * 1024;

export interface MemberStateOptions {
  readonly clock: Clock;
  readonly observer: StoreObserver;
  readonly compactionPace?: Config["compactionPace"];
  /** StoreOptions.deletesPerSliceMax. */
  readonly deletesPerSliceMax?: number;
  /** See DiskEngineOptions.onRewriteSkipped. */
  readonly onRewriteSkipped?: (error: Error) => void;
  /** Memory for stored data, which bounds the reads and write buffers of an engine on disk. Defaults to a share of the heap. */
  readonly memoryBytes?: number;
}

/** Throws UsageError where a new member could not have the engine: to be asked before a directory is made for it. */
export async function assertEngineAvailable(kind: EngineKind): Promise<void> {
  if (kind === "rocksdb") await assertRocksModule();
}

/**
 * An empty state over the engine of that kind, or what an engine on disk holds. Throws UsageError where the engine
 * cannot be had, StorageFailure when its files are damaged.
 */
export async function createMemberState(
  options: MemberStateOptions & {
    readonly kind: EngineKind;
    /** Where an engine on disk has its files. */
    readonly path: string;
    readonly cacheSizeBytes: number;
    /** How long each write to an engine on disk took. */
    readonly onWritten?: (durationMs: number) => void;
    /** What is on disk is wrong: the member must not go on. */
    readonly onFailure: (failure: Error) => void;
  },
): Promise<MemberState> {
  const { kind, path, cacheSizeBytes, clock, onWritten, onFailure } = options;
  if (kind === "memory") {
    return { state: stateOver(new MemoryEngine(), options), durable: undefined, close: async () => {} };
  }
  const recordBytes = Math.floor(cacheSizeBytes * RECORDS_SHARE);
  const opened = await openRocksDatabase({
    path,
    cacheSizeBytes: cacheSizeBytes - recordBytes,
    writeBufferSizeBytes: Math.min(WRITE_BUFFER_BYTES, Math.floor(memoryBytesOf(options) / 4)),
    isMemoryLow: memoryBytesOf(options) < LOW_MEMORY_BYTES,
  });
  const database = onWritten === undefined ? opened : timed(opened, clock, onWritten);
  return await openDurableState({ ...options, database, cacheSizeBytes: recordBytes, onFailure });
}

function memoryBytesOf({ memoryBytes }: MemberStateOptions): number {
  return memoryBytes ?? Math.floor(getHeapStatistics().heap_size_limit * READ_SHARE);
}

function timed(database: DiskDatabase, clock: Clock, onWritten: (durationMs: number) => void): DiskDatabase {
  return {
    getMany: (keys) => database.getMany(keys),
    iterate: (range) => database.iterate(range),
    async write(operations, options) {
      const startMs = clock.nowMs();
      await database.write(operations, options);
      onWritten(clock.nowMs() - startMs);
    },
    clear: (start, end) => database.clear(start, end),
    compact: (start, end) => database.compact(start, end),
    sizeBytes: () => database.sizeBytes(),
    close: () => database.close(),
  };
}

/** The state that `database` holds. */
export async function openDurableState(
  options: MemberStateOptions & {
    readonly database: DiskDatabase;
    readonly cacheSizeBytes: number;
    readonly partBytesMax?: number;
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
      yieldControl: () => yieldToEventLoop(clock),
      onFailure,
      onRewriteSkipped: options.onRewriteSkipped,
    });
    const state = stateOver(engine, options);
    const durable = new DurableState(state, engine);
    durable.recover();
    return { state, durable, close: (isKept = true) => engine.isConsistent(isKept && !state.isTorn) };
  } catch (error) {
    await database.close();
    throw error;
  }
}

function stateOver(engine: Engine, options: MemberStateOptions): StateMachine {
  const { clock, observer, compactionPace, deletesPerSliceMax } = options;
  const restMsMin = Math.max(REST_MS_MIN, compactionPace?.restMsMin ?? 0);
  const lessor = new Lessor();
  const rest = (ms: number): Promise<void> => new Promise((resolve) => clock.after(ms, resolve));
  const pauseCompaction = (biteMs: number, isBehind: boolean): Promise<void> => {
    const factor = isBehind ? COMPACTION_REST_FACTOR_BEHIND : COMPACTION_REST_FACTOR;
    return rest(Math.max(restMsMin, Math.min(REST_MS_MAX, factor * biteMs)));
  };
  const store = new Store({
    engine,
    leases: lessor,
    yieldControl: () => yieldToEventLoop(clock),
    pauseCompaction,
    compactionBatchRecordsMax: compactionPace?.batchRecordsMax,
    observed: { clock, observer },
    ...(deletesPerSliceMax === undefined ? {} : { deletesPerSliceMax }),
  });
  return new StateMachine(store, lessor);
}
