/**
 * The rules for changing the set of voters and learners in a Raft cluster. Raft uses them when it applies a
 * configuration change or restores a snapshot.
 */

import { assert } from "../../../lib/assert.ts";
import type { Progress } from "../tracker/progress.ts";
import {
  compareIds,
  confStateOf,
  emptyTrackerConfig,
  type InflightLimits,
  isJoint,
  type Membership,
  newProgress,
} from "../tracker/tracker.ts";
import { type ConfState, NONE } from "../types.ts";
import { type ConfChangeSingle, confChangeType } from "./conf-change.ts";

/**
 * Computes the membership that results from a configuration change, either one voter at a time or by joint
 * consensus (Raft dissertation, sections 4.1 and 4.3). Corresponds to `confchange.Changer` in etcd-io/raft.
 *
 * Every method returns a new membership and leaves the original unchanged. An invalid change throws
 * AssertionError.
 */
export class Changer {
  readonly #from: Membership;
  readonly #lastIndex: number;
  readonly #limits: InflightLimits;

  constructor(from: Membership, lastIndex: number, limits: InflightLimits) {
    this.#from = from;
    this.#lastIndex = lastIndex;
    this.#limits = limits;
  }

  /** Changes at most one voter, without a joint configuration. */
  simple(changes: readonly ConfChangeSingle[]): Membership {
    const draft = this.#draft();
    assert(
      !isJoint(this.#from.config),
      "a joint configuration must be left before the next membership change",
    );
    draft.apply(changes);
    assert(
      countChanged(this.#from.config.incoming, draft.incoming) <= 1,
      "changing several voters at once requires a joint configuration",
    );
    return draft.finish();
  }

  /**
   * Changes any number of voters in one step, without joint consensus. This is safe only for rebuilding a
   * membership that is already committed, such as one from a snapshot.
   */
  applyUnchecked(changes: readonly ConfChangeSingle[]): Membership {
    const draft = this.#draft();
    draft.apply(changes);
    return draft.finish();
  }

  /**
   * Enters a joint configuration. The current voters become the outgoing set, and the changes are applied to
   * the incoming set.
   */
  enterJoint(autoLeave: boolean, changes: readonly ConfChangeSingle[]): Membership {
    const draft = this.#draft();
    assert(!isJoint(this.#from.config), "cannot enter a joint configuration twice");
    assert(draft.incoming.size > 0, "a cluster without voters cannot enter a joint configuration");
    draft.outgoing = new Set(draft.incoming);
    draft.apply(changes);
    draft.autoLeave = autoLeave;
    return draft.finish();
  }

  /** Leaves the joint configuration, keeping only the incoming voters. */
  leaveJoint(): Membership {
    const draft = this.#draft();
    assert(isJoint(this.#from.config), "there is no joint configuration to leave");
    draft.dropOutgoing();
    return draft.finish();
  }

  #draft(): Draft {
    checkInvariants(this.#from);
    return new Draft(this.#from, this.#lastIndex, this.#limits);
  }
}

/**
 * A mutable working copy of the Raft configuration and the members' replication progress, used while a
 * configuration change is computed.
 */
class Draft {
  readonly incoming: Set<bigint>;
  outgoing: Set<bigint>;
  autoLeave: boolean;
  readonly #learners: Set<bigint>;
  readonly #learnersNext: Set<bigint>;
  readonly #progress = new Map<bigint, Progress>();
  readonly #lastIndex: number;
  readonly #limits: InflightLimits;

  constructor({ config, progress }: Membership, lastIndex: number, limits: InflightLimits) {
    this.incoming = new Set(config.incoming);
    this.outgoing = new Set(config.outgoing);
    this.autoLeave = config.autoLeave;
    this.#learners = new Set(config.learners);
    this.#learnersNext = new Set(config.learnersNext);
    for (const [id, peer] of progress) this.#progress.set(id, peer.clone());
    this.#lastIndex = lastIndex;
    this.#limits = limits;
  }

  apply(changes: readonly ConfChangeSingle[]): void {
    for (const { type, nodeId } of changes) {
      // The application sets the id to 0 to cancel a change that it has rejected.
      if (nodeId === NONE) continue;
      if (type === confChangeType.addNode) this.#makeVoter(nodeId);
      else if (type === confChangeType.addLearnerNode) this.#makeLearner(nodeId);
      else if (type === confChangeType.removeNode) this.#remove(nodeId);
    }
    assert(this.incoming.size > 0, "the membership change would leave no voter");
  }

  dropOutgoing(): void {
    for (const id of this.#learnersNext) {
      this.#learners.add(id);
      this.#progress.get(id)!.isLearner = true;
    }
    this.#learnersNext.clear();
    for (const id of this.outgoing) {
      if (!this.incoming.has(id) && !this.#learners.has(id)) this.#progress.delete(id);
    }
    this.outgoing.clear();
    this.autoLeave = false;
  }

  finish(): Membership {
    const membership = {
      config: {
        incoming: ascending(this.incoming),
        outgoing: ascending(this.outgoing),
        learners: ascending(this.#learners),
        learnersNext: ascending(this.#learnersNext),
        autoLeave: this.autoLeave,
      },
      progress: this.#progress,
    };
    checkInvariants(membership);
    return membership;
  }

  #makeVoter(id: bigint): void {
    const peer = this.#progress.get(id) ?? this.#addProgress(id);
    peer.isLearner = false;
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    this.incoming.add(id);
  }

  #makeLearner(id: bigint): void {
    const peer = this.#progress.get(id) ?? this.#addProgress(id);
    if (peer.isLearner) return;
    this.incoming.delete(id);
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    if (this.outgoing.has(id)) {
      // A member cannot be both a voter and a learner, so an outgoing voter is demoted only when the joint
      // configuration ends.
      this.#learnersNext.add(id);
    } else {
      peer.isLearner = true;
      this.#learners.add(id);
    }
  }

  #remove(id: bigint): void {
    this.incoming.delete(id);
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    if (!this.outgoing.has(id)) this.#progress.delete(id);
  }

  #addProgress(id: bigint): Progress {
    // Start at lastIndex, not lastIndex + 1. The last entry may be the change that adds the peer, and the
    // first probe should carry it.
    const peer = newProgress(id, Math.max(this.#lastIndex, 1), this.#limits);
    // Treat a new peer as active. Otherwise CheckQuorum could make the leader step down before the peer has
    // had time to respond.
    peer.isRecentlyActive = true;
    this.#progress.set(id, peer);
    return peer;
  }
}

function ascending(ids: ReadonlySet<bigint>): bigint[] {
  return [...ids].sort(compareIds);
}

function countChanged(before: readonly bigint[], after: ReadonlySet<bigint>): number {
  const kept = before.filter((id) => after.has(id)).length;
  return before.length - kept + after.size - kept;
}

function checkInvariants({ config, progress }: Membership): void {
  const incoming = new Set(config.incoming);
  const outgoing = new Set(config.outgoing);
  const { learners, learnersNext } = config;
  for (const id of [...incoming, ...outgoing, ...learners, ...learnersNext]) {
    assert(
      progress.has(id),
      `member ${id} is in the Raft configuration, but its replication progress is not tracked`,
    );
  }
  for (const id of learnersNext) {
    assert(
      outgoing.has(id),
      `member ${id} is due to become a learner after the joint configuration, but is not an outgoing voter`,
    );
    assert(
      progress.get(id)?.isLearner === false,
      `member ${id} is due to become a learner after the joint configuration, but its progress already says that it is one`,
    );
  }
  for (const id of learners) {
    assert(
      !outgoing.has(id),
      `member ${id} is both a learner and an outgoing voter of the joint configuration`,
    );
    assert(!incoming.has(id), `member ${id} is both a learner and a voter`);
    assert(
      progress.get(id)?.isLearner === true,
      `member ${id} is listed as a learner, but its progress says that it is a voter`,
    );
  }
  if (isJoint(config)) return;
  assert(
    learnersNext.length === 0,
    "only a joint configuration can have voters that are waiting to become learners",
  );
  assert(
    !config.autoLeave,
    "the Raft configuration is set to leave joint consensus automatically (autoLeave), but is not a joint configuration",
  );
}

/**
 * Rebuilds the membership described by a ConfState from a snapshot or from disk.
 *
 * A few kilobytes of untrusted input can list thousands of members, so the running time must not be quadratic
 * in their number.
 * @throws AssertionError if the ConfState is inconsistent.
 */
export function restoreMembership(
  confState: ConfState,
  lastIndex: number,
  limits: InflightLimits,
): Membership {
  const add = (nodeId: bigint): ConfChangeSingle => ({ type: confChangeType.addNode, nodeId });
  const addLearner = (nodeId: bigint) => ({ type: confChangeType.addLearnerNode, nodeId });
  const remove = (nodeId: bigint) => ({ type: confChangeType.removeNode, nodeId });
  const { voters, votersOutgoing, learners, learnersNext } = confState;
  const incoming = [
    ...votersOutgoing.map(remove),
    ...voters.map(add),
    ...learners.map(addLearner),
    ...learnersNext.map(addLearner),
  ];

  const empty: Membership = { config: emptyTrackerConfig, progress: new Map() };
  if (incoming.length === 0) return empty;
  const changerOf = (from: Membership) => new Changer(from, lastIndex, limits);
  const membership =
    votersOutgoing.length === 0
      ? changerOf(empty).applyUnchecked(incoming)
      : changerOf(changerOf(empty).applyUnchecked(votersOutgoing.map(add))).enterJoint(
          confState.autoLeave,
          incoming,
        );
  assert(
    isEquivalent(confState, confStateOf(membership.config)),
    "cannot restore the Raft membership: the restored voters and learners differ from those in the given ConfState",
  );
  return membership;
}

/**
 * Returns whether two ConfStates describe the same configuration. The ids in `left` may be in any order;
 * those in `right` must be sorted.
 */
function isEquivalent(left: ConfState, right: ConfState): boolean {
  const lists = ["voters", "learners", "votersOutgoing", "learnersNext"] as const;
  return (
    left.autoLeave === right.autoLeave &&
    lists.every((list) => [...left[list]].sort(compareIds).join() === right[list].join())
  );
}
