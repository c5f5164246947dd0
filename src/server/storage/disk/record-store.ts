/**
 * The core of the disk (RocksDB) engine. It coordinates the write buffers, the cache and the database, so
 * that readers see them as one collection of key versions.
 */

import { assert } from "../../../lib/assert.ts";
import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { CountHistory } from "../count-history.ts";
import type {
  EngineView,
  IncrementalWrite,
  KeyInterval,
  KeyPage,
  KeyPrefetchRequest,
  PrefetchRequest,
  RangeRead,
  RecordCursor,
  VersionedRecord,
} from "../engine.ts";
import { costOf } from "../record-cost.ts";
import { collectGarbage } from "./compaction.ts";
import type { DiskDatabase, DiskOperation } from "./database.ts";
import {
  BackgroundFlush,
  type Checkpoint,
  encodeCountChanges,
  encodeLayer,
  readBuckets,
  splitFullBuckets,
} from "./flush-encoding.ts";
import { HistoryCursor } from "./history-cursor.ts";
import { KeyCounts } from "./key-counts.ts";
import { DiskLayer } from "./layer.ts";
import type { DiskLayout, RecordPosition, StoreTotals } from "./layout.ts";
import { alive, assertPrefetched, LoadedReads, ReadBudget } from "./loaded-reads.ts";
import { RecordCache } from "./record-cache.ts";
import { rootFormat } from "./root.ts";
import { isBefore, type ReadPoint } from "./scan.ts";
import { ViewReader } from "./view-reader.ts";

/**
 * Size limit of the disk engine's in-memory write buffer, in bytes. Above it, the next command waits until
 * the buffer is written to the database. A lower limit applies if little memory is available for reads (see
 * LAYER_SHARE).
 */
const LAYER_BYTES_MAX = 32 * 1_048_576;
/**
 * Size limit of the disk engine's in-memory write buffer, as a fraction of the memory limit for a single
 * read. The resulting limit is capped at 32 MiB. The fraction is small because flushing the buffer
 * temporarily needs additional memory for the encoded database writes.
 */
const LAYER_SHARE = 1 / 16;
/**
 * Memory limit for the data that is prefetched from disk for one batch of commands or keys. It is a multiple of
 * the `partBytesMax` option, and comes to 16 MiB by default. A lower limit applies if little memory is
 * available.
 */
const LOADED_PARTS_MAX = 4;
/** Default size of each database write of a command that is too large for one write, in bytes. */
export const PART_BYTES_MAX = 4 * 1_048_576;
/** An incremental write also writes a part once its scans may have read this many bytes of deleted records. */
const RESCANNED_BYTES_MAX = 64 * 1_048_576;
/** Number of single keys that an incremental write loads before it yields. It yields before every page. */
const KEYS_PER_YIELD = 1_000;
/** Number of keys above which a command loads a range in pages, so that it yields to the event loop. */
const LOADED_RANGE_KEYS_MAX = 4_096;

export interface RecordStoreOptions {
  readonly database: DiskDatabase;
  readonly layout: DiskLayout;
  readonly totals: StoreTotals;
  readonly cacheSizeBytes: number;
  /**
   * Approximate limit, in bytes, on the memory that one read may use for the records it loads. The size limit
   * of the in-memory write buffer also depends on this value.
   */
  readonly readBytesMax: number;
  /** Approximate size of the parts in which a very large command is written to the database, in bytes. */
  readonly partBytesMax: number;
  readonly yieldControl: () => Promise<void>;
  readonly delayFlush: (() => Promise<void>) | undefined;
  /**
   * Returns the state machine data that must be written to the database atomically with the buffered
   * key-value records. Called when a flush starts.
   */
  readonly checkpoint: () => Checkpoint;
  /** The state machine's metadata, such as the applied log index, as of the last flush to the database. */
  readonly storedCheckpoint: Checkpoint;
  /** Called once if a database read or write fails or data is corrupt. The store is unusable afterwards. */
  readonly onFailure: (error: Error) => void;
}

/**
 * Holds the disk engine's key versions, which are either in RocksDB or in in-memory write buffers (layers).
 * Restoring a snapshot creates a new instance.
 *
 * A read of keys sees the state at the time of the call. A cursor over the history also sees later changes.
 *
 * Invariants:
 * - I1: A key version stays in memory until it has been written to RocksDB, so no read can miss it.
 * - I2: Only one RocksDB write is in flight at a time. Each write also updates the database's metadata, except
 *   while a snapshot is being loaded.
 * - I3: State machine data, such as the applied index, is saved only as of the end of a Raft command. A very
 *   large command is written in parts, and crash recovery rolls it back if the last part is missing.
 * - I4: Compaction waits for running reads of keys at older revisions. It does not wait for cursors.
 */
export class RecordStore {
  readonly #options: RecordStoreOptions;
  readonly cache: RecordCache;
  readonly counts = new KeyCounts();
  readonly yieldControl = (): Promise<void> => this.#options.yieldControl();
  /** Number and total size of the records that this instance has removed in compactions. */
  removed = { records: 0, sizeBytes: 0 };
  readonly #countHistory: CountHistory;
  /**
   * The in-memory write buffers that hold records not yet in the database, oldest first. New records go into
   * the last buffer.
   */
  #layers: DiskLayer[];
  #loaded: LoadedReads | undefined;
  readonly #reader: ViewReader;
  /** Number and total size of all key-value records, including those not yet written to the database. */
  #totals: StoreTotals;
  /**
   * Number and total size of the key-value records in the database. If a large command is stored in several
   * writes, its records count only after the last write.
   */
  #stored: StoreTotals;
  #storedCheckpoint: Checkpoint;
  /**
   * The revision and sub-revision of the last key-value record written to the database. The command that
   * created this record may have further records that are not written yet.
   */
  #written: RecordPosition;
  /**
   * Number of large Raft commands that have been only partly applied so far. A flush of the write buffer waits
   * until this is zero.
   */
  #incrementalWrites = 0;
  #incrementalWritesEnded: PromiseWithResolvers<void> | undefined;
  /**
   * Number of times that records have been appended to the store. If this number changes during a database
   * lookup, the result of the lookup may be stale.
   */
  #appends = 0;
  readonly #reads = new Set<{ readonly revision: number }>();
  #readsEnded: (() => void)[] = [];
  /** Resolves when all queued operations that need exclusive write access to the database have ended. */
  #exclusive: Promise<void> = Promise.resolve();
  readonly background: BackgroundFlush;
  /**
   * The position at which compaction resumes its scan of the on-disk index that lists obsolete key versions.
   * Compaction has already deleted all earlier index entries. Scanning from the start each time would be
   * slow, because RocksDB would have to skip over those deleted entries.
   */
  #garbageFrom: Buffer | undefined;
  /**
   * The highest compact revision that this instance has saved in the database, or -1 if there is none.
   * Compaction saves its revision before it deletes any key versions. Otherwise, after a crash, versions
   * could be missing from revisions that do not appear to be compacted.
   */
  #flushedCompactRevision = -1;
  readonly #rootWritten = Promise.withResolvers<void>();
  #isRetired = false;
  #isClosed = false;
  #failure: Error | undefined;

  constructor(options: RecordStoreOptions) {
    this.#options = options;
    this.cache = new RecordCache(options.cacheSizeBytes, options.totals.last);
    this.#countHistory = new CountHistory(options.totals.last.modRevision);
    this.#reader = new ViewReader(this.cache, this.counts, this.#countHistory, () => this.#appends, this);
    this.background = new BackgroundFlush(
      () => this.#active,
      () => this.flush(false),
      options.delayFlush,
    );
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

  /**
   * Resolves once the on-disk database has recorded that this store holds the member's current keys and
   * values. If this store was loaded from a Raft snapshot, the member's previous data can then be deleted.
   */
  get rootWritten(): Promise<void> {
    return this.#rootWritten.promise;
  }

  /**
   * Loads the key counts from the database. If the store has existing data, call this before any other
   * method.
   */
  async open(): Promise<void> {
    this.counts.load(await readBuckets(this.#options.database, this.layout));
  }

  // ---- Commands: prefetching, synchronous reads and appends.

  async load(readSet: readonly PrefetchRequest[]): Promise<number> {
    const share = this.#options.readBytesMax * LAYER_SHARE;
    // A large command that is being applied in several steps must finish before data is loaded for the next
    // command.
    await this.#incrementalWritesEnded?.promise;
    while (this.#active.sizeBytes > Math.min(LAYER_BYTES_MAX, share)) await this.flush(false);
    const budget = this.#loadBudget();
    if (readSet.some((prefetch) => this.#isLargeRange(prefetch))) budget.spend(Number.POSITIVE_INFINITY);
    const { loaded, count } = await this.#read(readSet, budget, true);
    this.#loaded = loaded;
    return count;
  }

  #isLargeRange(prefetch: PrefetchRequest): boolean {
    if (prefetch.kind !== "range" || prefetch.limit > 0) return false;
    return this.counts.count(prefetch.interval.start, prefetch.interval.end).count > LOADED_RANGE_KEYS_MAX;
  }

  #loadBudget(): ReadBudget {
    const { partBytesMax, readBytesMax } = this.#options;
    return new ReadBudget(Math.min(LOADED_PARTS_MAX * partBytesMax, readBytesMax / 2), true);
  }

  beginIncrementalWrite(): IncrementalWrite {
    this.#incrementalWrites++;
    this.#incrementalWritesEnded ??= Promise.withResolvers<void>();
    let keysSinceYield = 0;
    let rescannedBytes = 0;
    return {
      load: async (readSet) => {
        // A load from the cache does not wait for anything.
        for (const prefetch of readSet) keysSinceYield += prefetch.kind === "key" ? 1 : KEYS_PER_YIELD;
        if (keysSinceYield >= KEYS_PER_YIELD) {
          keysSinceYield = 0;
          await this.yieldControl();
        }
        // Until the layer is written, each scan may read the records that the layer has deleted again.
        if (readSet[0]?.kind !== "key") rescannedBytes += this.#active.sizeBytes;
        while (this.#active.sizeBytes > this.#options.partBytesMax || rescannedBytes > RESCANNED_BYTES_MAX) {
          await this.#runExclusive(() => this.#writePart());
          rescannedBytes = 0;
        }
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
    assert(
      isBefore(last, record),
      "key versions must be appended to the disk storage engine in ascending revision order",
    );
    const previous = this.#newestNow(key);
    this.#active.append(record, previous);
    this.cache.append(record, previous);
    this.#loaded?.append(record, previous);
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
    this.#countHistory.add(key, modRevision, record.tombstone ? -1 : 1);
  }

  latest(key: ByteString): VersionedRecord | undefined {
    return this.#newestNow(key);
  }

  #newestNow(key: ByteString): VersionedRecord | undefined {
    const loaded = this.loadedReads();
    assertPrefetched(loaded.has(key), "a key must be prefetched from disk before it is read");
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const found = (this.#layers[i] as DiskLayer).newest(key, Number.MAX_SAFE_INTEGER);
      if (found !== undefined) return alive(found.record);
    }
    return this.cache.peek(key) ?? loaded.latest(key);
  }

  at(key: ByteString, revision: number): VersionedRecord | undefined {
    return alive(this.newest(key, revision));
  }

  newest(key: ByteString, revision: number): VersionedRecord | undefined {
    const loaded = this.loadedReads();
    if (!loaded.has(key)) return loaded.newest(key, revision);
    for (let i = this.#layers.length - 1; i >= 0; i--) {
      const found = (this.#layers[i] as DiskLayer).newest(key, revision);
      if (found !== undefined) return found.record;
    }
    const cached = this.cache.get(key);
    if (cached !== undefined && cached.modRevision <= revision) return cached;
    return loaded.newest(key, revision);
  }

  range(interval: KeyInterval, revision: number, limit: number): RangeRead {
    if (interval.end === EMPTY) {
      const record = this.at(interval.start, revision);
      return record === undefined ? { records: [], count: 0 } : { records: [record], count: 1 };
    }
    return this.loadedReads().range(interval, revision, limit);
  }

  page(interval: KeyInterval): KeyPage {
    if (interval.end !== EMPTY) return this.loadedReads().page(interval);
    const record = this.latest(interval.start);
    return { records: record === undefined ? [] : [record], isLast: true };
  }

  count(interval: KeyInterval, revision: number): number {
    if (interval.end === EMPTY) return this.at(interval.start, revision) === undefined ? 0 : 1;
    return this.loadedReads().count(interval, revision);
  }

  loadedReads(): LoadedReads {
    assert(
      this.#loaded !== undefined,
      "a request read from the disk storage engine without first prefetching the data that it needs",
    );
    return this.#loaded;
  }

  // ---- Point-in-time reads.

  async view(
    readSet: readonly PrefetchRequest[],
    isForResponse = false,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<EngineView> {
    const budget = new ReadBudget(Math.min(bytesMax, this.#options.readBytesMax), Number.isFinite(bytesMax));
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

  /**
   * Captures the current revision and the records not yet written to the database, so that an asynchronous
   * read sees a consistent state. Call this before the read first awaits anything.
   */
  readPoint(): ReadPoint {
    const { database, layout } = this.#options;
    return { database, layout, layers: [...this.#layers], revision: this.#totals.last.modRevision };
  }

  /**
   * Loads a list of keys and key ranges from disk into memory, in order. Stops early if the memory limit is
   * reached. The returned `count` says how many items of the list were loaded.
   */
  async #read(
    readSet: readonly PrefetchRequest[],
    budget: ReadBudget,
    isForCommands: boolean,
    areKeysBounded = true,
  ): Promise<{ readonly loaded: LoadedReads; readonly count: number }> {
    const point = this.readPoint();
    const loaded = new LoadedReads(point.revision, isForCommands);
    const oldestRevision = readSet.reduce(
      (min, { revision }) => Math.min(min, revision ?? point.revision),
      point.revision,
    );
    return this.#whileReading(oldestRevision, () =>
      this.#reader.read(point, readSet, loaded, budget, isForCommands, areKeysBounded),
    );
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

  // ---- History.

  records(fromRevision: number, toRevision: number, fromSub = 0): RecordCursor {
    const { database, layout } = this.#options;
    const history = {
      database,
      layout,
      cache: this.cache,
      layers: () => this.#layers,
      written: () => this.#written,
      removedRecords: () => this.removed.records,
      end: () => (this.#isClosed ? "closed" : this.#isRetired ? "replaced" : undefined),
      whileReading: <T>(work: () => Promise<T>) => this.#whileReading(Number.POSITIVE_INFINITY, work),
    } as const;
    return new HistoryCursor(history, fromRevision, toRevision, fromSub);
  }

  // ---- Writes.

  get #active(): DiskLayer {
    return this.#layers.at(-1) as DiskLayer;
  }

  /**
   * Writes all buffered key-value records to the database, and syncs them to disk if `isSynced` is set. If a
   * large command is only partly applied, first waits for that command to finish.
   */
  async flush(isSynced: boolean): Promise<void> {
    for (let isDone = false; !isDone;) {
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
    // Close the layer first. Saving the counts merges the emptied buckets that it looks for.
    const encoded = this.#closeLayer(operations);
    encodeCountChanges(this.counts, layout, operations);
    await encoded;
    const root = checkpoint.root(totals, rootFormat.whole);
    if (root !== undefined) operations.push(root);
    if (operations.length > 0 || isSynced) await database.write(operations, { isSynced });
    if (root !== undefined) this.#rootWritten.resolve();
    this.#stored = totals;
    this.#storedCheckpoint = checkpoint;
    this.#written = totals.last;
    this.#layers.shift();
    await splitFullBuckets(this.counts, this.cache, () => this.readPoint());
  }

  /**
   * Writes to RocksDB the changes that a large, unfinished Raft command has made so far. They are marked as
   * incomplete, so that recovery rolls them back if the process crashes before the command finishes.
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

  /**
   * Replaces the in-memory write buffer with an empty one. Converts the key-value records of the old buffer
   * into database writes, and appends those to the `operations` list.
   */
  #closeLayer(operations: DiskOperation[]): Promise<void> {
    const { layout, yieldControl } = this.#options;
    const layer = this.#active;
    layer.close(this.counts);
    this.#layers.push(new DiskLayer(this.#totals.last.modRevision));
    return encodeLayer(layer, layout, operations, yieldControl);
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
    this.cache.compact(revision);
    this.#countHistory.compact(revision);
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
    const batch = await collectGarbage(database, layout, this.#garbageFrom, revision, recordsMax);
    const { operations, records, sizeBytes, isFinished } = batch;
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
    this.removed = { records: this.removed.records + records, sizeBytes: this.removed.sizeBytes + sizeBytes };
    this.#garbageFrom = batch.next;
    return isFinished;
  }

  /**
   * Returns whether a read of keys is in flight at a revision below `revision`. Such a read could need
   * records that a compaction at `revision` removes.
   */
  #isReadBelow(revision: number): boolean {
    return [...this.#reads].some((read) => read.revision < revision);
  }

  /**
   * Stops all writes, because a snapshot has replaced this store's data. Resolves when the reads and writes
   * in flight have finished. The data must not be deleted before then.
   */
  async retire(): Promise<void> {
    this.#isRetired = true;
    this.background.stop();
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
