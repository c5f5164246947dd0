/**
 * Switches a member to a new configuration when a configuration change is applied or a snapshot is restored
 * (Raft dissertation, chapter 4).
 */

import { Changer } from "../confchange/changer.ts";
import {
  asV2,
  type ConfChange,
  type ConfChangeV2,
  entersJoint,
  isAutoLeave,
  leavesJoint,
} from "../confchange/conf-change.ts";
import type { RaftState } from "../state.ts";
import type { Membership } from "../tracker/tracker.ts";
import { NONE, role } from "../types.ts";
import { broadcastAppend, maybeSendAppend } from "./replication.ts";
import { becomeFollower } from "./roles.ts";

/**
 * Makes an applied configuration change take effect. Throws AssertionError if it is invalid for the current
 * configuration.
 */
export function applyConfChange(raft: RaftState, change: ConfChange | ConfChangeV2): void {
  const changer = new Changer(raft.tracker.membership, raft.log.lastIndex(), raft.settings);
  const v2 = asV2(change);
  let membership: Membership;
  if (leavesJoint(v2)) membership = changer.leaveJoint();
  else if (entersJoint(v2)) membership = changer.enterJoint(isAutoLeave(v2), v2.changes);
  else membership = changer.simple(v2.changes);
  switchMembership(raft, membership);
}

/**
 * Installs a new membership. A leader then re-evaluates its own role, the commit index and any leadership
 * transfer in progress.
 */
export function switchMembership(raft: RaftState, membership: Membership): void {
  const { tracker, settings } = raft;
  tracker.install(membership);
  if (raft.role !== role.leader) return;
  const own = tracker.get(raft.id);
  if (own === undefined || own.isLearner) {
    // A removed or demoted leader that does not step down keeps replicating. The others elect a new leader
    // once its heartbeats stop.
    if (settings.stepDownOnRemoval) becomeFollower(raft, raft.term, NONE);
    return;
  }
  if (raft.maybeCommit()) {
    // The new quorum may already have entries that the old quorum did not, so the commit index has advanced.
    broadcastAppend(raft);
  } else {
    for (const peer of tracker.peers) if (peer.id !== raft.id) maybeSendAppend(raft, peer, false);
  }
  if (raft.leadTransferee !== NONE && !tracker.isVoter(raft.leadTransferee)) raft.leadTransferee = NONE;
}
