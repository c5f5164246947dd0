/** A read-only copy of a member's Raft state, for monitoring and tests. */

import type { RaftState } from "./state.ts";
import type { ProgressView } from "./tracker/progress.ts";
import { type ConfState, type HardState, role, type SoftState } from "./types.ts";

/** The leader's view of one member's replication progress. The leader also tracks itself. */
export type PeerStatus = ProgressView;

export interface RaftStatus {
  readonly id: bigint;
  readonly hardState: HardState;
  readonly softState: SoftState;
  readonly applied: number;
  /** Target of the leadership transfer in progress, or 0 if there is none. */
  readonly leadTransferee: bigint;
  readonly confState: ConfState;
  /** Progress of every member, sorted by id. Empty unless this member is the leader. */
  readonly peers: readonly PeerStatus[];
}

export function statusOf(raft: RaftState): RaftStatus {
  return {
    id: raft.id,
    hardState: raft.hardState(),
    softState: { leader: raft.leader, role: raft.role },
    applied: raft.log.applied,
    leadTransferee: raft.leadTransferee,
    confState: raft.tracker.confState(),
    peers: raft.role === role.leader ? peersOf(raft) : [],
  };
}

function peersOf(raft: RaftState): PeerStatus[] {
  return raft.tracker.peers.map((peer) => ({
    id: peer.id,
    match: peer.match,
    next: peer.next,
    state: peer.state,
    isLearner: peer.isLearner,
    isPaused: peer.isPaused,
    isRecentlyActive: peer.isRecentlyActive,
    pendingSnapshot: peer.pendingSnapshot,
    inflightCount: peer.inflightCount,
    isInflightFull: peer.isInflightFull,
  }));
}
