/**
 * Gives a new member its vote only after it has caught up. This applies to the second member of a cluster, and to every
 * member that joins with --rejoin.
 */

import type { MemberNode } from "../node.ts";

/**
 * Promotes a pending voter from learner to voter once it has caught up. Runs on the leader.
 *
 * A cluster of two voters needs both for a quorum, so adding an unreachable second voter would stop the
 * cluster permanently. A member that is added as the second voter therefore starts as a learner. The leader
 * checks the learner periodically. The learner is promoted when it serves clients and has every entry that
 * was committed at the previous check.
 */
export class LearnerAutoPromotion {
  readonly #node: MemberNode;
  #committedBefore = Number.POSITIVE_INFINITY;
  #isPromoting = false;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  promoteCaughtUp(): void {
    const { raft, state } = this.#node;
    const waiting = state.membership.pendingVoters;
    const requiredIndex = this.#committedBefore;
    this.#committedBefore = waiting.length > 0 && raft.isLeader ? raft.committed : Number.POSITIVE_INFINITY;
    if (waiting.length === 0 || !raft.isLeader || raft.hasPendingConfChange || this.#isPromoting) return;
    const { peers } = raft.status();
    const ready = waiting.find((id) => {
      const match = peers.find((peer) => peer.id === id)?.match ?? 0;
      return match >= requiredIndex && this.#isServing(id);
    });
    if (ready !== undefined) void this.#promote(ready);
  }

  /**
   * Returns whether the given member is connected and has finished starting. A member signals this by
   * publishing its name to the cluster once clients can reach it.
   */
  #isServing(id: bigint): boolean {
    const { state, network } = this.#node;
    return state.membership.get(id)?.name !== "" && network.connectedSinceMs(id) !== undefined;
  }

  async #promote(id: bigint): Promise<void> {
    const { members, log } = this.#node;
    this.#isPromoting = true;
    try {
      await members.promoteAsLeader(id);
      log.info(
        "promoted a new member to voter; it was a learner only until it had caught up with the leader",
        { peer: id.toString(16) },
      );
    } catch {
      // Another membership change may be in progress. The leader tries again at its next periodic check.
    } finally {
      this.#isPromoting = false;
    }
  }
}
