/** Shortens the time for which the cluster has no leader after the leader's process exits or crashes. */

import type { Timer } from "../../../lib/clock.ts";
import { role } from "../../raft/index.ts";
import type { MemberNode } from "../node.ts";

/**
 * When the leader's process exits, each voter starts elections without waiting for the election timeout. This
 * is the maximum number of such attempts per voter.
 */
const ROUNDS_MAX = 3;

/**
 * Starts an election as soon as the leader's process appears to have exited, without waiting for the election
 * timeout.
 *
 * The voters campaign one after another in order of id, to avoid split votes. No harm is done if the leader
 * is still running: members that still hear from it reject the pre-vote (Raft dissertation, section 9.6), and
 * this member follows it again after its next heartbeat.
 */
export class FastElection {
  readonly #node: MemberNode;
  #timer: Timer | undefined;
  #roundsLeft = 0;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Handles the report that a peer's process has exited. If the peer is this member's leader, this member
   * forgets the leader and, if it is a voter, schedules a campaign.
   */
  onPeerGone(peer: bigint): void {
    const { raft, clock, raftLoop, memberId, settings } = this.#node;
    // Without pre-vote, a false report would depose a healthy leader.
    if (!settings.isPreVote) return;
    if (raft.leader !== peer || peer === memberId) return;
    raft.forgetLeader();
    raftLoop.wake();
    const { voters, votersOutgoing } = raft.confState;
    const others = [...new Set([...voters, ...votersOutgoing])].filter((id) => id !== peer).sort(byId);
    const slot = others.indexOf(memberId);
    if (slot < 0) return;
    this.stop();
    this.#roundsLeft = ROUNDS_MAX;
    // One heartbeat interval is normally enough time to complete an election.
    const slotMs = settings.heartbeatIntervalMs;
    this.#timer = clock.after(slot * slotMs, () => this.#campaign(others.length * slotMs));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #campaign(roundMs: number): void {
    const { raft, clock, raftLoop } = this.#node;
    this.#timer = undefined;
    if (raft.leader !== 0n) return;
    // A candidate does not campaign again, because a new term would discard the votes that it is collecting.
    if (raft.role === role.follower || raft.role === role.preCandidate) raft.campaign();
    raftLoop.wake();
    this.#roundsLeft--;
    if (this.#roundsLeft > 0) this.#timer = clock.after(roundMs, () => this.#campaign(roundMs));
  }
}

function byId(left: bigint, right: bigint): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
