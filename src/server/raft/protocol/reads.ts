/**
 * Implements the leader's side of the ReadIndex protocol, which makes reads linearizable without adding
 * entries to the log (Raft dissertation, section 6.4).
 */

import type { RaftState } from "../state.ts";
import { type Message, messageType, NONE } from "../types.ts";
import { broadcastHeartbeat } from "./replication.ts";

export function requestRead(raft: RaftState, request: Message): void {
  // Until the leader commits an entry in its own term, its commit index may be stale. This also applies to a
  // sole voter after a restart.
  if (raft.hasCommittedInTerm()) confirmRead(raft, request);
  else raft.pendingReads.push(request);
}

/**
 * Confirms leadership with a round of heartbeats before responding to a read index request. A sole voter, or
 * a leader using lease-based reads, responds immediately.
 */
function confirmRead(raft: RaftState, request: Message): void {
  const { reads, tracker, log } = raft;
  // After the leader is removed, the only remaining voter may be a different member.
  const isSoleVoter = tracker.isSingleton && tracker.isVoter(raft.id);
  if (isSoleVoter || !reads.isSafe) {
    respondToRead(raft, request, log.committed);
    return;
  }
  reads.add({ request, index: log.committed });
  reads.acknowledge(raft.id, reads.heartbeatContext());
  broadcastHeartbeat(raft);
}

/**
 * Resumes the ReadIndex requests that had to wait until the new leader committed an entry in its own term.
 */
export function releasePendingReads(raft: RaftState): void {
  if (raft.pendingReads.length === 0) return;
  const requests = raft.pendingReads;
  raft.pendingReads = [];
  for (const request of requests) confirmRead(raft, request);
}

/**
 * Records a peer's heartbeat response. Then responds to each pending ReadIndex request for which a quorum has
 * now confirmed that this member is the leader.
 */
export function acknowledgeReads(raft: RaftState, from: bigint, context: Uint8Array): void {
  if (!raft.reads.isSafe || context.length === 0) return;
  raft.reads.acknowledge(from, context);
  for (const { request, index } of raft.reads.takeConfirmed(raft.tracker.config)) {
    respondToRead(raft, request, index);
  }
}

function respondToRead(raft: RaftState, request: Message, index: number): void {
  if (request.from === NONE || request.from === raft.id) {
    raft.readStates.push({ index, context: request.entries[0]!.data });
  } else {
    raft.send({ type: messageType.readIndexResp, to: request.from, index, entries: request.entries });
  }
}
