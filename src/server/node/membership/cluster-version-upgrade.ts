/**
 * Raises the cluster version at the end of a rolling upgrade. The cluster version determines which features
 * and formats members may use, so it is raised only when all members support the new version.
 */

import type { RawNode } from "../../raft/index.ts";
import { clusterVersionKnown, hasStarted, type StateMachine } from "../../state/index.ts";

export interface ClusterVersionUpgradeOptions {
  readonly memberId: bigint;
  readonly raw: Pick<RawNode, "isLeader" | "hasPendingConfChange">;
  readonly state: Pick<StateMachine, "clusterVersion" | "membership">;
  /**
   * Returns the highest cluster version that the given member's software supports, or undefined if that
   * member is not connected. The cluster version is a number that determines which features and data formats
   * all members may use.
   */
  readonly versionKnown: (member: bigint) => number | undefined;
  /**
   * Proposes a new cluster version to Raft. This works only on the leader, because a follower does not
   * forward the proposal.
   */
  readonly propose: (version: number) => Promise<void>;
}

/**
 * Runs on the leader and raises the cluster version once every member, including learners, supports a newer
 * one.
 *
 * A disconnected member blocks the upgrade, unless it has never started. Without that exception, a missing
 * initial member would keep a new cluster at an old version.
 */
export class ClusterVersionUpgrade {
  readonly #options: ClusterVersionUpgradeOptions;
  #isProposing = false;

  constructor(options: ClusterVersionUpgradeOptions) {
    this.#options = options;
  }

  /**
   * Proposes a newer cluster version if every member supports it.
   *
   * The check and the proposal happen in one synchronous step, with no membership change pending, so no
   * member can join in between. A member that joins later is rejected at its handshake if its build is too
   * old.
   */
  proposeIfSupported(): void {
    const { raw, state, propose } = this.#options;
    if (state.clusterVersion >= clusterVersionKnown || this.#isProposing) return;
    if (!raw.isLeader || raw.hasPendingConfChange) return;
    const version = this.#supportedByAll();
    if (version <= state.clusterVersion) return;
    this.#isProposing = true;
    const settled = (): void => {
      this.#isProposing = false;
    };
    // A failure can be ignored, because the leader repeats this check periodically.
    propose(version).then(settled, settled);
  }

  #supportedByAll(): number {
    const { memberId, state, versionKnown } = this.#options;
    const others = state.membership.list().filter(({ id }) => id !== memberId);
    const versions = others.map(
      (member) =>
        versionKnown(member.id) ?? (hasStarted(member) ? state.clusterVersion : clusterVersionKnown),
    );
    return Math.min(clusterVersionKnown, ...versions);
  }
}
