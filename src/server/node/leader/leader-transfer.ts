/**
 * Turns Raft's leadership transfer, which reports no result by itself, into an operation that a caller can
 * await.
 */

import type { Clock } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import { NONE, type RawNode } from "../../raft/index.ts";
import type { Membership } from "../../state/index.ts";

/**
 * Transfers leadership to another member and waits for the outcome (Raft dissertation, section 3.10). Used
 * for MoveLeader requests, when the leader's disk stalls, and before the leader stops or is removed.
 */
export class LeaderTransfer {
  readonly #memberId: bigint;
  readonly #raw: RawNode;
  readonly #membership: Membership;
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #connectedSinceMs: (member: bigint) => number | undefined;
  readonly #pollMs: number;

  constructor(options: {
    readonly memberId: bigint;
    readonly raw: RawNode;
    readonly membership: Membership;
    readonly clock: Clock;
    readonly wake: () => void;
    readonly connectedSinceMs: (member: bigint) => number | undefined;
    /** Interval between checks of whether a leadership transfer has finished. */
    readonly pollMs: number;
  }) {
    this.#memberId = options.memberId;
    this.#raw = options.raw;
    this.#membership = options.membership;
    this.#clock = options.clock;
    this.#wake = options.wake;
    this.#connectedSinceMs = options.connectedSinceMs;
    this.#pollMs = options.pollMs;
  }

  /**
   * Transfers leadership to `target` and resolves once it leads.
   * @throws RequestError `notLeader`, `badLeaderTransferee`, or `leaderTransferTimeout`. The last is thrown
   *   after `timeoutMs`, or as soon as Raft aborts the transfer or a third member leads.
   */
  async transferTo(target: bigint, timeoutMs: number): Promise<void> {
    if (!this.#raw.isLeader) throw new RequestError("notLeader");
    if (this.#membership.get(target)?.isLearner !== false) throw new RequestError("badLeaderTransferee");
    if (target === this.#memberId) return;
    this.#raw.transferLeader(target);
    this.#wake();
    const endMs = this.#clock.nowMs() + timeoutMs;
    while (this.#raw.leader !== target) {
      if (this.#clock.nowMs() >= endMs || this.#hasFailed(target))
        throw new RequestError("leaderTransferTimeout");
      await new Promise<void>((resolve) => this.#clock.after(this.#pollMs, resolve));
    }
  }

  /**
   * Returns whether the leadership transfer to `target` has failed. Raft aborts a transfer after one election
   * timeout, and a third member may win the election.
   */
  #hasFailed(target: bigint): boolean {
    const { leader, isLeader } = this.#raw;
    return isLeader ? this.#raw.status().leadTransferee !== target : leader !== NONE;
  }

  /**
   * Tries to transfer leadership to the connected voter with the longest log, and resolves once any other
   * member leads. Does nothing if this member is not the leader or no other voter is connected.
   * @throws RequestError if the attempt ends and no other member is known to lead.
   */
  async transferAway(timeoutMs: number): Promise<void> {
    if (!this.#raw.isLeader) return;
    const candidates = this.#raw
      .status()
      .peers.filter(
        ({ id, isLearner }) =>
          id !== this.#memberId && !isLearner && this.#connectedSinceMs(id) !== undefined,
      )
      .sort((left, right) => right.match - left.match);
    const best = candidates[0];
    if (best === undefined) return;
    try {
      await this.transferTo(best.id, timeoutMs);
    } catch (error) {
      // The transfer has served its purpose if any other member leads now.
      if (this.#raw.isLeader || this.#raw.leader === NONE) throw error;
    }
  }
}
