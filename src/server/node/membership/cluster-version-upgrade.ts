import type { RawNode } from "../../raft/index.ts";
import { clusterVersionKnown, hasStarted, type StateMachine } from "../../state/index.ts";

export interface ClusterVersionUpgradeOptions {
  readonly memberId: bigint;
  readonly raw: Pick<RawNode, "isLeader" | "hasPendingConfChange">;
  readonly state: Pick<StateMachine, "clusterVersion" | "membership">;
  /** What the process that this member is connected to knows (PeerNetwork.versionKnown). */
  readonly versionKnown: (member: bigint) => number | undefined;
  /** Puts the version into the log as the leader, or not at all. */
  readonly propose: (version: number) => Promise<void>;
}

/**
 * Raises the cluster version on the leader once every member, including learners, supports a newer one.
 *
 * A disconnected member blocks the change unless it has never started. A new cluster therefore reaches the current version
 * as soon as it has a leader, even if one of its initial members is missing.
 */
export class ClusterVersionUpgrade {
  readonly #options: ClusterVersionUpgradeOptions;
  #isProposing = false;

  constructor(options: ClusterVersionUpgradeOptions) {
    this.#options = options;
  }

  /**
   * Looks and proposes in one step. The log has no change of the members then that was not counted here, so whoever is
   * added later is added behind the version, and the door keeps out an older build (peer/door.ts).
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
    // One that fails is tried again with the next look, by whoever leads then.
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
