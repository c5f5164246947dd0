/** The options and data types of the write-ahead log (wal.ts). */

import type { Clock } from "../../../lib/clock.ts";
import type { StorageFailure } from "../../../lib/errors.ts";
import type { Fs } from "../../../lib/fs/fs.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Entry, HardState } from "../../raft/index.ts";
import type { LiveSegment } from "./recovery.ts";

export interface WalOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
  /** The directory of the segment files, which must exist. */
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /**
   * Size of a new segment file in bytes: a multiple of 512, at least 4096. A segment is larger if a single
   * write needs more space. Default: 64 MiB.
   */
  readonly segmentBytes?: number;
  /**
   * Idle time, in milliseconds, after which the log writes a pending commit index or a sync marker. Default:
   * 50.
   */
  readonly idleMarkerMs?: number;
  /**
   * Verifies that this process still holds the directory lock. An open log calls it before it adds or removes
   * segments, and in checkHeld(). A rejection fails the log.
   */
  readonly assertHeld?: () => Promise<void>;
  /** Called after each durable write of records. */
  readonly onSync?: (sync: WalSync) => void;
  /** Called once if the log fails. No write is acknowledged afterwards. */
  readonly onFailure: (failure: StorageFailure) => void;
}

export interface WalSync {
  readonly entries: number;
  readonly bytes: number;
  readonly durationMs: number;
}

/** Statistics of the log's writes since it was opened, and its current number of segments. */
export interface WalStats {
  readonly syncs: number;
  readonly entries: number;
  readonly bytes: number;
  readonly lastSyncMs: number;
  readonly totalSyncMs: number;
  readonly segments: number;
}

/** A hard state and entries that must become durable atomically. */
export interface WalBatch {
  readonly hardState: HardState | undefined;
  /**
   * Entries with consecutive indexes, starting at most one above the log's last index. A lower start
   * overwrites the log from there.
   */
  readonly entries: readonly Entry[];
  /** Makes the callback wait until the commit index is durable, even if nothing else has changed. */
  readonly isCommitAwaited?: boolean;
}

/** The recovered state from which an opened log continues. */
export interface WalState {
  readonly segments: LiveSegment[];
  readonly hardState: HardState;
  readonly lastIndex: number;
  readonly snapshots: readonly SnapshotLocation[];
}

/** The index of a snapshot record and the segment that contains the record. */
export interface SnapshotLocation {
  readonly index: number;
  readonly segmentSequence: number;
}
