/**
 * Carries out compaction of the key-value store, which frees the space of key versions that were overwritten
 * or deleted up to a given revision.
 */

import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError, StorageFailure } from "../../lib/errors.ts";
import {
  doublingBounds,
  type Histogram,
  type Metrics,
  noMetrics,
  type Series,
} from "../../lib/metrics/metrics.ts";
import type { Engine } from "../storage/index.ts";
import { batchSizer } from "./batch-size.ts";
import { hashRecords } from "./hash.ts";

/** Number of records that one batch examines. A request can wait for a whole batch. */
const BATCH_RECORDS = {
  inMemory: { quietRecords: 500, busyRecords: 500 },
  onDisk: { quietRecords: 32, busyRecords: 128 },
};
const BATCH_RECORDS_MAX = 4_000;
const REMEMBERED_HASHES_MAX = 10;
/**
 * The largest store for which a compaction also computes a hash. Hashing reads every version with its value, so in
 * a larger store it would take longer than the compaction itself. Both storage engines use these limits, so that all
 * members behave alike.
 */
const HASHED_MAX = { records: 10_000, sizeBytes: 16 * 1_048_576 } as const;

/**
 * A hash of the key history, computed during a compaction. As in etcd, the HashKV RPC returns this hash when
 * asked for the revision of that compaction.
 */
export interface CompactionHash {
  readonly hash: number;
  /** The revision of the previous compaction. */
  readonly compactRevision: number;
  /** The revision of this compaction. */
  readonly revision: number;
}

/** Receives the progress of compactions, for failpoints and logging. */
export interface CompactionObserver {
  /**
   * Called at the start of each compaction batch. Time spent in this callback is included in the batch's
   * measured duration.
   */
  compactionBatchStarted?(): void;
  /**
   * Called when the compaction at `revision` is complete. The duration includes hashing and the pauses
   * between batches.
   */
  compactionFinished(durationMs: number, recordsRemoved: number, revision: number): void;
}

export const stoppedClock = { nowMs: () => 0, wallMs: () => 0 };

export interface CompactorOptions {
  readonly engine: Engine;
  /**
   * Returns the number of key versions that have been written to the store since startup. Compaction uses it to
   * keep up with concurrent writes, and to correct for them when it counts the versions that it removed.
   */
  readonly recordsWritten: () => number;
  /** Returns a promise that must resolve before a compaction at `revision` removes anything, or undefined. */
  readonly beforeRemoval?: (revision: number) => Promise<void> | undefined;
  /** Yields to the event loop. */
  readonly yieldControl: () => Promise<void>;
  /** Pauses between two batches of a compaction. */
  readonly pause: () => Promise<void>;
  /** Lowers the built-in limit on the number of records per batch. */
  readonly batchRecordsMax?: number | undefined;
  readonly observer?: CompactionObserver | undefined;
  readonly clock?: Pick<Clock, "nowMs" | "wallMs">;
  readonly metrics?: Metrics;
}

/**
 * Removes compacted records in the background, in batches. The results of reads never depend on its progress.
 * Compactions that are requested while one is running are merged into one, at the highest revision.
 */
export class Compactor {
  readonly #options: CompactorOptions;
  readonly #pins = new Set<{ readonly compactRevision: number }>();
  readonly #pauseMs: Histogram;
  readonly #totalMs: Histogram;
  readonly #recordsRemoved: Series;
  readonly #finishedAtSeconds: Series;
  #scheduledRevision: number;
  #startedRevision: number;
  #finishedRevision: number;
  /**
   * False after a restart or a snapshot restore, either of which may have interrupted a compaction. The next
   * compaction then computes no hash for corruption checks, because a partly compacted history would hash differently
   * on each member.
   */
  #isHistoryIntact = true;
  /**
   * Counts how often a snapshot has replaced the store's contents. A running compaction stops when this
   * number changes.
   */
  #epoch = 0;
  #isRunning = false;
  #finished: PromiseWithResolvers<void> | undefined = undefined;
  #unpinned: PromiseWithResolvers<void> | undefined = undefined;
  /** Exists while a compaction waits for `beforeRemoval`. Resolves with the revision up to which it may proceed. */
  #removable: PromiseWithResolvers<number> | undefined = undefined;
  /**
   * Number of callers that have paused compaction in order to copy the stored data. No compaction batch starts while
   * this is above 0.
   */
  #holds = 0;
  /** Resolves when the most recently started compaction batch has ended. Never rejects. */
  #lastBatch: Promise<void> = Promise.resolve();
  #hashes: CompactionHash[] = [];

  constructor(options: CompactorOptions, finishedRevision: number) {
    this.#options = options;
    this.#scheduledRevision = finishedRevision;
    this.#startedRevision = finishedRevision;
    this.#finishedRevision = finishedRevision;
    const { metrics = noMetrics } = options;
    this.#pauseMs = metrics.histogram(
      "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
      "Time for which one compaction batch blocked the event loop, in milliseconds.",
      doublingBounds(1, 13),
    );
    this.#totalMs = metrics.histogram(
      "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
      "Total duration of a compaction, in milliseconds.",
      doublingBounds(100, 14),
    );
    this.#recordsRemoved = metrics.counter(
      "etcd_debugging_mvcc_db_compaction_keys_total",
      "Number of key versions removed by compaction.",
    );
    this.#finishedAtSeconds = metrics.gauge(
      "etcd_debugging_mvcc_db_compaction_last",
      "Unix time at which the latest compaction finished, in seconds, or 0 if none has since startup.",
    );
  }

  /** The revision of the last completed compaction. */
  get finishedRevision(): number {
    return this.#finishedRevision;
  }

  /** The revision of the last compaction that may have removed records. Every later change still has its previous version. */
  get startedRevision(): number {
    return this.#startedRevision;
  }

  /** Schedules a compaction at `revision`, which must be higher than all revisions scheduled before. */
  schedule(revision: number): void {
    assert(
      revision > this.#scheduledRevision,
      "a compaction was scheduled at a revision that is not higher than the previous compaction's",
    );
    this.#scheduledRevision = revision;
    if (!this.#isRunning) void this.#run();
  }

  /** True while a compaction waits for `beforeRemoval`. */
  get isWaitingForSave(): boolean {
    return this.#removable !== undefined;
  }

  /** Splits a compaction that waits for `beforeRemoval`, and starts its part up to `revision`. */
  proceedTo(revision: number): void {
    assert(revision > this.#finishedRevision, "a compaction was split at a revision that is already removed");
    this.#removable?.resolve(revision);
  }

  /** Resolves when all scheduled compactions have completed, or have been cancelled by reset(). */
  finished(): Promise<void> {
    if (this.#finishedRevision === this.#scheduledRevision) return Promise.resolve();
    this.#finished ??= Promise.withResolvers<void>();
    return this.#finished.promise;
  }

  /**
   * Keeps the key history from `compactRevision` onward readable, by delaying compactions at higher
   * revisions. Returns a function that lets them proceed. Use this for a read that spans several event-loop
   * iterations.
   */
  pin(compactRevision: number): () => void {
    const pin = { compactRevision };
    this.#pins.add(pin);
    return () => {
      this.#pins.delete(pin);
      this.#unpinned?.resolve();
      this.#unpinned = undefined;
    };
  }

  /**
   * Pauses compaction so that the caller can copy the stored data.
   *
   * @returns A promise `begun` that resolves once compaction has paused, and a function `release` that
   *   resumes it. Await `begun` before copying, or the copy could contain a key's put but miss its later
   *   deletion.
   */
  hold(): { readonly begun: Promise<void>; readonly release: () => void } {
    this.#holds++;
    const release = (): void => {
      this.#holds--;
      this.#unpinned?.resolve();
      this.#unpinned = undefined;
    };
    return { begun: this.#lastBatch, release };
  }

  /**
   * Returns the hash that the compaction at exactly `revision` computed, or undefined if there is none. Not
   * every compaction computes a hash, and only the last ten hashes are kept.
   */
  hashOf(revision: number): CompactionHash | undefined {
    return this.#hashes.find((remembered) => remembered.revision === revision);
  }

  /** The hashes of the last ten compactions that computed one, oldest first. */
  get hashes(): readonly CompactionHash[] {
    return this.#hashes;
  }

  /**
   * Cancels all compactions, because a snapshot is replacing the store's contents. If the snapshot contains
   * an unfinished compaction, call schedule() after installing it.
   *
   * @param finishedRevision - The revision of the last compaction that was completed in the snapshot.
   * @param startedRevision - The revision of the last compaction that had begun to remove records.
   */
  reset(finishedRevision: number, startedRevision = finishedRevision): void {
    this.#epoch++;
    this.#startedRevision = startedRevision;
    this.#hashes = [];
    this.#finishedRevision = finishedRevision;
    this.#scheduledRevision = finishedRevision;
    this.#isHistoryIntact = false;
    this.#settleFinished();
  }

  /**
   * Runs the scheduled compactions one after another. Stops quietly if the storage engine is closed or has
   * failed. Any other error is rethrown and crashes the process.
   */
  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      while (this.#finishedRevision < this.#scheduledRevision) await this.#compact();
    } catch (error) {
      // The engine was closed or has already reported its failure. The member is shutting down, so just stop.
      const isClosed = error instanceof RequestError && error.code === "stopped";
      if (isClosed || error instanceof StorageFailure) return;
      throw error;
    }
    this.#isRunning = false;
    this.#settleFinished();
  }

  async #compact(): Promise<void> {
    const { engine, yieldControl, observer, clock = stoppedClock } = this.#options;
    const epoch = this.#epoch;
    // Yield first, so that the response to the Compact request does not wait for the first batch.
    await yieldControl();
    const revision = await this.#waitUntilRemovable(this.#scheduledRevision);
    await this.#waitForPins(revision);
    if (epoch !== this.#epoch) return;
    this.#startedRevision = revision;

    const startMs = clock.nowMs();
    const compactRevision = this.#finishedRevision;
    const { records, sizeBytes } = engine.stats();
    const isHashed =
      this.#isHistoryIntact && records <= HASHED_MAX.records && sizeBytes <= HASHED_MAX.sizeBytes;
    const scope = { compactRevision, revision, keptTombstones: "recent" } as const;
    const ignoreIfReset = (error: unknown): undefined => {
      if (epoch === this.#epoch) throw error;
    };
    const hash = isHashed ? await hashRecords(engine, scope, yieldControl).catch(ignoreIfReset) : undefined;
    const unremoved = this.#unremoved;
    await this.#removeInBatches(revision, epoch);
    if (epoch !== this.#epoch) return;
    const removed = unremoved - this.#unremoved;
    const durationMs = clock.nowMs() - startMs;
    observer?.compactionFinished(durationMs, removed, revision);
    this.#totalMs.observe(durationMs);
    this.#recordsRemoved.value += removed;
    this.#finishedAtSeconds.value = Math.floor(clock.wallMs() / 1e3);

    this.#finishedRevision = revision;
    this.#isHistoryIntact = true;
    if (hash !== undefined) {
      this.#hashes = [...this.#hashes, { hash, compactRevision, revision }].slice(-REMEMBERED_HASHES_MAX);
    }
  }

  async #removeInBatches(revision: number, epoch: number): Promise<void> {
    const { engine, pause, observer, recordsWritten, clock = stoppedClock } = this.#options;
    const recordsMax = Math.min(BATCH_RECORDS_MAX, this.#options.batchRecordsMax ?? BATCH_RECORDS_MAX);
    const sizes = BATCH_RECORDS[engine.loader === undefined ? "inMemory" : "onDisk"];
    const nextSize = batchSizer(recordsWritten, { ...sizes, recordsMax });
    while (epoch === this.#epoch) {
      await this.#waitForHolds();
      if (epoch !== this.#epoch) return;
      const startMs = clock.nowMs();
      observer?.compactionBatchStarted?.();
      let isDone = engine.compactStep(revision, nextSize());
      this.#pauseMs.observe(clock.nowMs() - startMs);
      if (isDone instanceof Promise) {
        this.#lastBatch = isDone.then(noop, noop);
        isDone = await isDone;
      }
      if (isDone) return;
      await pause();
    }
  }

  /**
   * The number of key versions in the store, minus the number written since startup. Only removals change this value,
   * so comparing it before and after a compaction gives the number of versions removed.
   */
  get #unremoved(): number {
    const { engine, recordsWritten } = this.#options;
    return engine.stats().records - recordsWritten();
  }

  async #waitUntilRemovable(revision: number): Promise<number> {
    const saved = this.#options.beforeRemoval?.(revision);
    if (saved === undefined) return revision;
    const removable = Promise.withResolvers<number>();
    this.#removable = removable;
    saved.then(() => removable.resolve(revision), removable.reject);
    try {
      return Math.min(revision, await removable.promise);
    } finally {
      this.#removable = undefined;
    }
  }

  async #waitForPins(revision: number): Promise<void> {
    while ([...this.#pins].some((pin) => pin.compactRevision < revision)) {
      this.#unpinned ??= Promise.withResolvers<void>();
      await this.#unpinned.promise;
    }
  }

  async #waitForHolds(): Promise<void> {
    while (this.#holds > 0) {
      this.#unpinned ??= Promise.withResolvers<void>();
      await this.#unpinned.promise;
    }
  }

  #settleFinished(): void {
    this.#finished?.resolve();
    this.#finished = undefined;
  }
}

function noop(): void {}
