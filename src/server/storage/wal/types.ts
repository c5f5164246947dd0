/** The options and data types of the write-ahead log (wal.ts). */

import type { Clock } from "../../../lib/clock.ts";
import type { StorageFailure } from "../../../lib/errors.ts";
import type { Fs } from "../../../lib/fs/fs.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Metrics } from "../../../lib/metrics/metrics.ts";
import type { Entry, HardState } from "../../raft/index.ts";
import type { LiveSegment } from "./recovery.ts";

export interface WalOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
  /** The directory that holds the write-ahead log's files. It must already exist. */
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /**
   * Size of a new segment file in bytes: a multiple of 512, at least 4096. A segment is larger if a single
   * write needs more space. Default: 64 MiB.
   */
  readonly segmentBytes?: number;
  /**
   * Idle time, in milliseconds, after which the write-ahead log saves the latest Raft commit index. If that
   * index is already saved, the log instead writes a record confirming that the previous write reached the
   * disk. Default: 50.
   */
  readonly idleMarkerMs?: number;
  /**
   * Verifies that this process still holds the lock on the data directory. The write-ahead log calls it, for
   * example, before adding or removing segment files. If it rejects, the log accepts no more writes.
   */
  readonly assertHeld?: () => Promise<void>;
  readonly metrics?: Metrics | undefined;
  /**
   * Called once if the write-ahead log fails, for example on a disk error. No write is acknowledged afterwards.
   */
  readonly onFailure: (failure: StorageFailure) => void;
}

/**
 * Totals for the writes to the write-ahead log since it was opened, and its current number of segment files.
 */
export interface WalStats {
  readonly syncs: number;
  readonly entries: number;
  readonly bytes: number;
  readonly lastSyncMs: number;
  readonly totalSyncMs: number;
  readonly segments: number;
}

/** A Raft HardState and log entries that must be written to the write-ahead log atomically. */
export interface WalBatch {
  readonly hardState: HardState | undefined;
  /**
   * Raft entries to append, with consecutive indexes. They must not leave a gap after the log's last entry.
   * If they overlap the log, they replace all entries from their first index onward.
   */
  readonly entries: readonly Entry[];
  /**
   * If true, this write to the write-ahead log completes only once the Raft commit index is on disk, even if
   * the commit index is the only change.
   */
  readonly isCommitAwaited?: boolean;
}

/** The state read from the write-ahead log's files when the log is opened. New writes continue from it. */
export interface WalState {
  readonly segments: LiveSegment[];
  readonly hardState: HardState;
  readonly lastIndex: number;
  readonly snapshots: readonly SnapshotLocation[];
}

/** The log index of a snapshot, and the write-ahead log segment in which that snapshot is recorded. */
export interface SnapshotLocation {
  readonly index: number;
  readonly segmentSequence: number;
}
