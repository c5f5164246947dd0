/**
 * Implements Raft log compaction for a member. Saving the state from time to time bounds both the size of the
 * write-ahead log and the replay time after a restart. The memory engine saves it to a snapshot file. With
 * RocksDB, the database is made durable instead.
 */

import { pauseAfterWork, type Throttle } from "../../../lib/async/throttle.ts";
import { yieldToEventLoop } from "../../../lib/clock.ts";
import { isResourceShortage } from "../../../lib/errors.ts";
import { doublingBounds, type Histogram } from "../../../lib/metrics/metrics.ts";
import type { Entry, SnapshotMetadata } from "../../raft/index.ts";
import type { StateExtent } from "../../state/index.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";
import type { DurableState } from "../durable-state.ts";
import type { MemberNode } from "../node.ts";
import { ReusableChunks } from "./reusable-chunks.ts";

/** Writes, reads and removes snapshot files. */
export interface SnapshotStore {
  /**
   * Writes a snapshot file and resolves with its size in bytes once it is durable. Rejects with
   * StorageFailure on a disk error. If the expected size, `contentBytes`, does not fit on the disk, it
   * rejects before consuming any of the data. While `isUrgent` returns true, it writes larger blocks.
   */
  write(
    metadata: SnapshotMetadata,
    chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    contentBytes?: number,
    isUrgent?: () => boolean,
  ): Promise<number>;
  /**
   * Opens a snapshot file for reading. Its data is checked for corruption as it is read. Opening and reading
   * can both fail with StorageFailure.
   */
  open(metadata: SnapshotMetadata): Promise<{ readonly chunks: AsyncIterable<Uint8Array> }>;
  /**
   * Removes the snapshot files that are older than the given log index. If a throttle is given, the removal
   * is slowed down by pauses.
   */
  removeBefore(index: number, throttle?: Throttle): Promise<void>;
}

/** The part of the write-ahead log that records snapshots and releases the segments they cover. */
export interface SnapshotLog {
  appendSnapshotRecord(metadata: SnapshotMetadata): Promise<void>;
  release(index: number): void;
  waitUntilReleased(): Promise<void>;
  /** Starts a new segment. Resolves with the index that a snapshot must reach to make all earlier segments obsolete. */
  startSegment(): Promise<number>;
}

/** Describes a snapshot file on disk, so that the next snapshot can copy unchanged chunks from it. */
interface SavedState {
  readonly metadata: SnapshotMetadata;
  readonly extent: StateExtent;
}

/**
 * Bytes added to the size of each log entry when deciding whether a snapshot is due. Replaying an entry takes
 * about as long as loading this many bytes of a snapshot.
 */
const ENTRY_OVERHEAD_BYTES = 512;
/**
 * The next snapshot normally waits until the log has grown by this multiple of the last snapshot's size. A
 * higher value slows down restarts, because more log is replayed. A lower value slows down writes, because
 * snapshots are written more often.
 */
const LOG_PER_SNAPSHOT = 2;
/**
 * Number of bytes by which the Raft log must normally grow before the next snapshot. A smaller log is quick
 * to replay. A member may take a snapshot sooner at startup, or if it has little memory.
 */
const LOG_BYTES_MIN = 16 * 1024 * 1024;
/**
 * Usual pause after writing each chunk of this member's own snapshot, as a multiple of the time that the
 * chunk took to encode and write.
 */
const CHUNK_PAUSE_FACTOR = 3;
/**
 * Maximum pause between writing two chunks of a snapshot file, in milliseconds. The pauses leave time for
 * client requests.
 */
const CHUNK_PAUSE_MS_MAX = 50;
/**
 * Minimum delay before retrying a snapshot that ran out of disk space or file descriptors. Each attempt may
 * fill the disk again, so retries must be rare.
 */
const RETRY_MS_MIN = 60_000;
const RETRY_DELAY_FACTOR = 20;
/**
 * How long a stopping member keeps writing a snapshot. A store of several GiB takes longer than supervisors wait
 * before they kill the process, and the log still has every entry.
 */
const STOP_WAIT_MS = 5_000;

class SnapshotAbandoned extends Error {
  override readonly message = "the member is stopping";
}

/**
 * Saves snapshots of this member's state machine, so that the Raft log can be truncated (Raft paper, section
 * 7).
 *
 * The larger the last snapshot file, the more the log must grow before the next snapshot, up to a limit. If
 * the disk is full, the snapshot is postponed.
 *
 * For crash safety, the steps run in this order:
 * 1. Make the snapshot file durable.
 * 2. Record the snapshot durably in the write-ahead log.
 * 3. Try to remove old log segments and snapshot files.
 */
export class Snapshotter {
  readonly saveSeconds: Histogram;
  readonly #node: MemberNode;
  readonly #throttle: Throttle;
  /** The most log growth that a snapshot waits for, in bytes. It bounds how much log a restart reads into memory. */
  readonly #logBytesMax: number;
  #entriesSince = 0;
  #logBytesSince = 0;
  #lastSizeBytes = 0;
  /**
   * Earliest time at which to retry writing a snapshot after the last attempt ran out of disk space or file
   * descriptors.
   */
  #retryAtMs = 0;
  /**
   * The last snapshot file that this process wrote. The next snapshot may copy unchanged data from that file.
   * This field is cleared when a snapshot from the leader is installed.
   */
  #last: SavedState | undefined;
  #running: Promise<void> | undefined;
  #isPaused = false;
  /**
   * Resolves when this member has finished installing the latest snapshot received from the leader. It also
   * resolves if the installation fails.
   */
  #paused: Promise<unknown> | undefined;
  #isStopped = false;
  #abandonAtMs = Number.POSITIVE_INFINITY;

  constructor(node: MemberNode) {
    this.#node = node;
    this.saveSeconds = node.metrics.histogram(
      "etcd_debugging_snap_save_total_duration_seconds",
      "Time to save a snapshot of the state machine, in seconds.",
      doublingBounds(0.001, 14),
    );
    this.#logBytesMax = node.settings.memory.storeBytes / 2;
    this.#throttle = {
      clock: node.clock,
      isUrgent: () =>
        this.#isStopped ||
        this.#isPaused ||
        this.#logBytesSince >= this.#logBytesMax / 2 ||
        node.writeThrottle.isCompactionUrgent,
    };
  }

  onEntriesApplied(entries: readonly Entry[]): void {
    this.#entriesSince += entries.length;
    for (const entry of entries) this.#logBytesSince += entry.data.length + ENTRY_OVERHEAD_BYTES;
    const { snapshotLogBytesMin = LOG_BYTES_MIN } = this.#node.settings;
    if (this.#logBytesSince >= Math.max(snapshotLogBytesMin, LOG_PER_SNAPSHOT * this.#lastSizeBytes))
      this.#startIfDue();
    else if (this.#logBytesSince >= this.#logBytesMax) this.#startIfDue();
  }

  /**
   * Starts a snapshot in the background if startup has replayed many entries, so that the next start need not
   * replay them again.
   */
  started(): void {
    this.#startIfDue();
  }

  #startIfDue(): void {
    if (this.#running !== undefined || this.#isPaused || this.#isStopped) return;
    const { snapshotCount, memory } = this.#node.settings;
    const isLong = this.#entriesSince >= snapshotCount || this.#logBytesSince >= memory.appliedLogBytes;
    if (!isLong || this.#node.clock.nowMs() < this.#retryAtMs) return;
    // Yield first, so that the results of the current batch are delivered before the snapshot starts.
    this.#run(() => yieldToEventLoop(this.#node.clock).then(() => this.#takeSnapshot()));
  }

  /**
   * Takes a snapshot that reuses nothing of an earlier one, and removes every segment and snapshot file that it makes obsolete.
   * Rejects if the disk is full or the member stops.
   */
  async replaceOlderFiles(): Promise<void> {
    while (this.#isPaused) await this.#paused;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#run(() =>
      this.#replaceOlderFiles().then(resolve, (error: Error) => {
        reject(error);
        if (!(error instanceof SnapshotAbandoned || isResourceShortage(error))) throw error;
      }),
    );
    await promise;
  }

  async #replaceOlderFiles(): Promise<void> {
    const { wal, snapshots, durable } = this.#node;
    if (this.#isStopped) throw new SnapshotAbandoned();
    this.#last = undefined;
    const metadata = await this.#save();
    await wal.appendSnapshotRecord(metadata);
    const { index } = metadata;
    wal.release(index);
    await wal.waitUntilReleased();
    // With RocksDB, a file at this index came from the leader or a restore, and the database now has its state.
    await snapshots.removeBefore(durable === undefined ? index : index + 1, this.#throttle);
  }

  /**
   * Runs a snapshot task (writing a snapshot or removing old files) in the background, after any earlier one
   * has finished.
   */
  #run(work: () => Promise<void>): void {
    const running = Promise.resolve(this.#running)
      .then(work)
      .catch((error: Error) => this.#node.fail(error))
      .finally(() => {
        if (this.#running === running) this.#running = undefined;
      });
    this.#running = running;
  }

  /**
   * Tries to remove the snapshot files older than log index `index`, in the background. Does nothing after
   * `stop` has been called.
   */
  removeBefore(index: number): void {
    if (!this.#isStopped) this.#run(() => this.#removeBefore(index));
  }

  /**
   * Removes old snapshot files. If disk space or file descriptors run out, the files stay until the next
   * snapshot or the next start.
   */
  async #removeBefore(index: number): Promise<void> {
    try {
      await this.#node.snapshots.removeBefore(index, this.#throttle);
    } catch (error) {
      if (!isResourceShortage(error)) throw error;
      this.#node.log.warn("failed to remove older snapshots; will retry after the next snapshot", {
        reason: String(error),
      });
    }
  }

  /**
   * Runs the callback `work`, which installs a snapshot received from the leader. If this member is writing a
   * snapshot of its own, that one finishes first. No new one starts until `work` has ended.
   */
  async pauseFor(work: () => Promise<void>): Promise<void> {
    this.#isPaused = true;
    const done = Promise.resolve(this.#running).then(() => {
      this.#last = undefined;
      return work();
    });
    this.#paused = done.catch(() => undefined);
    try {
      await done;
    } finally {
      this.#isPaused = false;
    }
    this.#entriesSince = 0;
    this.#logBytesSince = 0;
  }

  /**
   * Stops taking snapshots. Waits for any snapshot that is being written or installed, because both use the
   * WAL. A snapshot of this member's own is abandoned after `STOP_WAIT_MS`.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#abandonAtMs = this.#node.clock.nowMs() + STOP_WAIT_MS;
    await this.#running;
    await this.#paused;
  }

  async #takeSnapshot(): Promise<void> {
    if (this.#isStopped) return;
    const startMs = this.#node.clock.nowMs();
    let metadata: SnapshotMetadata;
    try {
      metadata = await this.#save();
    } catch (error) {
      if (error instanceof SnapshotAbandoned) {
        this.#node.log.info("abandoned a snapshot in order to stop; the next start replays the log instead");
        return;
      }
      if (!isResourceShortage(error)) throw error;
      this.#postpone(this.#node.clock.nowMs() - startMs, error);
      return;
    }
    await this.#node.wal.appendSnapshotRecord(metadata);
    // An archive that is slightly behind needs the entries just before this snapshot. A lower index releases only
    // what the previous snapshot covers.
    this.#node.wal.release(this.#node.archiveFeed.isInUse ? metadata.index - 1 : metadata.index);
    const durationMs = this.#node.clock.nowMs() - startMs;
    await this.#removeBefore(metadata.index);
    this.saveSeconds.observe(durationMs / 1e3);
    this.#node.log.info("saved snapshot", {
      index: metadata.index,
      sizeBytes: this.#lastSizeBytes,
      tookMs: Math.round(durationMs),
    });
  }

  /** Makes the applied state durable, and returns its position. */
  async #save(): Promise<SnapshotMetadata> {
    const since = { entries: this.#entriesSince, logBytes: this.#logBytesSince };
    this.#entriesSince = 0;
    this.#logBytesSince = 0;
    try {
      const { durable } = this.#node;
      return await (durable === undefined ? this.#write(this.#last) : this.#sync(durable));
    } catch (error) {
      this.#entriesSince += since.entries;
      this.#logBytesSince += since.logBytes;
      throw error;
    }
  }

  #postpone(tookMs: number, error: unknown): void {
    const retryMs = Math.max(RETRY_MS_MIN, RETRY_DELAY_FACTOR * tookMs);
    this.#retryAtMs = this.#node.clock.nowMs() + retryMs;
    this.#node.log.warn(
      "not enough disk space or file descriptors for a snapshot; the log grows until one succeeds. Free up space or enlarge the disk",
      {
        reason: String(error),
        retryMs: Math.round(retryMs),
      },
    );
  }

  /** Makes the disk engine's state durable, which takes the place of a snapshot file. */
  async #sync(durable: DurableState): Promise<SnapshotMetadata> {
    const metadata = this.#node.state.position;
    await durable.sync();
    return metadata;
  }

  /**
   * Writes a snapshot. If possible, it copies the key-value records from the previous snapshot file (`last`)
   * instead of encoding them again. If that file cannot be read, it starts over and encodes everything.
   */
  async #write(last: SavedState | undefined): Promise<SnapshotMetadata> {
    const metadata = this.#node.state.position;
    const state = this.#node.state.openSnapshot(last?.extent);
    const { extent, isContinued } = state;
    const earlier =
      last !== undefined && isContinued
        ? new ReusableChunks(() => this.#node.snapshots.open(last.metadata), last.extent.headChunks)
        : undefined;
    const chunks = earlier?.continuedBy(state.chunks, extent.headChunks) ?? state.chunks;
    try {
      this.#lastSizeBytes = await this.#node.snapshots.write(
        metadata,
        this.#throttled(chunks),
        undefined,
        this.#throttle.isUrgent,
      );
    } catch (error) {
      if (earlier?.failure === undefined) throw error;
    } finally {
      state.close();
    }
    if (earlier?.failure !== undefined) {
      // A corrupt previous file does no harm, because the whole state is in memory.
      this.#node.log.error(
        "failed to read the previous snapshot file to reuse its data; writing the new snapshot entirely from memory",
        {
          reason: String(earlier.failure),
        },
      );
      return await this.#write(undefined);
    }
    this.#last = { metadata, extent };
    return metadata;
  }

  /**
   * Yields a snapshot's chunks with a pause after each, to leave time for client requests. There is no pause
   * if the member is stopping, another snapshot must be installed, the log has grown too large, or the snapshot
   * may be delaying a compaction near the quota.
   */
  async *#throttled(chunks: MaybeAsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const { clock } = this.#node;
    let fromMs = clock.nowMs();
    for await (const chunk of chunks) {
      if (clock.nowMs() >= this.#abandonAtMs) throw new SnapshotAbandoned();
      yield chunk;
      await pauseAfterWork(this.#throttle, fromMs, CHUNK_PAUSE_FACTOR, CHUNK_PAUSE_MS_MAX);
      // The writes of an urgent snapshot yield too rarely, because one can hold 100,000 small records.
      if (this.#throttle.isUrgent()) await clock.timeSlices.next(1);
      fromMs = clock.nowMs();
    }
  }
}
