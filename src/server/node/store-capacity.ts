/**
 * Checks that keep the memory engine's data within the member's memory budget: at startup, when a snapshot
 * arrives, and while the log is applied.
 */

import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import { UsageError } from "../../lib/errors.ts";
import { leaseCostBytes } from "../mvcc/index.ts";
import type { StateChunk, StateMachine } from "../state/index.ts";
import { costOf } from "../storage/index.ts";

/** The memory limits of a member, in bytes as the storage quota counts them (see `config/memory-budget.ts`). */
export interface StoreCapacity {
  /** Size of the data in memory at which the member raises the NOSPACE alarm. */
  readonly storeBytes: number;
  /** Largest size of data that the member can load into memory at all, even if it does nothing else. */
  readonly loadableBytes: number;
  /** Returns advice on how to give the member enough memory for data of the given size. */
  readonly adviceFor: (storeBytes: number) => string;
}

/**
 * Maximum size of a received snapshot, as a multiple of `storeBytes`. That is more than a member with the
 * same memory can send, and it fits in memory next to a full store.
 */
const RECEIVED_SNAPSHOT_FACTOR = 1.5;
/**
 * Size of the store, as a multiple of `storeBytes`, above which applying entries waits for a running
 * compaction. Deleting every key of a full store at most doubles its size, so normal operation stays below
 * it.
 */
const COMPACTION_WAIT_FACTOR = 2;

/**
 * Returns a function that adds up the chunks of one snapshot and calls `check` with the size so far. Tombstones do not
 * count: they take little memory, and deleting keys must never make a snapshot unusable.
 */
export function snapshotSizeCheck(check: (sizeBytes: number) => void): (chunk: StateChunk) => void {
  let sizeBytes = 0;
  return ({ leases, records }) => {
    sizeBytes += leaseCostBytes * leases.length;
    for (const record of records) if (!record.tombstone) sizeBytes += costOf(record);
    check(sizeBytes);
  };
}

/** Throws UsageError if a member cannot keep `sizeBytes` of data in memory. */
export function assertLoadable(sizeBytes: number, capacity: StoreCapacity): void {
  if (sizeBytes <= capacity.loadableBytes) return;
  throw new UsageError(
    `the stored data does not fit in this member's heap or memory: it is at least ${sizeBytes} bytes, and the limit is ${capacity.loadableBytes}`,
    `${capacity.adviceFor(sizeBytes)} If the cluster has deleted and compacted this data since, replace this member instead.`,
  );
}

/** Throws UsageError if a snapshot with `sizeBytes` of data cannot be installed next to the current state. */
export function assertReceivable(sizeBytes: number, capacity: StoreCapacity): void {
  if (sizeBytes <= RECEIVED_SNAPSHOT_FACTOR * capacity.storeBytes) return;
  throw new UsageError(
    `the leader's snapshot is at least ${sizeBytes} bytes, and this member has memory for ${capacity.storeBytes}. ` +
      capacity.adviceFor(sizeBytes),
    "Alternatively, delete keys and compact. This member stays behind until the snapshot fits.",
  );
}

/**
 * Resolves when the memory engine has capacity for more log entries. Throws UsageError if the live keys alone
 * do not fit.
 *
 * A member that replays its log applies writes much faster than the compactions between them free memory, so
 * it could otherwise run out of memory on a log that it once applied successfully. Waiting does not change
 * any result.
 */
export function waitForCapacity(state: StateMachine, capacity: StoreCapacity): MaybePromise<void> {
  const { store } = state;
  const { sizeBytes, sizeInUseBytes } = store.stats();
  if (sizeBytes <= COMPACTION_WAIT_FACTOR * capacity.storeBytes) return;
  assertLoadable(sizeInUseBytes, capacity);
  if (store.finishedCompactRevision < store.compactRevision) return store.compactionFinished();
}
