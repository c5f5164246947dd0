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
  /** The version of the pending proposal, or 0. */
  #proposed = 0;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** The version that a peer must support. A peer that connects during a proposal would receive its entry. */
  get requiredVersion(): number {
    return Math.max(this.#node.state.clusterVersion, this.#proposed);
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
    if (state.clusterVersion >= clusterVersionKnown || this.#proposed > 0) return;
    if (!raft.isLeader || raft.hasPendingConfChange) return;
    const version = this.#supportedByAll();
    if (version <= state.clusterVersion) return;
    this.#proposed = version;
    const settled = (): void => {
      this.#proposed = 0;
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
