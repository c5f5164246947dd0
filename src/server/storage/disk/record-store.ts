import { assert } from "../../../lib/assert.ts";
import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";
import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import {
  type EngineView,
  type IncrementalWrite,
  type KeyInterval,
  type KeyPage,
  type KeyPrefetchRequest,
  keysLoadedMin,
  type PrefetchRequest,
  type RangeRead,
  type RecordCursor,
  type VersionedRecord,
} from "../engine.ts";
import { costOf, RECORD_OVERHEAD_BYTES } from "../record-cost.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import { HistoryCursor } from "./history-cursor.ts";
import { KeyCounts } from "./key-counts.ts";
import { DiskLayer } from "./layer.ts";
import {
  type DiskLayout,
  decodeCount,
  decodeGarbage,
  decodeNewest,
  encodeCount,
  garbageKind,
  type RecordPosition,
  type RootFormat,
  rootFormat,
  space,
} from "./layout.ts";
import { alive, LoadedReads } from "./loaded-reads.ts";
import { RecordCache } from "./record-cache.ts";
import { isBefore, newestInLayers, newestOldVersion, type ReadPoint, scan, scanKeys } from "./scan.ts";

/**
 * Once the active layer exceeds this size in bytes, load() waits for it to be written to the database
 * (backpressure).
 */
const LAYER_BYTES_MAX = 32 * 1_048_576;
/**
 * Maximum size of a layer as a share of `readBytesMax`. Writing a layer takes about ten times its size: each value is stored
 * twice, and is copied into a buffer, into a write batch that grows by doubling, and into the database's write buffer.
 */
const LAYER_SHARE = 1 / 16;
/**
 * Maximum amount of data that one load() prefetches, as a multiple of `partBytesMax`. A larger command needs
 * several loads.
 */
const LOADED_PARTS_MAX = 4;
/** Maximum number of keys per database lookup. The size of the values is known only after the lookup. */
const LOOKUP_KEYS_MAX = 128;
/** Number of records or keys that are encoded per time slice. */
const ENCODE_RECORDS = 256;
/** Approximate maximum size of a page of keys that an incremental write loads, in bytes. */
const PAGE_BYTES_MAX = 1_048_576;
/** Default for RecordStoreOptions.partBytesMax. */
export const PART_BYTES_MAX = 4 * 1_048_576;

/** Record count and sizes as in EngineStats, and the position of the last record. */
export interface StoreTotals {
  readonly records: number;
  readonly sizeBytes: number;
  readonly sizeInUseBytes: number;
  readonly last: RecordPosition;
}

export const emptyTotals: StoreTotals = {
  records: 0,
  sizeBytes: 0,
  sizeInUseBytes: 0,
  last: { modRevision: 0, sub: 0 },
};

/** The state machine's data that is written atomically with a layer, captured when the layer is closed. */
export interface Checkpoint {
  readonly operations: readonly DiskOperation[];
  /**
   * Returns the operation that updates the root entry, or undefined if this generation is not the current
   * one.
   */
  root(totals: StoreTotals, format: RootFormat): DiskOperation | undefined;
}

export interface RecordStoreOptions {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  readonly totals: StoreTotals;
  readonly cacheSizeBytes: number;
  /** Maximum size of the keys and values that one read may load, in bytes. A larger read is rejected. */
  readonly readBytesMax: number;
  /** An incremental write goes to the database in parts of about this size, in bytes. */
  readonly partBytesMax: number;
  readonly yieldControl: () => Promise<void>;
  /** Returns the current checkpoint. Called when a layer is closed. */
  readonly checkpoint: () => Checkpoint;
  /** The checkpoint that the database currently holds. */
  readonly storedCheckpoint: Checkpoint;
  /** Called once if a write fails or a read finds corrupt data. The store is unusable afterwards. */
  readonly onFailure: (error: Error) => void;
}

/**
 * Holds the records of one generation of the disk engine: the database, plus in-memory layers of records that
 * have not been written to it yet. A read sees the state at the time of the call, even if the database
 * advances meanwhile.
 *
 * Invariants:
 * - I1: A record stays in its layer until the write that contains it has completed, so no read can miss it.
 * - I2: Only one write is in flight at a time. The root entry in a write describes the database after that
 *   write.
 * - I3: A checkpoint is taken only between two commands, so it covers whole revisions. A command that may not
 *   fit in memory is written in parts. The root entry flags this until the last part, and recovery undoes an
 *   incomplete sequence.
 * - I4: Compaction removes nothing that a read in flight can see.
 */
export class RecordStore {
  readonly #options: RecordStoreOptions;
  readonly #cache: RecordCache;
  readonly counts = new KeyCounts();
  /** The layers, oldest first. Appends go to the last one. */
  #layers: DiskLayer[];
  #loaded: LoadedReads | undefined;
  /** Totals including the layers. */
  #totals: StoreTotals;
  /** Totals of the last complete state in the database. */
  #stored: StoreTotals;
  #storedCheckpoint: Checkpoint;
  /**
   * Position of the last record in the database. It is ahead of `#stored.last` while a command is written in
   * parts.
   */
  #written: RecordPosition;
  /** Number of incremental writes in progress. #incrementalWritesEnded resolves when it drops to zero. */
  #incrementalWrites = 0;
  #incrementalWritesEnded: Deferred<void> | undefined;
  /**
   * Number of append() calls. A read compares it before and after a lookup to detect that its result may be
   * stale.
   */
  #appends = 0;
  readonly #reads = new Set<{ readonly revision: number }>();
  #readsEnded: (() => void)[] = [];
  /** Tail of the queue of operations that need exclusive write access to the database. */
  #exclusive: Promise<void> = Promise.resolve();
  #isFlushing = false;
  /**
   * The key in the compaction index at which the next batch starts; all earlier entries are gone for good.
   * RocksDB keeps tombstones for deleted entries, and starting from the beginning would scan all of them in
   * every batch.
   */
  #garbageFrom: Buffer | undefined;
  /**
   * The highest compact revision for which a flush has been done. That flush writes the records to be removed
   * and a checkpoint with the compact revision, so a crash cannot leave a state that lacks records without
   * being marked as compacted.
   */
  #flushedCompactRevision = -1;
  readonly #rootWritten = createDeferred<void>();
  #isRetired = false;
  #isClosed = false;
  #failure: Error | undefined;

  constructor(options: RecordStoreOptions) {
    this.#options = options;
    this.#cache = new RecordCache(options.cacheSizeBytes);
    this.#totals = options.totals;
    this.#stored = options.totals;
    this.#storedCheckpoint = options.storedCheckpoint;
    this.#written = options.totals.last;
    this.#layers = [new DiskLayer(options.totals.last.modRevision)];
  }

  get layout(): DiskLayout {
    return this.#options.layout;
  }

  get totals(): StoreTotals {
    return this.#totals;
  }

  /** Resolves when the root entry in the database first names this generation. */
  get rootWritten(): Promise<void> {
    return this.#rootWritten.promise;
  }

  /** Loads the key counts from the database. Call this before any other method. */
  async open(): Promise<void> {
    const { database, layout } = this.#options;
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
    this.counts.load(buckets);
  }

  // ---- Commands: prefetching, synchronous reads and appends.

  async load(readSet: readonly PrefetchRequest[]): Promise<number> {
    const share = this.#options.readBytesMax * LAYER_SHARE;
    // The previous command may have returned before its incremental write was ended. Wait for that first.
    await this.#incrementalWritesEnded?.promise;
    while (this.#active.sizeBytes > Math.min(LAYER_BYTES_MAX, share)) await this.flush(false);
    const { loaded, count } = await this.#read(readSet, this.#loadBudget(), true);
    this.#loaded = loaded;
    return count;
  }

  #loadBudget(): ReadBudget {
    const { partBytesMax, readBytesMax } = this.#options;
    return new ReadBudget(Math.min(LOADED_PARTS_MAX * partBytesMax, readBytesMax / 2));
  }

  beginIncrementalWrite(): IncrementalWrite {
    this.#incrementalWrites++;
    this.#incrementalWritesEnded ??= createDeferred<void>();
    return {
      load: async (readSet) => {
        while (this.#active.sizeBytes > this.#options.partBytesMax)
          await this.#runExclusive(() => this.#writePart());
        const { loaded } = await this.#read(readSet, new ReadBudget(this.#options.readBytesMax), true);
        this.#loaded = loaded;
      },
      end: () => {
        if (--this.#incrementalWrites > 0) return;
        this.#incrementalWritesEnded?.resolve();
        this.#incrementalWritesEnded = undefined;
      },
      fail: (error) => void this.#fail(error),
    };
  }

  append(records: readonly VersionedRecord[]): void {
    for (const record of records) this.#append(record);
    this.#appends++;
  }

  #append(record: VersionedRecord): void {
    const { modRevision, sub, key } = record;
    const { records, sizeBytes, sizeInUseBytes, last } = this.#totals;
    assert(isBefore(last, record), "records must be appended in ascending order");
    const previous = this.#newestNow(key);
    this.#active.append(record, previous);
    this.#loaded?.append(record, previous);
    if (record.tombstone) this.#cache.delete(key);
    else this.#cache.set(record);
    const cost = costOf(record);
    this.#totals = {
      records: records + 1,
      sizeBytes: sizeBytes + cost,
      sizeInUseBytes:
        sizeInUseBytes + (record.tombstone ? 0 : cost) - (previous === undefined ? 0 : costOf(previous)),
      last: { modRevision, sub },
    };
    const wasAlive = previous !== undefined;
    if (wasAlive !== record.tombstone) return;
    this.counts.change(key, record.tombstone ? -1 : 1);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return this.#newestNow(key);
  }

  #newestNow(key: ByteString): VersionedRecord | undefined {
    const loaded = this.#loadedReads();
    assert(loaded.has(key), "E5: the key was not loaded");
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const found = (this.#layers[i] as DiskLayer).newest(key, Number.MAX_SAFE_INTEGER);
      if (found !== undefined) return alive(found.record);
    }
    const cached = this.#cache.get(key);
    return cached ?? loaded.latest(key);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    const loaded = this.#loadedReads();
    if (!loaded.has(key)) return loaded.newest(key, revision);
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const found = (this.#layers[i] as DiskLayer).newest(key, revision);
      if (found !== undefined) return found.record;
    }
    const cached = this.#cache.get(key);
    if (cached !== undefined && cached.modRevision <= revision) return cached;
    return loaded.newest(key, revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    return this.#loadedReads().range(interval, revision, limit);
  }

  page(interval: KeyInterval): KeyPage {
    if (interval.end !== EMPTY) return this.#loadedReads().page(interval);
    const record = this.latest(interval.start);
    return { records: record === undefined ? [] : [record], isLast: true };
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    return this.#loadedReads().count(interval, revision);
  }

  #loadedReads(): LoadedReads {
    assert(this.#loaded !== undefined, "E5: nothing was loaded");
    return this.#loaded;
  }

  // ---- Point-in-time reads.

  async view(
    readSet: readonly PrefetchRequest[],
    isForResponse = false,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<EngineView> {
    const budget = new ReadBudget(Math.min(bytesMax, this.#options.readBytesMax));
    const { loaded } = await this.#read(readSet, budget, false, isForResponse);
    if (budget.isSpent) throw new RequestError("responseTooLarge");
    return loaded;
  }

  async viewKeys(
    readSet: readonly KeyPrefetchRequest[],
  ): Promise<{ readonly view: EngineView; readonly count: number }> {
    const { loaded: view, count } = await this.#read(readSet, this.#loadBudget(), false);
    return { view, count };
  }

  /** Captures the current state for a read. Call this before the read's first await. */
  #readPoint(): ReadPoint {
    const { database, layout } = this.#options;
    return { database, layout, layers: [...this.#layers], revision: this.#totals.last.modRevision };
  }

  /** Prefetches `readSet` at the current state. `count` is defined as for EngineLoader.load. */
  async #read(
    readSet: readonly PrefetchRequest[],
    budget: ReadBudget,
    isForCommands: boolean,
    areKeysBounded = true,
  ): Promise<{ readonly loaded: LoadedReads; readonly count: number }> {
    const point = this.#readPoint();
    const loaded = new LoadedReads(point.revision);
    const oldestRevision = readSet.reduce(
      (min, { revision }) => Math.min(min, revision ?? point.revision),
      point.revision,
    );
    return this.#whileReading(oldestRevision, async () => {
      // Start the reads together, so that all see the same state. For commands, unlimited ranges come first
      // (see #readUnlimitedRanges).
      const keys = readSet.filter((prefetch) => prefetch.kind === "key");
      const counted = readSet.filter((prefetch) => prefetch.kind === "count");
      const ranges = readSet.filter((prefetch) => prefetch.kind === "range");
      const pages = readSet.filter((prefetch) => prefetch.kind === "page");
      const extra = isForCommands
        ? await this.#readUnlimitedRanges(point, ranges, keys.length, loaded, budget)
        : 0;
      const [count] = await Promise.all([
        this.#readKeys(point, keys, loaded, areKeysBounded ? budget : undefined),
        ...counted.map((prefetch) => this.#readCount(point, prefetch, loaded)),
        ...pages.map((prefetch) => this.#readPage(point, prefetch, loaded)),
        ...(isForCommands ? ranges.filter(({ limit }) => limit > 0) : ranges).map((prefetch) =>
          this.#readRange(point, prefetch, extra, loaded, budget),
        ),
      ]);
      if (keys.length === readSet.length) return { loaded, count };
      return { loaded, count: budget.isSpent || count < keys.length ? 0 : readSet.length };
    });
  }

  /**
   * Reads the ranges that have no limit, for commands. Returns how many extra keys the limited ranges must
   * load, because the command may delete that many keys before it reads one of those ranges.
   */
  async #readUnlimitedRanges(
    point: ReadPoint,
    ranges: readonly (PrefetchRequest & { kind: "range" })[],
    keyCount: number,
    loaded: LoadedReads,
    budget: ReadBudget,
  ): Promise<number> {
    const unlimited = ranges.filter(({ limit }) => limit === 0);
    const counts = await Promise.all(
      unlimited.map((prefetch) => this.#readRange(point, prefetch, 0, loaded, budget)),
    );
    return counts.reduce((sum, count) => sum + count, keyCount);
  }

  async #whileReading<T>(revision: number, work: () => Promise<T>): Promise<T> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isClosed) throw new RequestError("stopped");
    const read = { revision };
    this.#reads.add(read);
    try {
      return await work();
    } catch (error) {
      if (error instanceof RequestError) throw error;
      throw this.#fail(error);
    } finally {
      this.#reads.delete(read);
      const waiting = this.#readsEnded;
      this.#readsEnded = [];
      for (const resume of waiting) resume();
    }
  }

  /**
   * Reads single keys and returns how many were read, counted from the first. Stops when the budget is spent,
   * but not before keysLoadedMin keys.
   */
  async #readKeys(
    point: ReadPoint,
    readSet: readonly KeyPrefetchRequest[],
    loaded: LoadedReads,
    budget: ReadBudget | undefined,
  ): Promise<number> {
    const appends = this.#appends;
    const missing: { readonly prefetch: KeyPrefetchRequest; readonly index: number }[] = [];
    for (const [index, prefetch] of readSet.entries()) {
      const { key, revision = point.revision } = prefetch;
      const found = newestInLayers(point, key, revision, prefetch.revision !== undefined);
      const record = found === undefined ? this.#cache.get(key) : found.record;
      if (found !== undefined || (record !== undefined && record.modRevision <= revision))
        loaded.addKey(key, prefetch.revision, record);
      else missing.push({ prefetch, index });
    }
    const { database, layout } = this.#options;
    for (let at = 0; at < missing.length; ) {
      const { index: next } = missing[at] as (typeof missing)[number];
      if (budget?.isSpent === true && next >= keysLoadedMin) return next;
      const batch = missing.slice(at, at + (at === 0 ? keysLoadedMin : LOOKUP_KEYS_MAX));
      const values = await database.getMany(batch.map(({ prefetch }) => layout.newest(prefetch.key)));
      for (const [i, { prefetch, index }] of batch.entries()) {
        if (budget?.isSpent === true && index >= keysLoadedMin) return index;
        const found = this.#recordOf(point, prefetch, values[i], appends === this.#appends);
        const record = found instanceof Promise ? await found : found;
        loaded.addKey(prefetch.key, prefetch.revision, record);
        if (record !== undefined) budget?.spend(costOf(record));
      }
      at += batch.length;
    }
    return readSet.length;
  }

  /**
   * Returns the record of a key at the requested revision. `value` is the key's N entry in the database.
   * `isCurrent` is true if nothing has been appended since the read began.
   */
  #recordOf(
    point: ReadPoint,
    { key, revision }: KeyPrefetchRequest,
    value: Buffer | undefined,
    isCurrent: boolean,
  ): MaybePromise<VersionedRecord | undefined> {
    const record = value === undefined ? undefined : decodeNewest(key, value);
    if (record !== undefined && record.modRevision <= (revision ?? point.revision)) {
      if (isCurrent && revision === undefined) this.#cache.set(record);
      return record;
    }
    if (record === undefined && revision === undefined && isCurrent) return undefined;
    // The N entry is missing or too new, so the requested record can only be among the old versions.
    return newestOldVersion(point, key, revision ?? point.revision);
  }

  async #readRange(
    point: ReadPoint,
    { interval, revision, limit, isKeysOnly = false, isCounted = true }: PrefetchRequest & { kind: "range" },
    extra: number,
    loaded: LoadedReads,
    /** The memory budget shared by all parts of the read. */
    budget: ReadBudget,
  ): Promise<number> {
    const records: VersionedRecord[] = [];
    const countMax = limit === 0 ? Number.POSITIVE_INFINITY : limit + extra;
    let isTruncated = false;
    const options = { interval, revision: revision ?? point.revision, limit: limit === 0 ? 0 : countMax };
    let counting =
      limit === 0 || !isCounted ? undefined : this.#beginCount(point, interval, options.revision);
    let count: number | undefined;
    try {
      await scan(point, options, (_key, found) => {
        isTruncated = records.length >= countMax;
        if (isTruncated) return false;
        const record = isKeysOnly ? { ...found, value: EMPTY } : found;
        records.push(record);
        budget.spend(costOf(record));
        return !budget.isSpent;
      });
      if (budget.isSpent) {
        loaded.markRangeTooLarge(interval, revision);
        return 0;
      }
      if (isTruncated) {
        const ending = counting?.end(records);
        counting = undefined;
        count = await ending;
      }
    } finally {
      counting?.drop();
    }
    const read = { records, count: count ?? records.length };
    if (isKeysOnly) loaded.addKeysOfRange(interval, revision, read);
    else loaded.addRange(interval, revision, read);
    return records.length;
  }

  async #readPage(
    point: ReadPoint,
    { interval, limit }: PrefetchRequest & { kind: "page" },
    loaded: LoadedReads,
  ): Promise<void> {
    const records: VersionedRecord[] = [];
    let sizeBytes = 0;
    let isLast = true;
    await scan(point, { interval, revision: point.revision, limit }, (_key, record) => {
      isLast = records.length < limit && sizeBytes < PAGE_BYTES_MAX;
      if (isLast) records.push(record);
      sizeBytes += costOf(record);
      return isLast;
    });
    loaded.addPage(interval, { records, isLast });
  }

  async #readCount(
    point: ReadPoint,
    { interval, revision }: PrefetchRequest & { kind: "count" },
    loaded: LoadedReads,
  ): Promise<void> {
    const count = await this.#beginCount(point, interval, revision ?? point.revision).end([]);
    loaded.addCount(interval, revision, count);
  }

  /**
   * Starts counting the keys in `interval` at `revision`. Call this before anything is appended after the
   * read point.
   *
   * The caller must call one of the two returned functions. `end` completes the count by scanning what whole
   * buckets do not cover; it skips the part that `first`, the already loaded first records of the interval,
   * covers. `drop` cancels the count.
   */
  #beginCount(point: ReadPoint, interval: KeyInterval, revision: number) {
    const isNewest = revision >= point.revision;
    const { count, rest } = isNewest
      ? this.counts.count(interval.start, interval.end)
      : { count: 0, rest: [interval] };
    const parts = rest.map(({ start, end }) => {
      const part = { start, end: end === EMPTY ? OPEN : end };
      return { ...part, keys: scanKeys(point, part, revision) };
    });
    return {
      end: async (first: readonly VersionedRecord[]): Promise<number> => {
        let total = count;
        const lastKey = first.at(-1)?.key ?? EMPTY;
        const counting = parts.map(({ start, end, keys }) => {
          if (start !== interval.start || end === OPEN || end > lastKey) return keys.visit(() => total++);
          total += first.findIndex(({ key }) => key >= end);
          return keys.drop();
        });
        await Promise.all(counting);
        return total;
      },
      drop: (): void => {
        for (const { keys } of parts) keys.drop();
      },
    };
  }

  // ---- History.

  records(fromRevision: number, toRevision: number): RecordCursor {
    const { database, layout } = this.#options;
    const history = {
      ...{ database, layout },
      layers: () => this.#layers,
      written: () => this.#written,
      end: () => (this.#isClosed ? "closed" : this.#isRetired ? "replaced" : undefined),
      whileReading: <T>(work: () => Promise<T>) => this.#whileReading(Number.POSITIVE_INFINITY, work),
    } as const;
    return new HistoryCursor(history, fromRevision, toRevision);
  }

  // ---- Writes.

  get #active(): DiskLayer {
    return this.#layers.at(-1) as DiskLayer;
  }

  /**
   * Starts a background flush unless one is running. Flushes are repeated until the active layer is empty.
   */
  flushSoon(): void {
    if (this.#isFlushing || this.#isRetired || this.#failure !== undefined) return;
    this.#isFlushing = true;
    void this.flush(false).then(
      () => {
        this.#isFlushing = false;
        if (this.#active.records.length > 0) this.flushSoon();
      },
      () => undefined,
    );
  }

  /**
   * Writes everything appended so far to the database, durably if `isSynced` is set. First waits for any
   * incremental write to end.
   */
  async flush(isSynced: boolean): Promise<void> {
    for (let isDone = false; !isDone; ) {
      await this.#incrementalWritesEnded?.promise;
      await this.#runExclusive(async () => {
        isDone = this.#incrementalWrites === 0;
        if (isDone) await this.#flush(isSynced);
      });
    }
  }

  async #flush(isSynced: boolean): Promise<void> {
    if (this.#isRetired) return;
    const { database, layout } = this.#options;
    const totals = this.#totals;
    // This runs between two commands. The totals, the checkpoint and the layer are captured without an await,
    // so they agree.
    const checkpoint = this.#options.checkpoint();
    const operations: DiskOperation[] = [...checkpoint.operations];
    for (const { start, count } of this.counts.takeChanges())
      operations.push({
        key: layout.count(start),
        value: count === undefined ? undefined : encodeCount(count),
      });
    await this.#closeLayer(operations);
    const root = checkpoint.root(totals, rootFormat.whole);
    if (root !== undefined) operations.push(root);
    if (operations.length > 0 || isSynced) await database.write(operations, { isSynced });
    if (root !== undefined) this.#rootWritten.resolve();
    this.#stored = totals;
    this.#storedCheckpoint = checkpoint;
    this.#written = totals.last;
    this.#layers.shift();
    await this.#splitCounts();
  }

  /**
   * Writes what an incremental write has appended so far. The root entry still describes the state before
   * that command.
   */
  async #writePart(): Promise<void> {
    const { last } = this.#totals;
    const operations: DiskOperation[] = [];
    await this.#closeLayer(operations);
    const root = this.#storedCheckpoint.root(this.#stored, rootFormat.inParts);
    await this.#options.database.write(root === undefined ? operations : [...operations, root], {
      isSynced: false,
    });
    this.#written = last;
    this.#layers.shift();
  }

  /** Starts a new active layer, and adds the operations that store the previous one to `operations`. */
  async #closeLayer(operations: DiskOperation[]): Promise<void> {
    const { layout, yieldControl } = this.#options;
    const layer = this.#active;
    this.#layers.push(new DiskLayer(this.#totals.last.modRevision));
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

  /** Splits the key count buckets that have grown too large. */
  async #splitCounts(): Promise<void> {
    for (;;) {
      const bucket = this.counts.beginSplit();
      if (bucket === undefined) return;
      const point = this.#readPoint();
      const keys: ByteString[] = [];
      const interval = { start: bucket.start, end: bucket.end === EMPTY ? OPEN : bucket.end };
      await scanKeys(point, interval, point.revision).visit((key) => keys.push(key));
      this.counts.endSplit(bucket, keys);
    }
  }

  /**
   * Removes up to `recordsMax` of the records that a compaction at `revision` makes unreachable. Returns true
   * when none are left.
   */
  async compactStep(revision: number, recordsMax: number): Promise<boolean> {
    if (revision > this.#flushedCompactRevision) {
      await this.flush(false);
      this.#flushedCompactRevision = revision;
    }
    for (;;) {
      // Wait for older reads before taking exclusive access, so that writes are not blocked by them too.
      while (this.#isReadBelow(revision))
        await new Promise<void>((resolve) => this.#readsEnded.push(resolve));
      let isFinished: boolean | undefined;
      await this.#runExclusive(async () => {
        if (!this.#isReadBelow(revision)) isFinished = await this.#removeBatch(revision, recordsMax);
      });
      if (isFinished !== undefined) return isFinished;
    }
  }

  async #removeBatch(revision: number, recordsMax: number): Promise<boolean> {
    if (this.#isRetired) return true;
    const { database, layout } = this.#options;
    const iterator = database.iterate({
      start: this.#garbageFrom ?? layout.start(space.garbage),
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
    if (records === 0) return isFinished;
    const without = (totals: StoreTotals): StoreTotals => ({
      ...totals,
      records: totals.records - records,
      sizeBytes: totals.sizeBytes - sizeBytes,
    });
    const stored = without(this.#stored);
    const isInParts = isBefore(stored.last, this.#written);
    const root = this.#storedCheckpoint.root(stored, isInParts ? rootFormat.inParts : rootFormat.whole);
    await database.write(root === undefined ? operations : [...operations, root], { isSynced: false });
    this.#stored = stored;
    this.#totals = without(this.#totals);
    this.#garbageFrom = Buffer.concat([operations.at(-1)!.key, NUL]);
    return isFinished;
  }

  /** Returns whether a read in flight could see records that a compaction at `revision` removes. */
  #isReadBelow(revision: number): boolean {
    return [...this.#reads].some((read) => read.revision < revision);
  }

  /**
   * Stops all writes, because another generation has replaced this one. Resolves when the reads and writes in
   * flight have finished. The generation's data must not be deleted before then.
   */
  async retire(): Promise<void> {
    this.#isRetired = true;
    await this.#exclusive;
    while (this.#reads.size > 0) await new Promise<void>((resolve) => this.#readsEnded.push(resolve));
  }

  /** Rejects new reads, and resolves when the reads and writes in flight have finished. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.retire();
  }

  #runExclusive(work: () => Promise<void>): Promise<void> {
    const done = this.#exclusive.then(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        await work();
      } catch (error) {
        throw this.#fail(error);
      }
    });
    this.#exclusive = done.catch(() => undefined);
    return done;
  }

  #fail(error: unknown): Error {
    if (this.#failure === undefined) {
      this.#failure = error instanceof Error ? error : new Error(String(error));
      this.#options.onFailure(this.#failure);
    }
    return this.#failure;
  }
}

/** Tracks how many more bytes a read may load into memory. */
class ReadBudget {
  #sizeBytesLeft: number;

  constructor(sizeBytes: number) {
    this.#sizeBytesLeft = sizeBytes;
  }

  get isSpent(): boolean {
    return this.#sizeBytesLeft < 0;
  }

  spend(sizeBytes: number): void {
    this.#sizeBytesLeft -= sizeBytes;
  }
}

const OPEN = "\0" as ByteString;
/** Appending this byte to a key gives the smallest greater key. */
const NUL = Buffer.alloc(1);
