/**
 * The writing side of the write-ahead log (WAL). Raft requires a member to persist its log entries and its
 * vote before it acknowledges them to other members.
 */

import { AssertionError, assert } from "../../../lib/assert.ts";
import type { Throttle } from "../../../lib/async/throttle.ts";
import type { Timer } from "../../../lib/clock.ts";
import type { StorageFailure } from "../../../lib/errors.ts";
import { freeInSteps, retire } from "../../../lib/fs/file-operations.ts";
import { doublingBounds, type Histogram, noMetrics } from "../../../lib/metrics/metrics.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../raft/index.ts";
import { readCommitted } from "./committed-reader.ts";
import { walFailure } from "./failure.ts";
import { FrameBuilder, MERGED_BODY_BYTES_MAX } from "./format/frame-builder.ts";
import { entriesRecordBytes } from "./format/record.ts";
import type { LiveSegment } from "./recovery.ts";
import type { SegmentPreparer } from "./segment-preparer.ts";
import type { SegmentWriter } from "./segment-writer.ts";
import type { SnapshotLocation, WalBatch, WalOptions, WalState, WalStats } from "./types.ts";

const DEFAULT_IDLE_MARKER_MS = 50;
const SPARE_BUFFERS_MAX = 2;

/**
 * The write-ahead log, which makes Raft's entries and hard state durable (see ../DESIGN.md). Use openWal() to
 * get an instance.
 *
 * It uses group commit: one write is in flight at a time, and the batches appended meanwhile share the next
 * write, up to a size limit.
 */
export class Wal {
  readonly #options: WalOptions;
  readonly #writer: SegmentWriter;
  readonly #preparer: SegmentPreparer;
  readonly #idleMarkerMs: number;
  readonly #segments: LiveSegment[];
  readonly #snapshots: SnapshotLocation[];
  /**
   * The Raft hard state that was most recently passed to append(). It may not yet be durable, or even queued
   * for writing.
   */
  #hardState: HardState;
  #framedHardState: HardState;
  #durableHardState: HardState;
  #lastIndex: number;
  #durableLastIndex: number;
  /**
   * The groups of records (frames) that are waiting to be written to the write-ahead log. New records can be
   * added only to the last frame.
   */
  readonly #queue: FrameBuilder[] = [];
  #inFlight: FrameBuilder | undefined;
  readonly #spareBuffers: Buffer[] = [];
  /** True while the write-ahead log is writing to disk or switching to a new segment file. */
  #isBusy = false;
  /**
   * Completion callbacks that are ready to run, because their append() calls had nothing to write and no
   * earlier write to wait for.
   */
  #unwritten: (() => void)[] = [];
  readonly #snapshotWaiters = new Set<PromiseWithResolvers<void>>();
  /** Exists from a call of `startSegment` until the new segment is durable. */
  #requestedCut: PromiseWithResolvers<number> | undefined;
  #drainWaiters: (() => void)[] = [];
  #idleTimer: Timer | undefined;
  #lastWriteMs = 0;
  #releasing: Promise<void> = Promise.resolve();
  #isClosed = false;
  /** True once this process has found that it no longer holds the lock on the data directory. */
  #isTaken = false;
  #isCheckingHeld = false;
  #failure: StorageFailure | undefined;
  #syncs = 0;
  #entriesWritten = 0;
  #bytesWritten = 0;
  #lastSyncMs = 0;
  #totalSyncMs = 0;
  /** etcd times three steps that are a single operation here. */
  readonly #syncSeconds: readonly Histogram[];
  readonly #entriesPerSync: Histogram;

  constructor(options: WalOptions, writer: SegmentWriter, preparer: SegmentPreparer, state: WalState) {
    this.#options = options;
    this.#writer = writer;
    this.#preparer = preparer;
    this.#idleMarkerMs = options.idleMarkerMs ?? DEFAULT_IDLE_MARKER_MS;
    this.#segments = state.segments;
    this.#snapshots = [...state.snapshots];
    this.#hardState = state.hardState;
    this.#framedHardState = state.hardState;
    this.#durableHardState = state.hardState;
    this.#lastIndex = state.lastIndex;
    this.#durableLastIndex = state.lastIndex;
    const { metrics = noMetrics } = options;
    const bounds = doublingBounds(0.001, 14);
    this.#syncSeconds = [
      metrics.histogram(
        "etcd_disk_wal_fsync_duration_seconds",
        "Time from submitting a WAL batch to the disk until it is durable, in seconds.",
        bounds,
      ),
      metrics.histogram(
        "etcd_disk_wal_write_duration_seconds",
        "Duration of a WAL write, in seconds. Equal to the fsync duration, because writing and syncing are one operation.",
        bounds,
      ),
      metrics.histogram(
        "etcd_disk_backend_commit_duration_seconds",
        "Time to make a batch of changes to the store durable, in seconds. Equal to the WAL's fsync duration, because both engines recover recent changes from the WAL.",
        bounds,
      ),
    ];
    this.#entriesPerSync = metrics.histogram(
      "metastore_wal_entries_per_sync",
      "Number of log entries that each WAL sync made durable (group commit size).",
      doublingBounds(1, 13),
    );
    metrics.gaugeFrom(
      "etcd_disk_wal_write_bytes_total",
      "Bytes written to the WAL.",
      () => this.#bytesWritten,
    );
  }

  get stats(): WalStats {
    return {
      syncs: this.#syncs,
      entries: this.#entriesWritten,
      bytes: this.#bytesWritten,
      lastSyncMs: this.#lastSyncMs,
      totalSyncMs: this.#totalSyncMs,
      segments: this.#segments.length,
    };
  }

  /**
   * Queues a batch of Raft entries and hard state for writing. `done` is called once this batch and all
   * earlier ones are durable. Callbacks run in call order, and never after a failure.
   *
   * If a batch changes only the commit index and does not set `isCommitAwaited`, `done` waits only for the
   * earlier batches. The commit index is then written later: with the next write, or when the log becomes
   * idle or is closed.
   *
   * @throws StorageFailure if the log has failed.
   */
  append(batch: WalBatch, done: () => void): void {
    this.#assertUsable();
    this.#checkOrder(batch);
    if (batch.hardState !== undefined) this.#hardState = batch.hardState;
    if (batch.entries.length === 0 && batch.isCommitAwaited !== true && this.#isOnlyCommitNew()) {
      this.#callAfterEarlier(done);
      this.#armIdle();
      return;
    }
    const bytes = entriesRecordBytes(batch.entries);
    const frame = this.#frameFor(bytes);
    frame.entries(batch.entries, bytes);
    this.#frameHardState(frame);
    frame.callbacks.push(done);
    this.#lastIndex = batch.entries.at(-1)?.index ?? this.#lastIndex;
    this.#writeNext();
  }

  /**
   * Appends a record saying that a durable snapshot now covers the log up to the snapshot's index. Resolves
   * once the record is on disk, or rejects with StorageFailure.
   *
   * After receiving a snapshot from another member, call this before saving a commit index that relies on
   * that snapshot.
   */
  async appendSnapshotRecord(metadata: SnapshotMetadata): Promise<void> {
    this.#assertUsable();
    const newest = this.#snapshots.at(-1);
    assert(
      newest === undefined || metadata.index >= newest.index,
      "a snapshot record in the write-ahead log must not have a lower index than the previous one",
    );
    const frame = this.#frameFor(0);
    frame.snapshotRecord(metadata);
    this.#lastIndex = Math.max(this.#lastIndex, metadata.index);
    frame.lastIndex = this.#lastIndex;
    const written = Promise.withResolvers<void>();
    this.#snapshotWaiters.add(written);
    frame.callbacks.push(() => {
      this.#snapshotWaiters.delete(written);
      written.resolve();
    });
    this.#writeNext();
    await written.promise;
  }

  /**
   * Deletes, in the background, the write-ahead log's segment files that a snapshot has made obsolete. Only
   * snapshots recorded at or below `index` are considered. If a deletion fails, the log stops accepting
   * writes.
   */
  release(index: number): void {
    this.#assertUsable();
    this.#releasing = this.#releasing.then(() => this.#releaseNow(index));
  }

  /** Resolves once the deletions that `release` has started are complete, or rejects with StorageFailure. */
  async waitUntilReleased(): Promise<void> {
    await this.#releasing;
    this.#assertUsable();
  }

  /**
   * Continues the log in a new segment, although the current one has space. Resolves with the index that a later snapshot
   * must reach so that `release` deletes all earlier segments. If the new file cannot be created, for example because the
   * disk is full, the call rejects and the log stays usable.
   */
  async startSegment(): Promise<number> {
    this.#assertUsable();
    if (!(await this.#preparer.prepare()))
      throw new Error("cannot create a new segment of the write-ahead log; the disk may be full");
    this.#assertUsable();
    this.#requestedCut ??= Promise.withResolvers();
    const { promise } = this.#requestedCut;
    this.#writeNext();
    return await promise;
  }

  /** Yields committed entries from the log's files, starting at index `from` (see committed-reader.ts). */
  readCommitted(
    from: number,
    isCommitted: (entry: Entry) => boolean,
  ): AsyncGenerator<readonly Entry[], void> {
    return readCommitted(this.#options.fs, this.#segments, from, isCommitted);
  }

  /**
   * Checks that this process still holds the lock on the data directory. If it does not, the log permanently
   * stops accepting writes. Call this periodically.
   */
  async checkHeld(): Promise<void> {
    // On a hung disk, each further check would occupy one of Node's few I/O threads.
    if (this.#isCheckingHeld) return;
    this.#isCheckingHeld = true;
    try {
      await this.#assertHeld();
    } catch (error) {
      if (!this.#isClosed) this.#fail(error);
    } finally {
      this.#isCheckingHeld = false;
    }
  }

  /**
   * Writes everything that is queued and closes the files. Nothing may be appended after this call. If the
   * log has failed, nothing more is written.
   *
   * @throws StorageFailure if writing the final sync marker or cleaning up the files fails. If a queued write
   *   fails, `onFailure` is called instead.
   */
  async close(): Promise<void> {
    assert(!this.#isClosed, "the write-ahead log is already closed");
    this.#isClosed = true;
    this.#idleTimer?.cancel();
    await this.#drained();
    await this.#releasing;
    if (this.#failure === undefined && this.#hasUnframedHardState()) {
      this.#frameHardState(this.#frameFor(0));
      this.#writeNext();
      await this.#drained();
    }
    try {
      if (this.#failure === undefined) await this.#writer.writeMarker();
      await this.#preparer.discard(this.#isTaken);
      await this.#writer.close();
    } catch (error) {
      throw this.#fail(error);
    }
    this.#flushUnwritten();
  }

  async #assertHeld(): Promise<void> {
    try {
      await this.#options.assertHeld?.();
    } catch (error) {
      this.#isTaken = true;
      throw error;
    }
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
    assert(!this.#isClosed, "the log is closed");
  }

  #checkOrder({ hardState, entries }: WalBatch): void {
    let next = entries[0]?.index ?? 0;
    assert(
      next <= this.#lastIndex + 1,
      () => `appending entry ${next} would leave a gap, because the log ends at entry ${this.#lastIndex}`,
    );
    assert(
      next === 0 || next > (this.#snapshots.at(-1)?.index ?? 0),
      () => `cannot append to the write-ahead log: entry ${next} is already covered by a snapshot`,
    );
    for (const { index } of entries) {
      if (index !== next++)
        throw new AssertionError(
          `the entries to append must have consecutive indexes, but entry ${index} is out of order`,
        );
    }
    const last = entries.at(-1)?.index ?? this.#lastIndex;
    assert(
      (hardState?.commit ?? 0) <= last,
      () => `commit index ${hardState?.commit} is above the last entry ${last} of the write-ahead log`,
    );
  }

  /**
   * Returns whether the current Raft term and vote have already been queued for the write-ahead log. If so,
   * the commit index is the only part of the hard state that may still need to be queued.
   */
  #isOnlyCommitNew(): boolean {
    const { term, vote } = this.#framedHardState;
    return this.#hardState.term === term && this.#hardState.vote === vote;
  }

  #hasUnframedHardState(): boolean {
    return !this.#isOnlyCommitNew() || this.#hardState.commit !== this.#framedHardState.commit;
  }

  #frameHardState(frame: FrameBuilder): void {
    if (!this.#hasUnframedHardState()) return;
    frame.hardState(this.#hardState);
    this.#framedHardState = this.#hardState;
  }

  #callAfterEarlier(done: () => void): void {
    const earlier = this.#queue.at(-1) ?? this.#inFlight;
    if (earlier !== undefined) {
      earlier.callbacks.push(done);
      return;
    }
    this.#unwritten.push(done);
    if (this.#unwritten.length === 1) this.#options.clock.defer(() => this.#flushUnwritten());
  }

  #flushUnwritten(): void {
    const callbacks = this.#unwritten;
    if (callbacks.length === 0 || this.#failure !== undefined) return;
    this.#unwritten = [];
    for (const callback of callbacks) callback();
  }

  /**
   * Returns a frame (a group of records that is written to disk together) with capacity for `bytes` more bytes.
   * This is the last frame in the write queue, or a newly queued frame if the last one is too full.
   */
  #frameFor(bytes: number): FrameBuilder {
    const last = this.#queue.at(-1);
    if (last !== undefined && last.bodyBytes + bytes <= MERGED_BODY_BYTES_MAX) return last;
    const frame = new FrameBuilder(this.#spareBuffers.pop());
    this.#queue.push(frame);
    return frame;
  }

  #writeNext(): void {
    if (this.#isBusy) return;
    if (this.#requestedCut !== undefined) {
      this.#isBusy = true;
      this.#perform(this.#cutAsRequested());
      return;
    }
    const frame = this.#queue[0];
    if (frame === undefined || this.#failure !== undefined) {
      const waiters = this.#drainWaiters;
      this.#drainWaiters = [];
      for (const waiter of waiters) waiter();
      return;
    }
    this.#isBusy = true;
    if (this.#writer.fits(frame.bodyBytes)) this.#write(frame);
    else this.#perform(this.#cut(frame.bodyBytes));
  }

  async #cut(bodyBytes: number): Promise<void> {
    await this.#assertHeld();
    await this.#writer.cut(bodyBytes, this.#durableLastIndex + 1, this.#durableHardState);
    this.#segments.push(this.#writer.active);
  }

  async #cutAsRequested(): Promise<void> {
    await this.#cut(0);
    this.#requestedCut?.resolve(this.#durableLastIndex);
    this.#requestedCut = undefined;
  }

  /**
   * Waits for a file operation that needs exclusive use of the write-ahead log, and then starts the next
   * queued write. If the operation fails, the log stops accepting writes.
   */
  #perform(work: Promise<void>): void {
    work.then(
      () => {
        this.#isBusy = false;
        this.#writeNext();
      },
      (error: unknown) => {
        this.#isBusy = false;
        this.#fail(error);
      },
    );
  }

  #write(frame: FrameBuilder): void {
    this.#queue.shift();
    this.#inFlight = frame;
    const startedMs = this.#options.clock.nowMs();
    this.#writer.writeFrame(frame, (error, bytes) => {
      this.#isBusy = false;
      this.#inFlight = undefined;
      if (error !== undefined) this.#fail(error);
      else if (this.#failure !== undefined) this.#writeNext();
      else this.#onFrameWritten(frame, bytes, startedMs);
    });
  }

  #onFrameWritten(frame: FrameBuilder, bytes: number, startedMs: number): void {
    const nowMs = this.#options.clock.nowMs();
    const durationMs = nowMs - startedMs;
    this.#lastWriteMs = nowMs;
    this.#syncs++;
    this.#entriesWritten += frame.entryCount;
    this.#bytesWritten += bytes;
    this.#lastSyncMs = durationMs;
    this.#totalSyncMs += durationMs;
    this.#durableHardState = frame.lastHardState ?? this.#durableHardState;
    this.#durableLastIndex = frame.lastIndex ?? this.#durableLastIndex;
    const segmentSequence = this.#writer.active.sequence;
    for (const { index } of frame.snapshots) this.#snapshots.push({ index, segmentSequence });
    const buffer = frame.reusable();
    if (buffer !== undefined && this.#spareBuffers.length < SPARE_BUFFERS_MAX)
      this.#spareBuffers.push(buffer);
    // Start the next write first, so that the disk works while this frame's callbacks run.
    this.#writeNext();
    this.#armIdle();
    for (const histogram of this.#syncSeconds) histogram.observe(durationMs / 1e3);
    // A sync of only a snapshot record or hard state would distort the group commit size.
    if (frame.entryCount > 0) this.#entriesPerSync.observe(frame.entryCount);
    this.#flushUnwritten();
    for (const callback of frame.callbacks) callback();
    // V8 has been seen to retain old frames, and everything their callbacks reference, until the next full
    // garbage collection.
    frame.callbacks.length = 0;
  }

  #armIdle(): void {
    if (this.#isClosed || this.#idleTimer !== undefined) return;
    this.#idleTimer = this.#options.clock.after(this.#idleMarkerMs, () => {
      this.#idleTimer = undefined;
      this.#onIdle();
    });
  }

  #onIdle(): void {
    if (this.#isClosed || this.#failure !== undefined) return;
    const idleMs = this.#options.clock.nowMs() - this.#lastWriteMs;
    // Timers fire up to a millisecond early.
    if (this.#isBusy || idleMs < this.#idleMarkerMs - 1) {
      this.#armIdle();
    } else if (this.#hasUnframedHardState()) {
      this.#frameHardState(this.#frameFor(0));
      this.#writeNext();
    } else if (!this.#writer.endsWithMarker) {
      this.#spareBuffers.length = 0;
      this.#isBusy = true;
      this.#perform(this.#writer.writeMarker());
    }
  }

  /**
   * Resolves when the write-ahead log has finished all queued writes, or has failed and has no write in flight.
   */
  #drained(): Promise<void> {
    if (!this.#isBusy && (this.#queue.length === 0 || this.#failure !== undefined)) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  async #releaseNow(index: number): Promise<void> {
    const snapshot = this.#snapshots.findLast((location) => location.index <= index);
    if (snapshot === undefined) return;
    const needed = this.#segments.findLast(
      (segment) => segment.firstIndex <= snapshot.index + 1 && segment.sequence <= snapshot.segmentSequence,
    );
    const { fs, clock } = this.#options;
    const retired: string[] = [];
    try {
      await this.#assertHeld();
      while (needed !== undefined && this.#segments[0]!.sequence < needed.sequence) {
        if (this.#failure !== undefined) return;
        // Remove segments one at a time, oldest first, so that a crash cannot leave a gap.
        retired.push(await retire(fs, this.#segments[0]!.path));
        const { sequence } = this.#segments.shift()!;
        while (this.#snapshots[0] !== undefined && this.#snapshots[0].segmentSequence <= sequence)
          this.#snapshots.shift();
      }
      const throttle: Throttle = { clock, isUrgent: () => this.#isClosed };
      for (const path of retired) await freeInSteps(fs, path, throttle);
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Puts the write-ahead log into a permanent failed state. The disk's contents are unknown after a failed
   * write or sync, so nothing is retried or acknowledged.
   */
  #fail(error: unknown): StorageFailure {
    if (this.#failure === undefined) {
      this.#failure = walFailure(error, this.#options.directory);
      this.#queue.length = 0;
      this.#idleTimer?.cancel();
      for (const waiter of this.#snapshotWaiters) waiter.reject(this.#failure);
      this.#snapshotWaiters.clear();
      this.#requestedCut?.reject(this.#failure);
      this.#requestedCut = undefined;
      this.#options.onFailure(this.#failure);
    }
    this.#writeNext();
    return this.#failure;
  }
}
