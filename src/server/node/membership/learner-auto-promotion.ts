import type { Logger } from "../../../lib/logger.ts";
import type { RaftStatus, RawNode } from "../../raft/index.ts";
import type { Membership } from "../../state/index.ts";

export interface LearnerAutoPromotionOptions {
  readonly raw: Pick<RawNode, "isLeader" | "hasPendingConfChange" | "committed"> & { status(): RaftStatus };
  readonly membership: Membership;
  readonly isConnected: (member: bigint) => boolean;
  readonly promote: (member: bigint) => Promise<unknown>;
  readonly log: Logger;
}

/**
 * The leader's part of adding a voter to a single one. Two voters need each other: one that cannot be reached, as its URL
 * is mistyped, would stop the cluster for good. So it comes as a learner, and gets its vote here once it serves and has
 * all that was committed at the look before.
 */
export class LearnerAutoPromotion {
  readonly #options: LearnerAutoPromotionOptions;
  #committedBefore = Number.POSITIVE_INFINITY;
  #isPromoting = false;

  constructor(options: LearnerAutoPromotionOptions) {
    this.#options = options;
  }

  promoteCaughtUp(): void {
    const { raw, membership } = this.#options;
    const waiting = membership.pendingVoters;
    const requiredIndex = this.#committedBefore;
    this.#committedBefore = waiting.length > 0 && raw.isLeader ? raw.committed : Number.POSITIVE_INFINITY;
    if (waiting.length === 0 || !raw.isLeader || raw.hasPendingConfChange || this.#isPromoting) return;
    const { peers } = raw.status();
    const ready = waiting.find((id) => {
      const match = peers.find((peer) => peer.id === id)?.match ?? 0;
      return match >= requiredIndex && this.#isServing(id);
    });
    if (ready !== undefined) void this.#promote(ready);
  }

  /** A member tells its name when clients can reach it: until then its start may still fail. */
  #isServing(id: bigint): boolean {
    const { membership, isConnected } = this.#options;
    return membership.get(id)?.name !== "" && isConnected(id);
  }

  async #promote(id: bigint): Promise<void> {
    const { promote, log } = this.#options;
    this.#isPromoting = true;
    try {
      await promote(id);
      log.info("a member that was added as a voter has caught up and votes now", { peer: id.toString(16) });
    } catch {
      // Another change may be under way: the next look tries again, by whoever leads then.
    } finally {
      this.#isPromoting = false;
    }
  }
}
