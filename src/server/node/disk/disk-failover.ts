/**
 * Keeps leadership away from a member whose disk hangs or is much slower than the others. Such a leader still
 * sends heartbeats, so Raft alone would not replace it (see "Stalled disks" in ../DESIGN.md).
 */

import type { DiskCheck } from "../leader/peer-rpc.ts";
import type { MemberNode } from "../node.ts";

/**
 * Factor by which the disks of the successor and its voters must be faster than the leader's. Among equally slow
 * disks, one write can wait twice as long as another, because it is queued behind an earlier write.
 */
const FASTER_FACTOR = 4;
/**
 * Number of election timeouts without a leader after which a blocked member campaigns anyway. Its log may be the
 * only one that can win.
 */
const LEADERLESS_TIMEOUTS_MAX = 5;

/**
 * Transfers leadership once the leader has waited an election timeout for its disk, provided that another member
 * can take over.
 *
 * The leader asks first, because a transfer deposes it even if the election then fails. It stays if all disks are
 * slow, or if the other members cannot reach each other and it is their only link.
 */
export class DiskFailover {
  readonly #node: MemberNode;
  #leaderlessMs = 0;
  #isTransferring = false;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** Call this once per Raft tick, after `DiskProgress.tick`. */
  tick(): void {
    const { raft, diskProgress } = this.#node;
    const { heartbeatIntervalMs, electionTimeoutMs } = this.#node.settings;
    this.#leaderlessMs = raft.leader === 0n ? this.#leaderlessMs + heartbeatIntervalMs : 0;
    raft.isCampaignBlocked =
      diskProgress.isBlocked &&
      this.#leaderlessMs < LEADERLESS_TIMEOUTS_MAX * electionTimeoutMs &&
      this.#otherVoters().length > 0;
    if (raft.isLeader && diskProgress.waitMs >= electionTimeoutMs && !this.#isTransferring)
      void this.#transfer();
  }

  /**
   * Responds to another member's question about this member's disk. As a voter, this member needs only a fast log.
   * As a successor, it must also apply quickly, and reach enough such voters to win an election.
   */
  async isDiskFast({ role, latencyMsMax }: DiskCheck): Promise<boolean> {
    const { diskProgress, peerRpc, settings } = this.#node;
    if (role === "voter") return diskProgress.writeLatencyMs <= latencyMsMax;
    if (diskProgress.isBlocked || diskProgress.latencyMs > latencyMsMax) return false;
    const votesNeeded = Math.floor((this.#otherVoters().length + 1) / 2);
    const canVote = (member: bigint): Promise<boolean> =>
      peerRpc.isDiskFast(member, { role: "voter", latencyMsMax }, settings.electionTimeoutMs / 2);
    const voters = await firstToAgree(this.#otherVoters(), votesNeeded, canVote);
    return voters.length >= votesNeeded;
  }

  /** Looks for a successor and transfers leadership to it. Never rejects. */
  async #transfer(): Promise<void> {
    const { raft, diskProgress, peerRpc, leaderTransfer, log, settings } = this.#node;
    const { waitMs } = diskProgress;
    this.#isTransferring = true;
    try {
      const question = { role: "successor", latencyMsMax: waitMs / FASTER_FACTOR } as const;
      const canLead = (member: bigint): Promise<boolean> =>
        peerRpc.isDiskFast(member, question, settings.electionTimeoutMs);
      const [successor] = await firstToAgree(this.#upToDateVoters(), 1, canLead);
      if (successor === undefined || !raft.isLeader) return;
      log.warn("the disk is slow or has stalled: transferring leadership to another member", {
        to: successor.toString(16),
        durationMs: waitMs,
      });
      await leaderTransfer.transferTo(successor);
    } catch (error) {
      if (raft.isLeader) log.warn("failed to transfer leadership", { error });
    } finally {
      this.#isTransferring = false;
    }
  }

  /** Returns the other voters that have all committed entries. The rest would not catch up in time for a transfer. */
  #upToDateVoters(): bigint[] {
    const { raft } = this.#node;
    const { peers } = raft.status();
    return this.#otherVoters().filter((voter) =>
      peers.some(({ id, match }) => id === voter && match >= raft.committed),
    );
  }

  #otherVoters(): bigint[] {
    return this.#node.raft.confState.voters.filter((id) => id !== this.#node.memberId);
  }
}

/**
 * Asks all members concurrently, and returns those that agree. Resolves as soon as `countMin` have agreed, so that an
 * unreachable member causes no delay.
 */
async function firstToAgree(
  members: readonly bigint[],
  countMin: number,
  agrees: (member: bigint) => Promise<boolean>,
): Promise<bigint[]> {
  const agreed: bigint[] = [];
  await new Promise<unknown>((resolve) => {
    const asked = members.map(async (member) => {
      if (await agrees(member)) agreed.push(member);
      if (agreed.length >= countMin) resolve(undefined);
    });
    void Promise.allSettled(asked).then(resolve);
  });
  return agreed;
}
