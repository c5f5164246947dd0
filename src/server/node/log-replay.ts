/**
 * Replays a log into a state machine offline, for example for `--force-new-cluster` or to back up a stopped
 * member.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Entry } from "../raft/index.ts";
import type { StateMachine } from "../state/index.ts";
import { Applier } from "./applier.ts";

/** Number and total size of the log entries at which an offline replay ends a batch. */
const BATCH_ENTRIES = 1_000;
const BATCH_BYTES = 262_144;
/**
 * Factor by which a store in memory may grow before the replay waits for the compactions that it has applied. Waiting
 * after every batch would be slow for a large store.
 */
const GROWTH_FACTOR = 1.125;

/**
 * Applies Raft log entries to the state machine while the member is not running. Entries that were already
 * applied are skipped, and results are discarded. The caller must ensure that the given entries will never be
 * overwritten in the log.
 */
export async function replayLog(options: {
  readonly state: StateMachine;
  readonly entries: readonly Entry[];
  readonly clock: Clock;
  readonly log: Logger;
}): Promise<void> {
  const { state, clock, log } = options;
  const applier = new Applier({ state, clock, log });
  const entries = options.entries.filter(({ index }) => index > state.appliedIndex);
  let settledBytes = state.sizeBytes;
  for (const batch of batchesOf(entries)) {
    if (state.store.isInMemory && state.sizeBytes > GROWTH_FACTOR * settledBytes) {
      await state.store.compactionFinished();
      settledBytes = state.sizeBytes;
    }
    await applier.applyEntries(batch);
  }
}

function* batchesOf(entries: readonly Entry[]): Generator<Entry[]> {
  let batch: Entry[] = [];
  let sizeBytes = 0;
  for (const entry of entries) {
    batch.push(entry);
    sizeBytes += entry.data.length;
    if (batch.length < BATCH_ENTRIES && sizeBytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    sizeBytes = 0;
  }
  if (batch.length > 0) yield batch;
}
