/**
 * Keeps leadership away from a member whose disk hangs or is much slower than the others. Such a leader still
 * sends heartbeats, so Raft alone would not replace it (see "Stalled disks" in ../DESIGN.md).
 */

import type { Logger } from "../../../lib/logger.ts";
import type { RawNode } from "../../raft/index.ts";
import type { DiskCheck } from "../leader/peer-rpc.ts";
import type { DiskProgress } from "./disk-progress.ts";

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

export interface DiskFailoverOptions {
  readonly memberId: bigint;
  readonly raw: Pick<
    RawNode,
    "isLeader" | "leader" | "confState" | "committed" | "status" | "isCampaignBlocked"
  >;
  readonly progress: Pick<DiskProgress, "isBlocked" | "waitMs" | "latencyMs" | "writeLatencyMs">;
  readonly log: Logger;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /**
   * Calls `isDiskFast` on another member. Returns undefined if that member's build lacks the call. Rejects if that member
   * does not respond in time.
   */
  readonly ask: (member: bigint, question: DiskCheck, timeoutMs: number) => Promise<boolean | undefined>;
  readonly transferTo: (member: bigint) => Promise<void>;
}

/**
 * Transfers leadership once the leader has waited an election timeout for its disk, provided that another member
 * can take over.
 *
 * The leader asks first, because a transfer deposes it even if the election then fails. It stays if all disks are
 * slow, or if the other members cannot reach each other and it is their only link.
 */
export class DiskFailover {
  readonly #options: DiskFailoverOptions;
  #leaderlessMs = 0;
  #isTransferring = false;

  constructor(options: DiskFailoverOptions) {
    this.#options = options;
  }

  /** Call this once per Raft tick, after `DiskProgress.tick`. */
  tick(): void {
    const { raw, progress, heartbeatMs, electionMs } = this.#options;
    this.#leaderlessMs = raw.leader === 0n ? this.#leaderlessMs + heartbeatMs : 0;
    raw.isCampaignBlocked =
      progress.isBlocked &&
      this.#leaderlessMs < LEADERLESS_TIMEOUTS_MAX * electionMs &&
      this.#otherVoters().length > 0;
    if (raw.isLeader && progress.waitMs >= electionMs && !this.#isTransferring) void this.#transfer();
  }

  /**
   * Responds to another member's question about this member's disk. As a voter, this member needs only a fast log.
   * As a successor, it must also apply quickly, and reach enough such voters to win an election.
   */
  async isDiskFast({ role, latencyMsMax }: DiskCheck): Promise<boolean> {
    const { progress, electionMs, ask } = this.#options;
    if (role === "voter") return progress.writeLatencyMs <= latencyMsMax;
    if (progress.isBlocked || progress.latencyMs > latencyMsMax) return false;
    const votesNeeded = Math.floor((this.#otherVoters().length + 1) / 2);
    const canVote = async (member: bigint): Promise<boolean> =>
      (await ask(member, { role: "voter", latencyMsMax }, electionMs / 2)) ?? true;
    const voters = await firstToAgree(this.#otherVoters(), votesNeeded, canVote);
    return voters.length >= votesNeeded;
  }

  /** Looks for a successor and transfers leadership to it. Never rejects. */
  async #transfer(): Promise<void> {
    const { raw, progress, log, electionMs, ask, transferTo } = this.#options;
    const { waitMs } = progress;
    this.#isTransferring = true;
    try {
      const question = { role: "successor", latencyMsMax: waitMs / FASTER_FACTOR } as const;
      // The disk of an older build may be just as slow, which is worth the risk only if this member is blocked.
      const canLead = async (member: bigint): Promise<boolean> =>
        (await ask(member, question, electionMs)) ?? progress.isBlocked;
      const [successor] = await firstToAgree(this.#upToDateVoters(), 1, canLead);
      if (successor === undefined || !raw.isLeader) return;
      log.warn("the disk is slow or has stalled: transferring leadership to another member", {
        to: successor.toString(16),
        durationMs: waitMs,
      });
      await transferTo(successor);
    } catch (error) {
      if (raw.isLeader) log.warn("failed to transfer leadership", { error });
    } finally {
      this.#isTransferring = false;
    }
  }

  /** Returns the other voters that have all committed entries. The rest would not catch up in time for a transfer. */
  #upToDateVoters(): bigint[] {
    const { raw } = this.#options;
    const { peers } = raw.status();
    return this.#otherVoters().filter((voter) =>
      peers.some(({ id, match }) => id === voter && match >= raw.committed),
    );
  }

  #otherVoters(): bigint[] {
    return this.#options.raw.confState.voters.filter((id) => id !== this.#options.memberId);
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
