import type { Clock } from "../../lib/clock.ts";
import type { Log } from "../../lib/logger.ts";
import type { Entry } from "../raft/index.ts";
import type { StateMachine } from "../state/index.ts";
import { Applier, type ApplierSink } from "./applier.ts";

/** Between two bites others have turns. */
const BATCH_ENTRIES = 1_000;

const noopSink: ApplierSink = {
  matches: () => false,
  cachedCommand: () => undefined,
  takeForwardedCommand: () => undefined,
  resolve() {},
  reject() {},
  confChange() {},
  membersChanged() {},
  emptyEntry() {},
  leaseGranted() {},
  leaseRevoked() {},
  outdated() {},
  applied() {},
};

/**
 * Applies what the state does not have of the entries, without a member around it: nobody waits for answers, and no raft
 * is told of changes. The caller answers for it that the entries will stay in the log.
 */
export async function replayLog(options: {
  readonly state: StateMachine;
  readonly entries: readonly Entry[];
  readonly clock: Clock;
  readonly log: Log;
}): Promise<void> {
  const { state, clock, log } = options;
  const applier = new Applier({
    state,
    clock,
    log,
    // No member has this id.
    incarnation: { proposer: 0n, incarnationId: clock.wallMs() },
    slowMs: Number.POSITIVE_INFINITY,
    observer: undefined,
    sink: noopSink,
  });
  const entries = options.entries.filter(({ index }) => index > state.appliedIndex);
  for (let at = 0; at < entries.length; at += BATCH_ENTRIES) {
    await applier.applyEntries(entries.slice(at, at + BATCH_ENTRIES));
  }
}
