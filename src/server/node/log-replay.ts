/**
 * Replays a log into a state machine offline, for example for `--force-new-cluster` or to back up a stopped
 * member.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Entry } from "../raft/index.ts";
import type { StateMachine } from "../state/index.ts";
import { Applier } from "./applier.ts";

/** Number of log entries that an offline replay applies at a time. */
const BATCH_ENTRIES = 1_000;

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
  for (let at = 0; at < entries.length; at += BATCH_ENTRIES) {
    await applier.applyEntries(entries.slice(at, at + BATCH_ENTRIES));
  }
}
