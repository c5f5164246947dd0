/**
 * The central class of multi-version concurrency control (MVCC). Every request that changes keys creates a
 * new revision, and older revisions stay readable until they are compacted. A storage engine (memory or
 * RocksDB) holds the data.
 */

import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { type ByteString, compare } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { type Metrics, noMetrics } from "../../lib/metrics/metrics.ts";
import {
  type Engine,
  type EngineLoader,
  type EngineStats,
  type EngineView,
  type IncrementalWrite,
  keysLoadedMin,
  type PrefetchRequest,
  type RecordStamp,
  type VersionedRecord,
} from "../storage/index.ts";
import { andThen, type MaybePromise } from "../util/maybe-promise.ts";
import { runSliced, type Steps } from "../util/time-slicing.ts";
import { batchSizer } from "./batch-size.ts";
import { ChangeReader, PAGE_RECORDS_MAX } from "./change-reader.ts";
import {
  type CompactionHash,
  type CompactionObserver,
  Compactor,
  type CompactorOptions,
  stoppedClock,
} from "./compaction.ts";
import { LeaseAttachments } from "./lease-attachments.ts";
import { OperationCounts } from "./operation-counts.ts";
import { readSetOfRange, readSetOfTxn } from "./prefetch.ts";
import { UsageCounter } from "./quota/prefix-usage.ts";
import { WriteTotals } from "./quota/write-totals.ts";
import { lastChangeAt } from "./range/last-change.ts";
import { readRange } from "./range/range-read.ts";
import { RemainingCounts } from "./range/remaining-counts.ts";
import { assertReadable, FIRST_REVISION, NEVER_COMPACTED, type RevisionWindow } from "./revision.ts";
import { StoreHasher } from "./store-hasher.ts";
import {
  openStoreSnapshot,
  type StoreRestore,
  type StoreSnapshot,
  type StoreState,
} from "./store-snapshot.ts";
import { ascending } from "./txn/ascending.ts";
import { assertNoPutUnder, assertRunnable, chooseTxn, runReadTxn, runTxn, TxnTimeSlice } from "./txn/txn.ts";
import { isAffordable, VisitedBytes } from "./txn/txn-budget.ts";
import { TxnPrefetcher } from "./txn/txn-prefetch.ts";
import { assertPuttable, copiedBytesOf, type WriteSteps, WriteTransaction } from "./txn/write-transaction.ts";
import type {
  ChangeSaver,
  CommitListener,
  ContentHash,
  KvReader,
  KvWriter,
  LastChange,
  LeaseDirectory,
  RangeReader,
} from "./types.ts";
import { type WatchSource, watchSourceOf } from "./watch-events.ts";

/** The growth of a small store that a late compaction may allow. */
const OUTRUN_BYTES_MIN = 32 * 1024 * 1024;
const DELETES_PER_SLICE_MAX = 1_000;

type Prefixes = readonly ByteString[];

export interface StoreOptions {
  /** The storage engine, for this store's exclusive use. If it is not empty, call recover() first. */
  readonly engine: Engine;
  readonly leases: LeaseDirectory;
  /** Called between the steps of long work. Yields to the event loop if the time slice has ended. */
  readonly yieldControl: () => Promise<void>;
  /**
   * Maximum number of keys to delete before yielding to the event loop, when a large range is deleted or a
   * lease with many keys is revoked. Default: 1,000. The limit applies to each delete operation separately,
   * and some transactions on the disk engine ignore it.
   */
  readonly deletesPerSliceMax?: number;
  /**
   * Maximum number of keys that a transaction may examine. It must be the same on all members. Default:
   * limits.txnKeysMax.
   */
  readonly txnKeysMax?: number;
  /**
   * Function that a compaction awaits between two batches of records, so that other work can run. By default
   * it only yields to the event loop.
   */
  readonly pauseCompaction?: CompactorOptions["pause"];
  /** Maximum number of records per compaction batch. It can only lower the built-in limit. */
  readonly compactionBatchRecordsMax?: number | undefined;
  readonly compactionObserver?: CompactionObserver | undefined;
  /** Times compactions and hashes. Without a clock, they take no time. */
  readonly clock?: Pick<Clock, "nowMs" | "wallMs">;
  readonly metrics?: Metrics | undefined;
}

/**
 * The multi-version key-value store, which executes every read and write of keys with etcd's semantics (see
 * DESIGN.md in this folder).
 *
 * If the data is on disk, reads return promises. Before a write, the caller must then prefetch the keys that
 * the write will read (see prefetch.ts).
 */
export class Store implements KvReader, KvWriter {
  readonly loader: EngineLoader | undefined;
  readonly operations: OperationCounts;
  readonly usage: UsageCounter;
  readonly written = new WriteTotals();
  /** The stamp of the next write. The state machine sets it before each command. */
  stamp: RecordStamp | undefined = undefined;
  /** The last revision whose streaks ignore values, or undefined while the cluster version still demands that. */
  uncomparedRevision: number | undefined = undefined;
  /** Saves the changes that compactions remove. A store without one discards them. */
  changeSaver: ChangeSaver | undefined = undefined;
  readonly #engine: Engine;
  readonly #leases: LeaseDirectory;
  readonly #yieldControl: () => Promise<void>;
  /** Batch size of a large delete, in keys. See `StoreOptions.deletesPerSliceMax`. */
  readonly deletesPerSliceMax: number;
  readonly #txnKeysMax: number;
  readonly #compactor: Compactor;
  readonly #hasher: StoreHasher;
  readonly #commitListeners: CommitListener[] = [];
  #currentRevision = FIRST_REVISION;
  #compactRevision = NEVER_COMPACTED;
  #droppedRevision = NEVER_COMPACTED;
  /** The smallest size at which a compaction was requested, since all earlier ones had finished. */
  #sizeAtCompactionBytes = Number.POSITIVE_INFINITY;
  /** True while a large write is being applied over several event-loop iterations. */
  #isWriting = false;
  /**
   * Incremented each time the store is restored from a snapshot, so that long reads can detect the
   * replacement.
   */
  #epoch = 0;
  #remainingCounts = new RemainingCounts();
  /**
   * Makes long reads of in-memory data take turns after they yield to the event loop. Otherwise a hundred
   * reads could all continue in the same event-loop iteration and delay other work.
   */
  #readQueue: Promise<void> = Promise.resolve();

  constructor(options: StoreOptions) {
    const { engine, leases, yieldControl, clock = stoppedClock, metrics = noMetrics } = options;
    const { pauseCompaction: pause = yieldControl, compactionBatchRecordsMax: batchRecordsMax } = options;
    this.loader = engine.loader;
    this.operations = new OperationCounts(metrics);
    this.usage = new UsageCounter(this, engine, yieldControl);
    this.#engine = engine;
    this.#leases = leases;
    this.#yieldControl = yieldControl;
    this.deletesPerSliceMax = options.deletesPerSliceMax ?? DELETES_PER_SLICE_MAX;
    this.#txnKeysMax = options.txnKeysMax ?? limits.txnKeysMax;
    const recordsWritten = (): number => this.written.records;
    this.#compactor = new Compactor(
      {
        engine,
        recordsWritten,
        beforeRemoval: (revision) => this.changeSaver?.save(revision),
        yieldControl,
        pause,
        batchRecordsMax,
        clock,
        metrics,
        observer: options.compactionObserver,
      },
      NEVER_COMPACTED,
    );
    this.#hasher = new StoreHasher({
      engine,
      compactor: this.#compactor,
      store: this,
      epochOf: () => this.#epoch,
      yieldControl,
      clock,
      metrics,
    });
  }

  get currentRevision(): number {
    return this.#currentRevision;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get isInMemory(): boolean {
    return this.loader === undefined;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /**
   * Hashes of the key-value history that were computed during compactions, for detecting corruption. Holds
   * the last ten, oldest first.
   */
  get compactionHashes(): readonly CompactionHash[] {
    return this.#compactor.hashes;
  }

  /**
   * True while a large write is being applied over several event-loop iterations. Reads then see the state
   * before that write.
   */
  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Registers a listener for each write that creates a revision. Listeners run in the order of registration. */
  onCommit(listener: CommitListener): void {
    this.#commitListeners.push(listener);
  }

  /** The interface through which the watch subsystem reads the store's history. */
  get watchSource(): WatchSource {
    return watchSourceOf(this, this.#engine);
  }

  stats(): EngineStats {
    return this.#engine.stats();
  }

  storedBytes(): number {
    return this.#engine.storedBytes();
  }

  lastChange(key: ByteString): MaybePromise<LastChange | undefined> {
    return andThen(
      this.changeAt(key, this.#currentRevision),
      (record) => record && { revision: record.modRevision, isRemoval: record.tombstone },
    );
  }

  changeAt(key: ByteString, revision: number): MaybePromise<VersionedRecord | undefined> {
    return lastChangeAt(this.#engine, key, revision, this.#window());
  }

  range(request: RangeRequest, isCounted = true, loadedBytesMax?: number): MaybePromise<RangeResponse> {
    if (request.revision > 0) assertReadable(request.revision, this);
    return this.#range(request, isCounted, loadedBytesMax);
  }

  /** Reads at a revision from `intactRevision` on. Such a revision may be compacted, with its removal still waiting for a save. */
  get intact(): RangeReader {
    return {
      isInMemory: this.isInMemory,
      range: (request, isCounted = true, loadedBytesMax) => {
        assertReadable(request.revision, { ...this.#window(), compactRevision: this.intactRevision });
        return this.#range(request, isCounted, loadedBytesMax);
      },
    };
  }

  #range(request: RangeRequest, isCounted: boolean, loadedBytesMax?: number): MaybePromise<RangeResponse> {
    this.operations.ranges.value++;
    const { loader } = this;
    const pinnedRevision =
      request.revision > 0 ? Math.min(request.revision, this.#compactRevision) : undefined;
    return this.#remainingCounts.read(request, this.#currentRevision, isCounted, (mustCount, onSelected) =>
      loader === undefined
        ? this.#readSliced(
            readRange(this.#engine, request, this.#currentRevision, mustCount, onSelected),
            pinnedRevision,
          )
        : this.#rangeAsync(loader, request, mustCount, loadedBytesMax, onSelected),
    );
  }

  readTxn(request: TxnRequest, loadedBytesMax?: number): MaybePromise<TxnResponse> {
    this.assertAffordable(request);
    const { loader } = this;
    return loader === undefined
      ? this.#readSliced(this.#readTxnIn(this.#engine, request, this.#window()))
      : this.#readTxnAsync(loader, request, this.#window(), loadedBytesMax);
  }

  assertAffordable(request: TxnRequest): void {
    if (
      !isAffordable(request, this.#txnKeysMax, (interval, isHistorical) =>
        this.#engine.countVisitedKeys(interval, isHistorical),
      )
    )
      throw new RequestError("txnKeysTooMany");
  }

  isAffordable(request: TxnRequest): boolean {
    return isAffordable(request, this.#txnKeysMax, (interval) =>
      this.#engine.count(interval, this.#currentRevision),
    );
  }

  put(request: PutRequest): PutResponse {
    assertPuttable(request, this.#engine, this.#leases);
    this.written.assertMayCopy(copiedBytesOf(request, this.#engine));
    const writes = this.#begin();
    const response = writes.put(request);
    this.operations.put(request);
    this.#commit(writes);
    return response;
  }

  deleteRange(
    request: DeleteRangeRequest,
    previousBytesMax = Number.POSITIVE_INFINITY,
  ): MaybePromise<DeleteRangeResponse> {
    return this.#runWrite(this.#deleteRange(request, previousBytesMax));
  }

  /** @param full - Prefixes under which the chosen branches must not put a key. */
  txn(request: TxnRequest, isAwaited = true, isLoaded = true, full?: Prefixes): MaybePromise<TxnResponse> {
    return this.#runWrite(this.#txn(request, isAwaited, isLoaded, full));
  }

  deleteKeys(keys: Iterable<ByteString>, onCommit?: () => void): MaybePromise<boolean> {
    return this.#runWrite(this.#deleteKeys([...keys], onCommit));
  }

  /**
   * Returns whether `deleteKeys()` will itself load the keys from disk when asked to delete this many. It
   * does so only for large deletions; for small ones, the caller must load the keys beforehand.
   */
  loadsKeys(count: number): boolean {
    return this.loader !== undefined && count > this.#keysPerSlice;
  }

  compact(revision: number): void {
    if (revision <= this.#compactRevision) throw new RequestError("compacted");
    if (revision > this.#currentRevision) throw new RequestError("futureRevision");
    const earlierBytes = this.isCompactionPending ? this.#sizeAtCompactionBytes : Number.POSITIVE_INFINITY;
    this.#sizeAtCompactionBytes = Math.min(earlierBytes, this.stats().sizeBytes);
    this.#compactRevision = revision;
    if (revision > this.#droppedRevision) this.#compactor.schedule(revision);
    // Saving starts now, even if an earlier compaction is still waiting. The compactor handles a rejection.
    this.changeSaver?.save(revision).catch(() => undefined);
  }

  /**
   * Frees the old versions without changing the compact revision, so that later commands succeed or fail as they do on a member. Reads
   * of the past are wrong from then on. Only a replay that has no use for them may call this.
   */
  dropOldVersions(): void {
    if (this.#currentRevision <= Math.max(this.#compactRevision, this.#droppedRevision)) return;
    this.#droppedRevision = this.#currentRevision;
    this.#compactor.schedule(this.#currentRevision);
  }

  /** Advances the revision without a write, and compacts all earlier revisions. No commit listener is called. */
  bumpRevision(amount: number): void {
    this.#currentRevision += amount;
    this.compact(this.#currentRevision);
  }

  /** Keeps compactions that are requested from now on from removing records, until the result is called. */
  pin(): () => void {
    return this.#compactor.pin(this.#compactRevision);
  }

  /** The revision after which every change can still be read together with the version that it replaced. */
  get intactRevision(): number {
    return Math.max(FIRST_REVISION, this.#compactor.startedRevision);
  }

  get isCompactionPending(): boolean {
    return this.finishedCompactRevision < this.#compactRevision;
  }

  /** True if writes have added more than the size of the current keys while compactions were waiting or running. */
  get isCompactionOutrun(): boolean {
    if (!this.isCompactionPending) return false;
    const { sizeBytes, sizeInUseBytes } = this.stats();
    return sizeBytes - this.#sizeAtCompactionBytes > Math.max(OUTRUN_BYTES_MIN, sizeInUseBytes);
  }

  /** True while a compaction waits for `changeSaver`. */
  get isWaitingForSave(): boolean {
    return this.#compactor.isWaitingForSave;
  }

  /** Lets such a compaction remove the saved part of its records. `revision` must be above `finishedCompactRevision`. */
  removeSaved(revision: number): void {
    this.#compactor.proceedTo(revision);
  }

  /**
   * Opens a reader of the changes after `revision`, which must not be below `intactRevision`. Close it to let compactions proceed.
   * @param quietRecords - The size of its pages while nothing is written. Background work delays requests less with small pages.
   */
  openChanges(revision: number, quietRecords = PAGE_RECORDS_MAX): ChangeReader {
    assert(
      revision >= this.intactRevision,
      "cannot read changes whose previous versions may have been removed",
    );
    const nextPageSize = batchSizer(() => this.written.records, {
      quietRecords,
      busyRecords: PAGE_RECORDS_MAX,
      recordsMax: PAGE_RECORDS_MAX,
    });
    return new ChangeReader(this.#engine, this.#compactor.pin(revision), this.#epochCheck(), nextPageSize);
  }

  /** Returns a function that throws once a snapshot has replaced the contents that the store has now. */
  #epochCheck(): () => void {
    const epoch = this.#epoch;
    return () => {
      if (epoch !== this.#epoch) throw new RequestError("leaderChanged");
    };
  }

  /**
   * Resolves when all scheduled compactions have finished removing their records, or when a restored snapshot
   * cancels them.
   */
  compactionFinished(): Promise<void> {
    return this.#compactor.finished();
  }

  hashKv(revision: number): Promise<ContentHash> {
    return this.#hasher.hashKv(revision);
  }

  /**
   * Opens a snapshot of the key-value records that are newer than `afterRevision`. Compaction does not remove
   * these records until the snapshot is closed.
   */
  openSnapshot(afterRevision = 0): StoreSnapshot {
    return openStoreSnapshot(
      this.#engine,
      this.#compactor,
      this.#window(),
      afterRevision,
      this.#epochCheck(),
      this.#yieldControl,
      this.changeSaver,
    );
  }

  /**
   * Starts replacing the key-value store's contents with a snapshot. The caller completes the replacement
   * through the returned object, in this order:
   * 1. Pass all of the snapshot's records to `append()`.
   * 2. Await `prepare()`.
   * 3. Restore the leases, then call `finish()`.
   */
  restore(state: StoreState): StoreRestore {
    assert(
      state.finishedCompactRevision <= state.compactRevision,
      "cannot restore the key-value store: the snapshot says that compaction finished at a higher revision than was ever requested",
    );
    assert(
      state.compactRevision <= state.currentRevision,
      "cannot restore the key-value store: the snapshot's compact revision is higher than its current revision",
    );
    const replacement = this.#engine.beginReplacement();
    const attachments = new LeaseAttachments();
    return {
      append: (records) => {
        for (const { modRevision } of records)
          assert(
            modRevision <= state.currentRevision,
            "the snapshot being restored contains a key version whose revision is higher than the snapshot's own revision",
          );
        attachments.follow(records);
        return replacement.append(records);
      },
      prepare: () => replacement.prepare(this.#yieldControl),
      finish: () => {
        this.#epoch++;
        this.#remainingCounts = new RemainingCounts();
        this.#compactor.reset(state.finishedCompactRevision, state.intactRevision ?? state.compactRevision);
        replacement.commit();
        this.#currentRevision = state.currentRevision;
        this.#compactRevision = state.compactRevision;
        attachments.attach(this.#leases);
        if (state.compactRevision > state.finishedCompactRevision)
          this.#compactor.schedule(state.compactRevision);
      },
    };
  }

  /** Frees the records that are in memory. Reads, including open ones, then fail until a restore has finished. */
  release(): void {
    this.#epoch++;
    this.#compactor.reset(this.finishedCompactRevision, this.#currentRevision);
    this.#engine.release?.();
  }

  /**
   * Sets the current and compact revisions at startup, when the storage engine already holds records. Call
   * this before any other method.
   */
  recover(state: StoreState): void {
    this.#compactor.reset(state.finishedCompactRevision, state.intactRevision ?? state.compactRevision);
    this.#currentRevision = state.currentRevision;
    this.#compactRevision = state.compactRevision;
    if (state.compactRevision > state.finishedCompactRevision)
      this.#compactor.schedule(state.compactRevision);
  }

  /** The revision of the last compaction that has finished removing records. */
  get finishedCompactRevision(): number {
    return this.#compactor.finishedRevision;
  }

  // ---- Reads. Each captures its view and the store's revisions before its first await.

  /**
   * While a large write is being applied over several event-loop iterations, this is the revision before that
   * write. Reads must treat it as the current revision. Undefined at other times.
   */
  get #now(): number | undefined {
    return this.#isWriting ? this.#currentRevision : undefined;
  }

  #window(): RevisionWindow {
    return { currentRevision: this.#currentRevision, compactRevision: this.#compactRevision };
  }

  async #rangeAsync(
    loader: EngineLoader,
    request: RangeRequest,
    isCounted: boolean,
    loadedBytesMax: number | undefined,
    onSelected?: (coveredCount: number) => void,
  ): Promise<RangeResponse> {
    const revision = this.#currentRevision;
    const readSet = readSetOfRange(request, this.#now, isCounted);
    const view = await loader.view(readSet, loadedBytesMax !== undefined, loadedBytesMax);
    return await runSliced(readRange(view, request, revision, isCounted, onSelected), this.#yieldControl);
  }

  async #readTxnAsync(
    loader: EngineLoader,
    request: TxnRequest,
    window: RevisionWindow,
    loadedBytesMax: number | undefined,
  ): Promise<TxnResponse> {
    const { compactRevision } = window;
    const readSet = readSetOfTxn(request, { compactRevision, now: this.#now, isView: true });
    const view = await loader.view(readSet, true, loadedBytesMax);
    return await runSliced(this.#readTxnIn(view, request, window), this.#yieldControl);
  }

  *#readTxnIn(view: EngineView, request: TxnRequest, window: RevisionWindow): WriteSteps<TxnResponse> {
    const { currentRevision } = window;
    const timeSlice = new TxnTimeSlice(view.keysPerStep);
    const chosen = yield* chooseTxn(request, view, currentRevision, timeSlice);
    yield* assertRunnable(chosen, view, this.#leases, window);
    this.operations.txn(chosen);
    return yield* runReadTxn(chosen, view, currentRevision, timeSlice);
  }

  /**
   * Runs a read of in-memory data, yielding to the event loop if it takes long. Later compactions wait until
   * the read ends, so that they cannot remove records that it needs.
   */
  #readSliced<T>(steps: Steps<T, unknown>, pinnedRevision = this.#compactRevision): MaybePromise<T> {
    const epoch = this.#epoch;
    const result = runSliced(steps, async () => {
      this.#readQueue = this.#readQueue.then(this.#yieldControl);
      await this.#readQueue;
      if (epoch !== this.#epoch) throw new RequestError("leaderChanged");
    });
    return result instanceof Promise ? result.finally(this.#compactor.pin(pinnedRevision)) : result;
  }

  *#deleteRange(request: DeleteRangeRequest, previousBytesMax: number): WriteSteps<DeleteRangeResponse> {
    const writes = this.#begin();
    if (request.prevKv && previousBytesMax !== Number.POSITIVE_INFINITY)
      yield* writes.assertPreviousWithin(request, previousBytesMax);
    const response = yield* writes.deleteRange(request);
    this.operations.deleteRange(request);
    this.#commit(writes);
    return response;
  }

  *#deleteKeys(keys: readonly ByteString[], onCommit: (() => void) | undefined): WriteSteps<boolean> {
    const perSlice = this.#keysPerSlice;
    const writes = this.#begin();
    if (keys.length <= perSlice) for (const key of [...keys].sort(compare)) writes.deleteKey(key);
    else yield* writes.deleteKeys(yield* ascending(keys, this.deletesPerSliceMax), perSlice);
    this.operations.deleteKeys(keys.length);
    onCommit?.();
    this.#commit(writes);
    return writes.count > 0;
  }

  /**
   * Number of keys to delete before yielding to the event loop, when the keys are given as a list (such as
   * the keys of a revoked lease).
   */
  get #keysPerSlice(): number {
    return this.loader === undefined
      ? this.deletesPerSliceMax
      : Math.min(keysLoadedMin, this.deletesPerSliceMax);
  }

  *#txn(
    request: TxnRequest,
    isAwaited: boolean,
    isLoaded: boolean,
    full?: Prefixes,
  ): WriteSteps<TxnResponse> {
    const { loader, deletesPerSliceMax: keysPerPageMax } = this;
    // Begin the write before the first yield.
    const writes = this.#begin(loader === undefined || !isLoaded ? keysPerPageMax : 0);
    const responseBytesMax = isAwaited && loader !== undefined ? loader.responseBytesMax : 0;
    const engine = this.#engine;
    const visited = new VisitedBytes();
    const prefetcher = isLoaded
      ? undefined
      : new TxnPrefetcher({ engine, writes, visited, keysPerPageMax, responseBytesMax });
    const timeSlice = new TxnTimeSlice(engine.keysPerStep);
    const chosen = yield* chooseTxn(request, engine, this.#currentRevision, timeSlice, visited, prefetcher);
    if (full !== undefined) assertNoPutUnder(full, chosen);
    const copiedBytes = yield* assertRunnable(chosen, engine, this.#leases, this, prefetcher);
    this.written.assertMayCopy(copiedBytes);
    const response = yield* runTxn(chosen, writes, timeSlice, visited, isAwaited, prefetcher);
    this.operations.txn(chosen);
    this.#commit(writes);
    const isIncomplete = visited.hasSkippedRange || prefetcher?.isResponseTruncated === true;
    if (isAwaited && isIncomplete) throw new RequestError("responseLost");
    return response;
  }

  #runWrite<T>(steps: WriteSteps<T>): MaybePromise<T> {
    let incrementalWrite: IncrementalWrite | undefined;
    const between = async (readSet: readonly PrefetchRequest[] = []): Promise<void> => {
      incrementalWrite ??= this.loader?.beginIncrementalWrite();
      if (incrementalWrite === undefined || readSet.length === 0) await this.#yieldControl();
      else await incrementalWrite.load(readSet);
    };
    const result = runSliced(
      this.#runToEnd(steps, () => incrementalWrite),
      between,
    );
    if (result instanceof Promise) this.#isWriting = true;
    return result;
  }

  /**
   * Runs a write that may span several event-loop iterations. The store's "write in progress" flag is cleared
   * synchronously when the write ends, so other code never sees a stale flag.
   */
  *#runToEnd<T>(steps: WriteSteps<T>, writeOf: () => IncrementalWrite | undefined): WriteSteps<T> {
    try {
      const result = yield* steps;
      writeOf()?.end();
      return result;
    } catch (error) {
      // A RequestError is thrown either before the first change or after the commit. Any other error may have
      // left the write partly applied.
      if (error instanceof RequestError) writeOf()?.end();
      else writeOf()?.fail(error as Error);
      throw error;
    } finally {
      this.#isWriting = false;
    }
  }

  #begin(deletesPerSliceMax = this.deletesPerSliceMax): WriteTransaction {
    assert(
      !this.#isWriting,
      "the key-value store began a write transaction while another one was still in progress",
    );
    return new WriteTransaction(
      this.#engine,
      this.#leases,
      this.#currentRevision,
      deletesPerSliceMax,
      this.stamp,
      this.usage,
      this.uncomparedRevision,
    );
  }

  #commit(writes: WriteTransaction): void {
    if (writes.count === 0) return;
    this.#currentRevision = writes.revision;
    this.written.add(writes);
    for (const listener of this.#commitListeners) listener(this.#currentRevision, writes.records);
  }
}
