/**
 * Reads point-in-time snapshots of the key-value store, and defines the interface for restoring them. They
 * are used for snapshot files, for backups and to bring lagging members up to date.
 */

import { assert } from "../../lib/assert.ts";
import type { Engine } from "../storage/index.ts";
import type { MaybeAsyncIterable, MaybePromise } from "../util/maybe-promise.ts";
import type { Compactor } from "./compaction.ts";
import { cursorFrom, PageReader, pagesKept, pagesOf, type RecordPage } from "./range/pagination.ts";
import type { RevisionWindow } from "./revision.ts";
import type { ChangeSaver } from "./types.ts";

/**
 * The revision numbers that a snapshot of the key-value store contains besides the keys and values, such as
 * the current revision and the compact revision.
 */
export interface StoreState {
  readonly currentRevision: number;
  readonly compactRevision: number;
  /**
   * The revision of the last compaction that had finished removing old key versions when the snapshot was taken. It
   * is lower than `compactRevision` if the snapshot may still contain versions that a later compaction must remove.
   */
  readonly finishedCompactRevision: number;
  /** The revision after which every change still has its previous version. If undefined, that is `compactRevision`. */
  readonly intactRevision?: number | undefined;
}

/**
 * The store's history as of the time the snapshot was opened. Later writes and compactions do not affect it.
 */
export interface StoreSnapshot extends StoreState {
  /**
   * The snapshot's key-value records in batches, in the order in which they were written. They can be
   * iterated only once. Iteration throws the RequestError leaderChanged if another snapshot replaces the
   * store's contents in the meantime.
   */
  readonly pages: MaybeAsyncIterable<RecordPage>;
  /**
   * Closes the snapshot, which allows compactions that were waiting for it to continue. Call this exactly
   * once, even after an error.
   */
  close(): void;
}

/** Restores the key-value store from a snapshot, receiving the snapshot's key-value records in batches. */
export interface StoreRestore {
  /**
   * Adds a batch of key-value records from the snapshot being restored. Records must arrive in order of
   * revision and sub-revision. Await the result before adding the next batch.
   */
  append(records: RecordPage): MaybePromise<void>;
  /**
   * Prepares the loaded snapshot for use, without replacing the key-value store's contents yet. Call this
   * after adding the last batch of records.
   */
  prepare(): Promise<void>;
  /** Atomically replaces the key-value store's contents with the loaded snapshot. Call this only once. */
  finish(): void;
}

/**
 * Opens a snapshot of the key-value records with a revision above `afterRevision`. It may omit records that a
 * running compaction is about to remove. The `check` callback runs for each batch of records and may throw to
 * abort the read.
 */
export function openStoreSnapshot(
  engine: Engine,
  compactor: Compactor,
  { currentRevision, compactRevision }: RevisionWindow,
  afterRevision: number,
  check: () => void,
  yieldControl: () => Promise<void>,
  changeSaver: ChangeSaver | undefined,
): StoreSnapshot {
  const from = afterRevision + 1;
  const state = { currentRevision, compactRevision };
  const { finishedRevision } = compactor;
  const isInMemory = engine.loader === undefined;
  // In the memory engine it is cheap to leave compacted records out of the snapshot. They then need not be
  // loaded and removed again on restore, and the running compaction can continue.
  const omitsCompacted = isInMemory && finishedRevision < compactRevision;
  const kept = omitsCompacted ? engine.kept?.(from, currentRevision, compactRevision) : undefined;
  assert(
    !omitsCompacted || kept !== undefined,
    "cannot take a snapshot during a compaction: the storage engine does not implement kept(), which lists the key versions that survive the compaction",
  );
  if (kept !== undefined) {
    const keptPages = pagesKept(kept, check, yieldControl);
    async function* pages(): AsyncGenerator<RecordPage> {
      // Once the snapshot is durable, a restart can no longer find the changes that it omits.
      await changeSaver?.save(compactRevision);
      yield* keptPages;
    }
    return {
      ...state,
      finishedCompactRevision: compactRevision,
      pages: pages(),
      close: compactor.pin(compactRevision),
    };
  }
  // Opening the cursor throws while the store is released, so the pin must come after it.
  const cursor = engine.records(from, currentRevision);
  const hold = isInMemory ? undefined : compactor.hold();
  const release = hold?.release ?? compactor.pin(compactRevision);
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
