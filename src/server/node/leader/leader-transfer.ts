/**
 * Turns Raft's leadership transfer, which reports no result by itself, into an operation that a caller can
 * await.
 */

import { RequestError } from "../../../lib/errors.ts";
import { NONE } from "../../raft/index.ts";
import type { MemberNode } from "../node.ts";

/**
 * Transfers leadership to another member and waits for the outcome (Raft dissertation, section 3.10). Used
 * for MoveLeader requests, when the leader's disk stalls, and before the leader stops or is removed.
 */
export class LeaderTransfer {
  readonly #node: MemberNode;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Transfers leadership to `target` and resolves once it leads.
   * @throws RequestError `notLeader`, `badLeaderTransferee`, or `leaderTransferTimeout`. The last is thrown
   *   after `timeoutMs`, or as soon as Raft aborts the transfer or a third member leads.
   */
  async transferTo(target: bigint, timeoutMs = this.#node.requestTimeoutMs): Promise<void> {
    const { raft, raftLoop, clock, state, memberId, settings } = this.#node;
    if (!raft.isLeader) throw new RequestError("notLeader");
    if (state.membership.get(target)?.isLearner !== false) throw new RequestError("badLeaderTransferee");
    if (target === memberId) return;
    raft.transferLeader(target);
    raftLoop.wake();
    const endMs = clock.nowMs() + timeoutMs;
    const pollMs = Math.max(1, Math.floor(settings.heartbeatIntervalMs / 10));
    while (raft.leader !== target) {
      if (clock.nowMs() >= endMs || this.#hasFailed(target)) throw new RequestError("leaderTransferTimeout");
      await new Promise<void>((resolve) => clock.after(pollMs, resolve));
    }
  }

  /**
   * Returns whether the leadership transfer to `target` has failed. Raft aborts a transfer after one election
   * timeout, and a third member may win the election.
   */
  #hasFailed(target: bigint): boolean {
    const { raft } = this.#node;
    return raft.isLeader ? raft.status().leadTransferee !== target : raft.leader !== NONE;
  }

  /**
   * Tries to transfer leadership to the connected voter with the longest log, and resolves once any other
   * member leads. Does nothing if this member is not the leader or no other voter is connected.
   * @throws RequestError if the attempt ends and no other member is known to lead.
   */
  async transferAway(timeoutMs = this.#node.requestTimeoutMs): Promise<void> {
    const { raft, network, memberId } = this.#node;
    if (!raft.isLeader) return;
    const candidates = raft
      .status()
      .peers.filter(
        ({ id, isLearner }) => id !== memberId && !isLearner && network.connectedSinceMs(id) !== undefined,
      )
      .sort((left, right) => right.match - left.match);
    const best = candidates[0];
    if (best === undefined) return;
    try {
      await this.transferTo(best.id, timeoutMs);
    } catch (error) {
      // The transfer has served its purpose if any other member leads now.
      if (raft.isLeader || raft.leader === NONE) throw error;
    }
  }
}
