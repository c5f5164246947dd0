/** Transitions between the follower, pre-candidate, candidate and leader roles (Raft paper, figure 4). */

import { assert } from "../../../lib/assert.ts";
import type { RaftState } from "../state.ts";
import { entryType, NONE, role } from "../types.ts";
import { acknowledgeSelf, pushEntry } from "./append.ts";
import { ReadRounds } from "./read-rounds.ts";

const NO_DATA = new Uint8Array(0);

function reset(raft: RaftState, term: number): void {
  if (raft.term !== term) {
    raft.term = term;
    raft.vote = NONE;
  }
  raft.leader = NONE;
  raft.electionElapsed = 0;
  raft.heartbeatElapsed = 0;
  const { electionTicks, prng, readOnly } = raft.settings;
  raft.randomizedElectionTimeout = electionTicks + prng.below(electionTicks);
  raft.leadTransferee = NONE;
  raft.tracker.resetVotes();
  const last = raft.log.lastIndex();
  for (const peer of raft.tracker.peers) peer.reset(peer.id === raft.id ? last : 0, last + 1);
  raft.pendingConfIndex = 0;
  raft.uncommittedBytes = 0;
  raft.reads = new ReadRounds(readOnly);
  raft.isSelfAckDue = false;
  raft.isBroadcastDue = false;
}

export function becomeFollower(raft: RaftState, term: number, leader: bigint): void {
  reset(raft, term);
  raft.leader = leader;
  raft.role = role.follower;
}

/** Enters the Pre-Vote phase. The term, the vote and the timers are left unchanged. */
export function becomePreCandidate(raft: RaftState): void {
  assert(raft.role !== role.leader, "invalid Raft role change: a leader cannot become a pre-candidate");
  raft.tracker.resetVotes();
  raft.leader = NONE;
  raft.role = role.preCandidate;
}

export function becomeCandidate(raft: RaftState): void {
  assert(raft.role !== role.leader, "invalid Raft role change: a leader cannot become a candidate");
  reset(raft, raft.term + 1);
  raft.vote = raft.id;
  raft.role = role.candidate;
}

/**
 * Makes this member the leader and appends an empty entry for the new term. The caller must broadcast that
 * entry.
 */
export function becomeLeader(raft: RaftState): void {
  assert(
    raft.role !== role.follower,
    "invalid Raft role change: a follower cannot become the leader without an election",
  );
  reset(raft, raft.term);
  raft.leader = raft.id;
  raft.role = role.leader;
  const own = raft.tracker.get(raft.id)!;
  own.becomeReplicate();
  own.isRecentlyActive = true;
  // Assume that the log ends with a configuration change, so that no new change is accepted until the
  // existing entries are applied.
  raft.pendingConfIndex = raft.log.lastIndex();
  // Committing an entry of the new term also commits all earlier entries (Raft paper, section 5.4.2).
  pushEntry(raft, entryType.normal, NO_DATA);
  acknowledgeSelf(raft);
}
