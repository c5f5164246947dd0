import type { Member } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { Log } from "../../../lib/logger.ts";

/** Elections and restarts of others are over by then. */
const WARNING_INTERVAL_MS = 10_000;

export interface NoQuorumWarningOptions {
  readonly memberId: bigint;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Log;
  readonly members: () => readonly Member[];
  readonly hasLeader: () => boolean;
  readonly isConnected: (member: bigint) => boolean;
}

/**
 * Tells in the log, every ten seconds, that the member waits for a majority, for whom, and what can be done when they do not
 * come back: whoever looks after it finds a server that runs and answers nobody.
 */
export class NoQuorumWarning {
  readonly #options: NoQuorumWarningOptions;
  /** Since the last leader, or the last notice. */
  #sinceMs: number;

  constructor(options: NoQuorumWarningOptions) {
    this.#options = options;
    this.#sinceMs = options.clock.nowMs();
  }

  /** To be called often. */
  tick(): void {
    const { clock, log, members, hasLeader, isConnected, memberId } = this.#options;
    const nowMs = clock.nowMs();
    if (hasLeader()) this.#sinceMs = nowMs;
    if (nowMs - this.#sinceMs < WARNING_INTERVAL_MS) return;
    this.#sinceMs = nowMs;
    const voters = members().filter(({ isLearner }) => !isLearner);
    const missing = voters.filter(({ id }) => id !== memberId && !isConnected(id));
    const needed = Math.floor(voters.length / 2) + 1;
    const reached = voters.length - missing.length;
    if (reached >= needed) return;
    log.warn(
      `no quorum: ${needed} of ${voters.length} voting members are needed, and ${reached} can be reached. Start the missing ` +
        "ones. If they are lost for good, stop this member and start it once with --force-new-cluster, or save its data: " +
        "metastore snapshot save FILE --data-dir DIR",
      {
        missing: missing.map(
          ({ id, name, peerUrls }) => `${name || id.toString(16)} at ${peerUrls.join(",")}`,
        ),
      },
    );
  }
}
