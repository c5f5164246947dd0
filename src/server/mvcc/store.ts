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
import type { MaybeAsyncIterable, MaybePromise } from "../../lib/async/maybe-promise.ts";
import { runSliced, type Steps } from "../../lib/async/time-slicing.ts";
import { type ByteString, compare, EMPTY } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import { SortedMap } from "../../lib/collections/sorted-map.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import {
  type Engine,
  type EngineLoader,
  type EngineStats,
  type EngineView,
  type IncrementalWrite,
  keysLoadedMin,
  type PrefetchRequest,
} from "../storage/index.ts";
import {
  type CompactionHash,
  type CompactionObserver,
  Compactor,
  type CompactorOptions,
} from "./compaction.ts";
import { type HashScope, hashRecords } from "./hash.ts";
import { OperationCounts } from "./operation-counts.ts";
import { prefetchAtRevision, readSetOfRange, readSetOfTxn } from "./prefetch.ts";
import { cursorFrom, PageReader, pagesKept, pagesOf, type RecordPage } from "./range/pagination.ts";
import { readRange } from "./range/range-read.ts";
import { assertReadable, FIRST_REVISION, NEVER_COMPACTED, type RevisionWindow } from "./revision.ts";
import { assertRunnable, chooseTxn, runReadTxn, runTxn, TxnTimeSlice } from "./txn/txn.ts";
import { isAffordable } from "./txn/txn-budget.ts";
import { TxnPrefetcher } from "./txn/txn-prefetch.ts";
import { assertPuttable, type WriteSteps, WriteTransaction } from "./txn/write-transaction.ts";
import type { CommitListener, ContentHash, KvReader, KvWriter, LastChange, LeaseDirectory } from "./types.ts";
import { type WatchSource, watchSourceOf } from "./watch-events.ts";

const DELETES_PER_TURN_MAX = 1_000;

/** What a store reports of its long work, for metrics. Durations in milliseconds. */
export interface StoreObserver extends CompactionObserver {
  /** One hash of the history was computed, the turns that others had between its bites included. */
  hashed(durationMs: number): void;
}

export interface StoreOptions {
  /** Empty, and the store's own from now on. */
  readonly engine: Engine;
  readonly leases: LeaseDirectory;
  /** Resolves in a later turn of the event loop: between bites of long work. */
  readonly yieldControl: () => Promise<void>;
  /** So many keys are deleted in one turn of the event loop: 1,000 when left out, some milliseconds of work. */
  readonly deletesPerSliceMax?: number;
  /** A transaction that looks at more keys is refused: limits.txnKeysMax when left out. All members must have the same. */
  readonly txnKeysMax?: number;
  /** The rest after a bite of a compaction (CompactorOptions.pause); yieldControl when left out. */
  readonly pauseCompaction?: CompactorOptions["pause"];
  /** CompactorOptions.batchRecordsMax. */
  readonly compactionBatchRecordsMax?: number | undefined;
  /** Who is told of long work, and the clock that times it; nothing but rests is decided by it. */
  readonly observed?: { readonly clock: Pick<Clock, "nowMs">; readonly observer: StoreObserver };
}

/** The revisions of a store: what a snapshot has to say beside the records. */
export interface StoreState {
  readonly currentRevision: number;
  readonly compactRevision: number;
  /** Up to where removal was finished when the snapshot was taken; at most compactRevision. */
  readonly finishedCompactRevision: number;
}

/** The history as it was when the snapshot was opened, to be read at leisure. */
export interface StoreSnapshot extends StoreState {
  /**
   * The records in ascending (modRevision, sub), to be gone through once. Throws leaderChanged when the store is restored
   * from elsewhere meanwhile.
   */
  readonly pages: MaybeAsyncIterable<RecordPage>;
  /** Lets compaction go on; to be called once, whatever became of the reading. */
  close(): void;
}

/** A hash being computed: who asks for the same shares it, who asks for another waits until it has ended. */
interface HashUnderWay {
  readonly scope: HashScope;
  readonly epoch: number;
  readonly hash: Promise<number>;
  /** Never rejects. */
  readonly ended: Promise<void>;
}

/**
 * The multi-version store: every read and write of keys (semantics-kv-mvcc). DESIGN.md of this folder.
 *
 * Where the engine has a loader, reads are promises, and what a write touches (prefetch.ts) must have been loaded.
 */
export class Store implements KvReader, KvWriter {
  readonly loader: EngineLoader | undefined;
  readonly #engine: Engine;
  readonly #leases: LeaseDirectory;
  readonly #yieldControl: () => Promise<void>;
  /** Keys that are deleted in one turn. */
  readonly deletesPerSliceMax: number;
  readonly #txnKeysMax: number;
  readonly #observed: StoreOptions["observed"];
  readonly #compactor: Compactor;
  readonly #operations = new OperationCounts();
  readonly #commitListeners: CommitListener[] = [];
  #currentRevision = FIRST_REVISION;
  #compactRevision = NEVER_COMPACTED;
  /** One that takes many turns has not ended. */
  #isWriting = false;
  /** Goes up with each restore. */
  #epoch = 0;
  #recordsWritten = 0;
  /** Long reads take turns: a hundred of them, each with a bite in every turn, would hold the loop as one long bite does. */
  #readTurn: Promise<void> = Promise.resolve();
  /** One at a time: over a large store it takes seconds, and clients that lost patience ask again. */
  #hashing: HashUnderWay | undefined;

  constructor(options: StoreOptions) {
    const { engine, leases, yieldControl, observed } = options;
    const { pauseCompaction: pause = yieldControl, compactionBatchRecordsMax: batchRecordsMax } = options;
    this.loader = engine.loader;
    this.#engine = engine;
    this.#leases = leases;
    this.#yieldControl = yieldControl;
    this.deletesPerSliceMax = options.deletesPerSliceMax ?? DELETES_PER_TURN_MAX;
    this.#txnKeysMax = options.txnKeysMax ?? limits.txnKeysMax;
    this.#observed = observed;
    const recordsWritten = (): number => this.#recordsWritten;
    this.#compactor = new Compactor(
      { engine, recordsWritten, yieldControl, pause, batchRecordsMax, observed },
      NEVER_COMPACTED,
    );
  }

  get currentRevision(): number {
    return this.#currentRevision;
  }

  get isInMemory(): boolean {
    return this.loader === undefined;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** Hashes of the last ten finished compactions, oldest first. */
  get compactionHashes(): readonly CompactionHash[] {
    return this.#compactor.hashes;
  }

  /** A write takes many turns and has not ended: what is read is the state before it. */
  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Goes on counting while it is held. */
  get operations(): Readonly<OperationCounts> {
    return this.#operations;
  }

  /** Calls `listener` after each revision from now on, in order of registration. */
  onCommit(listener: CommitListener): void {
    this.#commitListeners.push(listener);
  }

  /** What a watch hub reads. */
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
    const { loader } = this;
    return loader === undefined
      ? lastChangeIn(this.#engine, key, this)
      : this.#lastChangeLater(loader, key, this.#window());
  }

  range(request: RangeRequest, isCounted = true, loadedBytesMax?: number): MaybePromise<RangeResponse> {
    if (request.revision > 0) assertReadable(request.revision, this);
    this.#operations.ranges++;
    const { loader } = this;
    return loader === undefined
      ? this.#readOverTurns(readRange(this.#engine, request, this.#currentRevision, isCounted))
      : this.#rangeLater(loader, request, isCounted, loadedBytesMax);
  }

  readTxn(request: TxnRequest, loadedBytesMax?: number): MaybePromise<TxnResponse> {
    this.assertAffordable(request);
    const { loader } = this;
    return loader === undefined
      ? this.#readOverTurns(this.#readTxnIn(this.#engine, request, this.#window()))
      : this.#readTxnLater(loader, request, this.#window(), loadedBytesMax);
  }

  assertAffordable(request: TxnRequest): void {
    if (
      !isAffordable(request, this.#txnKeysMax, (interval, isPast) =>
        this.#engine.countVisitedKeys(interval, isPast),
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
    const writes = this.#begin();
    const response = writes.put(request);
    this.#operations.put(request);
    this.#commit(writes);
    return response;
  }

  deleteRange(
    request: DeleteRangeRequest,
    previousBytesMax = Number.POSITIVE_INFINITY,
  ): MaybePromise<DeleteRangeResponse> {
    return this.#run(this.#deleteRange(request, previousBytesMax));
  }

  txn(request: TxnRequest, isAwaited = true, isLoaded = true): MaybePromise<TxnResponse> {
    return this.#run(this.#txn(request, isAwaited, isLoaded));
  }

  deleteKeys(keys: Iterable<ByteString>, also?: () => void): MaybePromise<boolean> {
    return this.#run(this.#deleteKeys([...keys], also));
  }

  /** Whether deleteKeys() loads so many by itself, bite by bite: they need not be loaded before. */
  loadsKeys(count: number): boolean {
    return this.loader !== undefined && count > this.#keysPerBite;
  }

  compact(revision: number): void {
    if (revision <= this.#compactRevision) throw new RequestError("compacted");
    if (revision > this.#currentRevision) throw new RequestError("futureRevision");
    this.#compactRevision = revision;
    this.#compactor.schedule(revision);
  }

  /** WatchSource.pin. */
  pin(): () => void {
    return this.#compactor.pin(this.#compactRevision);
  }

  /** Resolves when the removal up to the present compact revision is finished. */
  compactionFinished(): Promise<void> {
    return this.#compactor.finished();
  }

  async hashKv(revision: number): Promise<ContentHash> {
    for (;;) {
      const remembered = revision === 0 ? undefined : this.#compactor.hashOf(revision);
      if (remembered !== undefined) {
        return { hash: remembered.hash, compactRevision: remembered.compactRevision, hashRevision: revision };
      }
      if (revision > 0) assertReadable(revision, this);
      const epoch = this.#epoch;
      const hashRevision = revision === 0 ? this.#currentRevision : revision;
      const compactRevision = this.#compactRevision;
      const scope = { compactRevision, revision: hashRevision, keptTombstones: "none" } as const;
      const isUnderWay =
        this.#hashing?.epoch === epoch &&
        this.#hashing.scope.revision === hashRevision &&
        this.#hashing.scope.compactRevision === compactRevision;
      if (this.#hashing !== undefined && !isUnderWay) {
        await this.#hashing.ended;
        continue;
      }
      this.#hashing ??= this.#beginHash(scope);
      const hash = await this.#hashing.hash;
      // Half of one state and half of another is no answer: begin again.
      if (epoch === this.#epoch) return { hash, compactRevision, hashRevision };
    }
  }

  #beginHash(scope: HashScope): HashUnderWay {
    const unpin = this.#compactor.pin(scope.compactRevision);
    const startMs = this.#observed?.clock.nowMs() ?? 0;
    const hash = hashRecords(this.#engine, scope, this.#yieldControl);
    const end = (): void => {
      unpin();
      this.#hashing = undefined;
    };
    const ended = hash.then(() => {
      end();
      this.#observed?.observer.hashed(this.#observed.clock.nowMs() - startMs);
    }, end);
    return { scope, epoch: this.#epoch, hash, ended };
  }

  /**
   * A view of the history after `afterRevision` that writes and compactions do not change. Until it is closed nothing is
   * removed that it has.
   */
  openSnapshot(afterRevision = 0): StoreSnapshot {
    const epoch = this.#epoch;
    const check = (): void => {
      if (epoch !== this.#epoch) throw new RequestError("leaderChanged");
    };
    const from = afterRevision + 1;
    const currentRevision = this.#currentRevision;
    const compactRevision = this.#compactRevision;
    const state = { currentRevision, compactRevision };
    const { finishedRevision } = this.#compactor;
    const isAtHand = this.loader === undefined;
    // Where it costs no read, what is to be removed is left out: nobody loads, and removes, it again; it may go meanwhile.
    const isLeftOut = isAtHand && finishedRevision < compactRevision;
    const kept = isLeftOut ? this.#engine.kept?.(from, currentRevision, compactRevision) : undefined;
    assert(!isLeftOut || kept !== undefined, "an engine without a loader tells what a compaction keeps");
    const hold = isAtHand ? undefined : this.#compactor.hold();
    const release = hold?.release ?? this.#compactor.pin(compactRevision);
    if (kept !== undefined) {
      const pages = pagesKept(kept, check, this.#yieldControl);
      return { ...state, finishedCompactRevision: compactRevision, pages, close: release };
    }
    const cursor = this.#engine.records(from, currentRevision);
    const reader = new PageReader(hold === undefined ? cursor : cursorFrom(hold.begun, cursor));
    return {
      ...state,
      finishedCompactRevision: finishedRevision,
      pages: pagesOf(reader, isAtHand, check),
      close: () => {
        reader.close();
        release();
      },
    };
  }

  /**
   * Begins to take the content of a snapshot in place of its own: the returned restore is fed with all records, and
   * when it is finished they replace everything at once. Leases are restored right before finish().
   */
  restore(state: StoreState): StoreRestore {
    assert(state.finishedCompactRevision <= state.compactRevision, "removal does not overtake compaction");
    assert(state.compactRevision <= state.currentRevision, "nothing is compacted that has not been");
    const replacement = this.#engine.beginReplacement();
    const attachments = new LeaseAttachments();
    return {
      append: (records) => {
        for (const { modRevision } of records)
          assert(modRevision <= state.currentRevision, "a snapshot holds its own past");
        attachments.follow(records);
        return replacement.append(records);
      },
      prepare: () => replacement.prepare(this.#yieldControl),
      finish: () => {
        this.#epoch++;
        this.#compactor.reset(state.finishedCompactRevision);
        replacement.commit();
        this.#currentRevision = state.currentRevision;
        this.#compactRevision = state.compactRevision;
        attachments.attach(this.#leases);
        if (state.compactRevision > state.finishedCompactRevision)
          this.#compactor.schedule(state.compactRevision);
      },
    };
  }

  /** Where the store stood when its engine, which has its content already, was last written. Before anything else. */
  recover(state: StoreState): void {
    this.#compactor.reset(state.finishedCompactRevision);
    this.#currentRevision = state.currentRevision;
    this.#compactRevision = state.compactRevision;
    if (state.compactRevision > state.finishedCompactRevision)
      this.#compactor.schedule(state.compactRevision);
  }

  /** Up to where removal is finished. */
  get finishedCompactRevision(): number {
    return this.#compactor.finishedRevision;
  }

  // ---- Reads of the moment that they were asked in: the view, and where the store stood, are taken before any wait.

  /** Undefined: what the engine has as newest. While a write takes many turns that is more than anybody may see. */
  get #now(): number | undefined {
    return this.#isWriting ? this.#currentRevision : undefined;
  }

  #window(): RevisionWindow {
    return { currentRevision: this.#currentRevision, compactRevision: this.#compactRevision };
  }

  async #lastChangeLater(
    loader: EngineLoader,
    key: ByteString,
    window: RevisionWindow,
  ): Promise<LastChange | undefined> {
    return lastChangeIn(await loader.view([prefetchAtRevision(key, window.currentRevision)]), key, window);
  }

  async #rangeLater(
    loader: EngineLoader,
    request: RangeRequest,
    isCounted: boolean,
    loadedBytesMax: number | undefined,
  ): Promise<RangeResponse> {
    const revision = this.#currentRevision;
    const wants = readSetOfRange(request, this.#now, isCounted);
    const view = await loader.view(wants, loadedBytesMax !== undefined, loadedBytesMax);
    return await runSliced(readRange(view, request, revision), this.#yieldControl);
  }

  async #readTxnLater(
    loader: EngineLoader,
    request: TxnRequest,
    window: RevisionWindow,
    loadedBytesMax: number | undefined,
  ): Promise<TxnResponse> {
    const { compactRevision } = window;
    const wants = readSetOfTxn(request, { compactRevision, now: this.#now, isView: true });
    const view = await loader.view(wants, true, loadedBytesMax);
    return await runSliced(this.#readTxnIn(view, request, window), this.#yieldControl);
  }

  *#readTxnIn(view: EngineView, request: TxnRequest, window: RevisionWindow): WriteSteps<TxnResponse> {
    const { currentRevision } = window;
    const pace = new TxnTimeSlice(view.keysPerSlice);
    const chosen = yield* chooseTxn(request, view, currentRevision, pace);
    yield* assertRunnable(chosen, view, this.#leases, window);
    this.#operations.txn(chosen);
    return yield* runReadTxn(chosen, view, currentRevision, pace);
  }

  /** Reads the engine as it is at this moment, for as long as it takes: nothing is removed of that meanwhile. */
  #readOverTurns<T>(steps: Steps<T, unknown>): MaybePromise<T> {
    const epoch = this.#epoch;
    const answer = runSliced(steps, async () => {
      this.#readTurn = this.#readTurn.then(this.#yieldControl);
      await this.#readTurn;
      if (epoch !== this.#epoch) throw new RequestError("leaderChanged");
    });
    return answer instanceof Promise ? answer.finally(this.#compactor.pin(this.#compactRevision)) : answer;
  }

  *#deleteRange(request: DeleteRangeRequest, previousBytesMax: number): WriteSteps<DeleteRangeResponse> {
    const writes = this.#begin();
    if (request.prevKv && previousBytesMax !== Number.POSITIVE_INFINITY)
      yield* writes.assertPreviousWithin(request, previousBytesMax);
    const response = yield* writes.deleteRange(request);
    this.#operations.deleteRange(request);
    this.#commit(writes);
    return response;
  }

  *#deleteKeys(keys: readonly ByteString[], also: (() => void) | undefined): WriteSteps<boolean> {
    const perBite = this.#keysPerBite;
    const writes = this.#begin();
    if (keys.length <= perBite) for (const key of [...keys].sort(compare)) writes.deleteKey(key);
    else yield* writes.deleteKeys(yield* ascending(keys, this.deletesPerSliceMax), perBite);
    this.#operations.deleteKeys(keys.length);
    also?.();
    this.#commit(writes);
    return writes.count > 0;
  }

  /** How many keys that are named one by one are deleted in one turn. */
  get #keysPerBite(): number {
    return this.loader === undefined
      ? this.deletesPerSliceMax
      : Math.min(keysLoadedMin, this.deletesPerSliceMax);
  }

  *#txn(request: TxnRequest, isAwaited: boolean, isLoaded: boolean): WriteSteps<TxnResponse> {
    const { loader, deletesPerSliceMax: keysPerPageMax } = this;
    // Before the first turn may end.
    const writes = this.#begin(loader === undefined || !isLoaded ? keysPerPageMax : 0);
    const answerBytesMax = isAwaited && loader !== undefined ? loader.responseBytesMax : 0;
    const loading = isLoaded
      ? undefined
      : new TxnPrefetcher({ engine: this.#engine, writes, keysPerPageMax, answerBytesMax });
    const pace = new TxnTimeSlice(this.#engine.keysPerSlice);
    const chosen = yield* chooseTxn(request, this.#engine, this.#currentRevision, pace, loading);
    yield* assertRunnable(chosen, this.#engine, this.#leases, this, loading);
    const response = yield* runTxn(chosen, writes, pace, isAwaited, loading);
    this.#operations.txn(chosen);
    this.#commit(writes);
    if (isAwaited && loading?.isAnswerCut === true) throw new RequestError("responseLost");
    return response;
  }

  #run<T>(steps: WriteSteps<T>): MaybePromise<T> {
    let change: IncrementalWrite | undefined;
    const between = async (wants: readonly PrefetchRequest[] = []): Promise<void> => {
      change ??= this.loader?.beginIncrementalWrite();
      if (change === undefined || wants.length === 0) await this.#yieldControl();
      else await change.load(wants);
    };
    const answer = runSliced(
      this.#whole(steps, () => change),
      between,
    );
    if (answer instanceof Promise) this.#isWriting = true;
    return answer;
  }

  /** In the turn in which the last change is made the write is over: nobody sees the one without the other. */
  *#whole<T>(steps: WriteSteps<T>, changeOf: () => IncrementalWrite | undefined): WriteSteps<T> {
    try {
      const result = yield* steps;
      changeOf()?.end();
      return result;
    } catch (error) {
      // A refusal came before the first change; anything else may have left half of one.
      if (error instanceof RequestError) changeOf()?.end();
      else changeOf()?.fail(error as Error);
      throw error;
    } finally {
      this.#isWriting = false;
    }
  }

  #begin(deletesPerSliceMax = this.deletesPerSliceMax): WriteTransaction {
    assert(!this.#isWriting, "writes come one after the other");
    return new WriteTransaction(this.#engine, this.#leases, this.#currentRevision, deletesPerSliceMax);
  }

  #commit(writes: WriteTransaction): void {
    if (writes.count === 0) return;
    this.#currentRevision = writes.revision;
    this.#recordsWritten += writes.count;
    for (const listener of this.#commitListeners) listener(this.#currentRevision, writes.records);
  }
}

/** In byte order, each once; a turn ends after so many. */
function* ascending(keys: readonly ByteString[], perTurnMax: number): WriteSteps<Iterable<ByteString>> {
  const sorted = new SortedMap<true>();
  for (const [i, key] of keys.entries()) {
    if (i > 0 && i % perTurnMax === 0) yield [];
    sorted.set(key, true);
  }
  return keysOf(sorted);
}

function* keysOf(sorted: SortedMap<true>): Generator<ByteString> {
  for (const cursor = sorted.seek(EMPTY); !cursor.isDone; cursor.advance()) yield cursor.key;
}

function lastChangeIn(view: EngineView, key: ByteString, window: RevisionWindow): LastChange | undefined {
  const record = view.newest(key, window.currentRevision);
  // Whether compaction has come to a removal yet differs between members; the answer must not.
  if (record === undefined || (record.tombstone && record.modRevision < window.compactRevision))
    return undefined;
  return { revision: record.modRevision, isRemoval: record.tombstone };
}

/** Which keys have a lease by the records so far: to ask for all keys at the end would take long at once. */
class LeaseAttachments {
  readonly #leases = new Map<ByteString, bigint>();

  follow(records: RecordPage): void {
    for (const { key, lease } of records) {
      if (lease !== 0n) this.#leases.set(key, lease);
      else if (this.#leases.size > 0) this.#leases.delete(key);
    }
  }

  attach(directory: LeaseDirectory): void {
    for (const [key, lease] of this.#leases) directory.attach(lease, key);
  }
}

/** The loading end of a restore. */
export interface StoreRestore {
  /** In ascending (modRevision, sub), over all calls. The next call waits for this one. */
  append(records: RecordPage): MaybePromise<void>;
  /** After the last append, before finish(). */
  prepare(): Promise<void>;
  /** All at once: readers see the old content or the new. To be called once. */
  finish(): void;
}
