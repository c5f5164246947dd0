/**
 * Snapshots of the store: reading all records as of one revision, for a snapshot file, a lagging member or a
 * backup, and the interface for loading them back.
 */

import { assert } from "../../lib/assert.ts";
import type { MaybeAsyncIterable, MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Engine } from "../storage/index.ts";
import type { Compactor } from "./compaction.ts";
import { cursorFrom, PageReader, pagesKept, pagesOf, type RecordPage } from "./range/pagination.ts";
import type { RevisionWindow } from "./revision.ts";

/** The store's revisions, which a snapshot holds in addition to the records. */
export interface StoreState {
  readonly currentRevision: number;
  readonly compactRevision: number;
  /**
   * The revision of the last compaction whose removed records are all absent from the snapshot. At most
   * `compactRevision`.
   */
  readonly finishedCompactRevision: number;
}

/**
 * The store's history as of the time the snapshot was opened. Later writes and compactions do not affect it.
 */
export interface StoreSnapshot extends StoreState {
  /**
   * The records in ascending (modRevision, sub) order. Iterate only once. Throws the RequestError
   * leaderChanged if the store is restored from another snapshot meanwhile.
   */
  readonly pages: MaybeAsyncIterable<RecordPage>;
  /** Lets compaction resume. Call this exactly once, also after an error. */
  close(): void;
}

/** Receives the records of a snapshot that is being restored. */
export interface StoreRestore {
  /**
   * Adds records, in ascending (modRevision, sub) order across all calls. Await the result before the next
   * call.
   */
  append(records: RecordPage): MaybePromise<void>;
  /** Finishes loading. Call this after the last append() and before finish(). */
  prepare(): Promise<void>;
  /** Atomically replaces the store's contents. Call this only once. */
  finish(): void;
}

/**
 * Opens a snapshot of the records after `afterRevision`, possibly without those that are already compacted.
 * Compaction removes none of the snapshot's records until it is closed. `check` is called for each page of
 * records and may throw to abort the read.
 */
export function openStoreSnapshot(
  engine: Engine,
  compactor: Compactor,
  { currentRevision, compactRevision }: RevisionWindow,
  afterRevision: number,
  check: () => void,
  yieldControl: () => Promise<void>,
): StoreSnapshot {
  const from = afterRevision + 1;
  const state = { currentRevision, compactRevision };
  const { finishedRevision } = compactor;
  const isInMemory = engine.loader === undefined;
  // In the memory engine it is cheap to leave compacted records out of the snapshot. They then need not be
  // loaded and removed again on restore, and the running compaction can continue.
  const omitsCompacted = isInMemory && finishedRevision < compactRevision;
  const kept = omitsCompacted ? engine.kept?.(from, currentRevision, compactRevision) : undefined;
  assert(!omitsCompacted || kept !== undefined, "an in-memory storage engine must implement kept()");
  const hold = isInMemory ? undefined : compactor.hold();
  const release = hold?.release ?? compactor.pin(compactRevision);
  if (kept !== undefined) {
    const pages = pagesKept(kept, check, yieldControl);
    return { ...state, finishedCompactRevision: compactRevision, pages, close: release };
  }
  const cursor = engine.records(from, currentRevision);
  const reader = new PageReader(hold === undefined ? cursor : cursorFrom(hold.begun, cursor));
  return {
    ...state,
    finishedCompactRevision: finishedRevision,
    pages: pagesOf(reader, isInMemory, check),
    close: () => {
      reader.close();
      release();
    },
  };
}
