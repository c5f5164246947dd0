/**
 * Checks that keep the memory engine's data within the member's memory budget: at startup, when a snapshot
 * arrives, and while the log is applied.
 */

import { compactionWarning } from "../../lib/api/key-history.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { leaseCostBytes } from "../mvcc/index.ts";
import type { StateChunk, StateMachine } from "../state/index.ts";
import { costOf } from "../storage/index.ts";
import type { MaybePromise } from "../util/maybe-promise.ts";

/**
 * Limits on how much data a member can keep in memory, in bytes. Data is measured in the same way as for the
 * storage quota.
 */
export interface StoreCapacity {
  /** The memory budget for stored data. With the memory engine, the storage quota cannot be larger. */
  readonly storeBytes: number;
  /**
   * The most data, in bytes, that the member can load into memory at all. With this much data, no memory is
   * left for serving requests.
   */
  readonly loadableBytes: number;
  /** Returns advice on how to give the member enough memory for data of the given size, or of an unknown one. */
  readonly adviceFor: (storeBytes: number | undefined) => string;
}

/**
 * If the store grows beyond this multiple of its memory budget, the member stops applying log entries until any running
 * compaction finishes. The quota keeps writes below it, and deleting every key exceeds it only if the keys are long.
 */
const COMPACTION_WAIT_FACTOR = 1.4;
/** Part of a record's cost that is for the key's indexes, and that its older versions and its tombstone do not need. */
const INDEX_BYTES = 96;

/**
 * Returns a function that adds up the size of a snapshot while it is read chunk by chunk. After each chunk,
 * the function passes the running total to the `check` callback. Tombstones are not counted, because deleting
 * keys must never make a snapshot too large to load.
 */
export function snapshotSizeCheck(check: (sizeBytes: number) => void): (chunk: StateChunk) => void {
  let sizeBytes = 0;
  return ({ leases, records }) => {
    sizeBytes += leaseCostBytes * leases.length;
    for (const record of records) if (!record.tombstone) sizeBytes += costOf(record);
    check(sizeBytes);
  };
}

/** Returns advice for a member that has stopped partway through its data, and therefore does not know the total. */
function adviceAfterPartialRead(capacity: StoreCapacity): string {
  return `${capacity.adviceFor(undefined)} All data can be far more than was read so far; "${commandText("cluster status")}" shows its size on running members.`;
}

/** Throws UsageError if a member cannot keep `sizeBytes` of data in memory. */
export function assertLoadable(sizeBytes: number, capacity: StoreCapacity): void {
  if (sizeBytes <= capacity.loadableBytes) return;
  throw new UsageError(
    `the stored data does not fit in this member's heap or memory: it is at least ${sizeBytes} bytes, and the limit is ${capacity.loadableBytes}`,
    `${adviceAfterPartialRead(capacity)} If the rest of the cluster has already deleted and compacted this data, replace this member instead.`,
  );
}

/**
 * Throws UsageError if an incoming snapshot with `sizeBytes` of data does not fit in memory.
 */
export function assertReceivable(sizeBytes: number, capacity: StoreCapacity): void {
  if (sizeBytes <= capacity.loadableBytes) return;
  throw new UsageError(
    `the leader's snapshot is at least ${sizeBytes} bytes, but this member has memory for only ${capacity.storeBytes} bytes of data. ${adviceAfterPartialRead(capacity)}`,
    `Alternatively, delete keys and compact. ${compactionWarning}. This member cannot catch up until the snapshot fits in its memory.`,
  );
}

/**
 * Applies backpressure to the state machine if the in-memory store is too large: it waits for any running compaction to
 * free memory.
 *
 * @param replayBytesMax - A lower limit for the replay of the log at startup. No client waits then, and entries are
 *   applied much faster than compactions remove them.
 * @throws UsageError if the data would not fit in memory even after the compaction.
 */
export function waitForCapacity(
  state: StateMachine,
  capacity: StoreCapacity,
  replayBytesMax = Number.POSITIVE_INFINITY,
): MaybePromise<void> {
  const { store } = state;
  const { sizeBytes, sizeInUseBytes, records, liveKeys } = store.stats();
  const bytesMax = Math.min(replayBytesMax, COMPACTION_WAIT_FACTOR * capacity.storeBytes);
  if (sizeBytes - (records - liveKeys) * INDEX_BYTES <= bytesMax) return;
  assertLoadable(sizeInUseBytes, capacity);
  if (store.finishedCompactRevision < store.compactRevision) return store.compactionFinished();
}
