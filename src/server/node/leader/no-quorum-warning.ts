/**
 * Explains in the server's log why a member cannot serve requests when too many of the other members are
 * unreachable.
 */

import type { MemberNode } from "../node.ts";

/**
 * Time without a leader before the first "no quorum" warning, and between warnings. Elections and restarts
 * normally finish sooner.
 */
const WARNING_INTERVAL_MS = 10_000;

/**
 * Logs a warning every ten seconds while this member has no leader and cannot reach a quorum. The warning
 * lists the unreachable voters and the recovery options, because the operator otherwise only sees a process
 * that runs but does not respond.
 */
export class NoQuorumWarning {
  readonly #node: MemberNode;
  /**
   * Time from which the delay until the next "no quorum" warning is measured. It is set to the current time
   * whenever this member has a leader or the delay has elapsed.
   */
  #sinceMs: number;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#sinceMs = node.clock.nowMs();
  }

  /** Logs the "no quorum" warning if it is due. Call this once per heartbeat interval. */
  tick(): void {
    const { clock, log, raft, state, network, memberId } = this.#node;
    const nowMs = clock.nowMs();
    if (raft.leader !== 0n) this.#sinceMs = nowMs;
    if (nowMs - this.#sinceMs < WARNING_INTERVAL_MS) return;
    this.#sinceMs = nowMs;
    const voters = state.membership.list().filter(({ isLearner }) => !isLearner);
    const missing = voters.filter(({ id }) => id !== memberId && network.connectedSinceMs(id) === undefined);
    const needed = Math.floor(voters.length / 2) + 1;
    const reached = voters.length - missing.length;
    if (reached >= needed) return;
    log.warn(
      `no quorum: ${needed} of ${voters.length} voting members are needed, and ${reached} can be reached. Start the missing members. If they are permanently lost, stop this member and start it once with --force-new-cluster, or save its data with "metastore snapshot save FILE --data-dir DIR"`,
      {
        missing: missing.map(
          ({ id, name, peerUrls }) => `${name || id.toString(16)} at ${peerUrls.join(",")}`,
        ),
      },
    );
  }
}
