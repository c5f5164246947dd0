/**
 * Raises the cluster version at the end of a rolling upgrade. The cluster version determines which features
 * and formats members may use, so it is raised only when all members support the new version.
 */

import { clusterVersionKnown, hasStarted } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/**
 * Runs on the leader and raises the cluster version once every member, including learners, supports a newer
 * one.
 *
 * A disconnected member blocks the upgrade, unless it has never started. Without that exception, a missing
 * initial member would keep a new cluster at an old version.
 */
export class ClusterVersionUpgrade {
  readonly #node: MemberNode;
  #isProposing = false;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Proposes a newer cluster version if every member supports it.
   *
   * The check and the proposal happen in one synchronous step, with no membership change pending, so no
   * member can join in between. A member that joins later is rejected at its handshake if its build is too
   * old.
   */
  proposeIfSupported(): void {
    const { raft, state, proposer } = this.#node;
    if (state.clusterVersion >= clusterVersionKnown || this.#isProposing) return;
    if (!raft.isLeader || raft.hasPendingConfChange) return;
    const version = this.#supportedByAll();
    if (version <= state.clusterVersion) return;
    this.#isProposing = true;
    const settled = (): void => {
      this.#isProposing = false;
    };
    // A failure can be ignored, because the leader repeats this check periodically.
    proposer.proposeAsLeader({ kind: "clusterVersion", version }).then(settled, settled);
  }

  #supportedByAll(): number {
    const { memberId, state, network } = this.#node;
    const others = state.membership.list().filter(({ id }) => id !== memberId);
    const versions = others.map(
      (member) =>
        network.versionKnown(member.id) ?? (hasStarted(member) ? state.clusterVersion : clusterVersionKnown),
    );
    return Math.min(clusterVersionKnown, ...versions);
  }
}
