/** Ends the hashes of replaced passwords and of removed users with the change log's retention. See auth/DESIGN.md. */

import { clusterVersionHashExpiry } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/** The hashes are replicated state, and each member has its own clock and retention. The leader therefore decides for all. */
export class HashExpirer {
  readonly #node: MemberNode;
  #isProposing = false;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** On the leader, proposes an expiry if the retention of a hash has ended. */
  proposeIfDue(): void {
    const { raft, state, changeLog, commitTimeProposer, proposer } = this.#node;
    if (!raft.isLeader || this.#isProposing || state.timelines.isPending) return;
    if (state.clusterVersion < clusterVersionHashExpiry) return;
    const { oldestReplacementMs } = state.authorizer.users;
    if (oldestReplacementMs === Number.POSITIVE_INFINITY) return;
    const timeMs = commitTimeProposer.clusterTimeMs() - changeLog.options.settings.retentionMs;
    if (timeMs < oldestReplacementMs) return;
    this.#isProposing = true;
    const settled = (): void => {
      this.#isProposing = false;
    };
    // A failure can be ignored, because the leader repeats this check on every tick.
    proposer.proposeAsLeader({ kind: "hashExpiry", timeMs }).then(settled, settled);
  }
}
