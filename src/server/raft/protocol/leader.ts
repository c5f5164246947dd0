/**
 * The leader role: processes the followers' responses, advances the commit index (Raft paper, section 5.3),
 * transfers leadership (Raft dissertation, section 3.10) and confirms linearizable reads (section 6.4).
 */

import type { RaftState } from "../state.ts";
import { type Progress, progressState } from "../tracker/progress.ts";
import { jointVote } from "../tracker/quorum.ts";
import { type Message, messageType, NONE } from "../types.ts";
import { propose } from "./proposals.ts";
import {
  broadcastAppend,
  broadcastHeartbeat,
  maybeSendAppend,
  sendAppends,
  sendHeartbeats,
} from "./replication.ts";
import { becomeFollower } from "./roles.ts";

/** Handles a message in the leader role. Returns false if a proposal was dropped. */
export function stepLeader(raft: RaftState, message: Message): boolean {
  switch (message.type) {
    case messageType.beat:
      broadcastHeartbeat(raft);
      return true;
    case messageType.checkQuorum:
      checkQuorum(raft);
      return true;
    case messageType.prop:
      return propose(raft, message.entries);
    case messageType.readIndex:
      requestRead(raft, message);
      return true;
  }
  const peer = raft.tracker.get(message.from);
  if (peer === undefined) return true;
  switch (message.type) {
    case messageType.appResp:
      peer.isRecentlyActive = true;
      if (message.reject) handleAppendRejected(raft, peer, message);
      else handleAppendAccepted(raft, peer, message.index);
      return true;
    case messageType.heartbeatResp:
      peer.isRecentlyActive = true;
      peer.isFlowPaused = false;
      if (peer.match < raft.log.lastIndex() || peer.state === progressState.probe) {
        maybeSendAppend(raft, peer, true);
      }
      raft.reads.responders.add(peer.id);
      acknowledgeReads(raft, peer.id, message.context);
      return true;
    case messageType.snapStatus:
      handleSnapshotStatus(raft, peer, !message.reject);
      return true;
    case messageType.unreachable:
      // The pipelined appends were probably lost, so go back to probing.
      if (peer.state === progressState.replicate) peer.becomeProbe();
      return true;
    case messageType.transferLeader:
      transferLeader(raft, peer);
      return true;
    default:
      return true;
  }
}

/**
 * Makes the leader step down if it has not heard from a quorum since the previous check (Raft dissertation,
 * section 6.2).
 */
function checkQuorum(raft: RaftState): void {
  if (!raft.tracker.isQuorumActive()) {
    raft.logger.warn("stepping down as the leader because too few voters have responded recently", {
      term: raft.term,
      silentPeers: raft.tracker.peers.filter((peer) => !peer.isRecentlyActive).map((peer) => peer.id),
    });
    becomeFollower(raft, raft.term, NONE);
  }
  for (const peer of raft.tracker.peers) if (peer.id !== raft.id) peer.isRecentlyActive = false;
}

/**
 * Handles a rejected append, which means that the peer's log does not match at the append's previous index.
 */
function handleAppendRejected(raft: RaftState, peer: Progress, message: Message): void {
  const { log, logger } = raft;
  const { index, rejectHint, logTerm } = message;
  // The hint includes the peer's term at that index. Leader entries with a higher term cannot match, so skip
  // them all.
  const next = logTerm > 0 ? log.findConflictByTerm(rejectHint, logTerm).index : rejectHint;
  if (!peer.maybeDecreaseTo(index, next)) return;
  logger.debug("a follower's log does not match; retrying from an earlier entry", {
    peer: peer.id,
    rejectedIndex: index,
    nextIndex: peer.next,
  });
  if (peer.state === progressState.replicate) peer.becomeProbe();
  maybeSendAppend(raft, peer, true);
}

/** Handles a peer's acknowledgement that it has all entries up to `index`. */
function handleAppendAccepted(raft: RaftState, peer: Progress, index: number): void {
  const { log } = raft;
  const hasAdvanced = peer.maybeUpdate(index);
  if (!hasAdvanced && !(peer.match === index && peer.state === progressState.probe)) return;
  if (peer.state === progressState.probe) {
    peer.becomeReplicate();
  } else if (peer.state === progressState.replicate) {
    peer.inflights.freeThrough(index);
  } else if (peer.match + 1 >= log.firstIndex()) {
    // The peer can now catch up from the log, regardless of which snapshot it installed.
    peer.becomeProbe();
    peer.becomeReplicate();
  }
  if (raft.maybeCommit()) {
    releasePendingReads(raft);
    broadcastAppend(raft);
  } else if (peer.id !== raft.id && peer.canBumpCommit(log.committed)) {
    // The peer may have missed the latest commit index while its appends were paused.
    maybeSendAppend(raft, peer, true);
  }
  if (peer.id === raft.id) return;
  sendAppends(raft, peer);
  if (peer.id === raft.leadTransferee && peer.match === log.lastIndex()) {
    raft.send({ type: messageType.timeoutNow, to: peer.id });
  }
}

/**
 * Handles the report that sending a snapshot to a peer has succeeded or failed. The leader sends the peer no
 * entries until the peer responds to the snapshot or to a heartbeat.
 */
function handleSnapshotStatus(raft: RaftState, peer: Progress, succeeded: boolean): void {
  if (peer.state !== progressState.snapshot) return;
  // After a failed transfer, probing must resume from the peer's match index, not from the snapshot.
  if (!succeeded) peer.pendingSnapshot = 0;
  peer.becomeProbe();
  raft.logger.debug("a snapshot transfer has ended", { peer: peer.id, succeeded });
  peer.isFlowPaused = true;
}

/**
 * Starts a leadership transfer, which replaces any transfer to another peer. The peer is asked to campaign as
 * soon as its log has caught up. A request that names the leader itself only cancels the current transfer.
 */
function transferLeader(raft: RaftState, peer: Progress): void {
  if (peer.isLearner || peer.id === raft.leadTransferee) return;
  if (peer.id === raft.id) {
    raft.leadTransferee = NONE;
    return;
  }
  const entriesBehind = raft.log.lastIndex() - peer.match;
  raft.logger.info("handing over leadership to another member", {
    to: peer.id,
    term: raft.term,
    entriesBehind,
  });
  // Restart the timer, because the transfer is aborted if it does not finish within one election timeout.
  raft.electionElapsed = 0;
  raft.leadTransferee = peer.id;
  if (entriesBehind === 0) raft.send({ type: messageType.timeoutNow, to: peer.id });
  else maybeSendAppend(raft, peer, true);
}

function requestRead(raft: RaftState, request: Message): void {
  // Until the leader commits an entry in its own term, its commit index may be stale. This also applies to a
  // sole voter after a restart.
  if (raft.hasCommittedInTerm()) confirmRead(raft, request);
  else raft.pendingReads.push(request);
}

/**
 * Confirms leadership with a round of heartbeats before responding to a read index request. No round is needed for a sole voter,
 * for a request whose sender completes a quorum, or with lease-based reads.
 */
function confirmRead(raft: RaftState, request: Message): void {
  const { reads, tracker, log } = raft;
  // After the leader is removed, the only remaining voter may be a different member.
  const isSoleVoter = tracker.isSingleton && tracker.isVoter(raft.id);
  const isConfirmedBySender = request.readTerm === raft.term && isQuorumWith(raft, [request.from]);
  if (isSoleVoter || isConfirmedBySender || !reads.isSafe) {
    respondToRead(raft, request, log.committed);
    return;
  }
  reads.add({ request, index: log.committed });
  reads.acknowledge(raft.id, reads.heartbeatContext());
  // Only for its own reads does a member notice that the chosen voters are slow.
  const chosen = request.from === NONE && raft.settings.shortReadRounds ? fastestQuorum(raft) : undefined;
  if (chosen === undefined) broadcastHeartbeat(raft);
  else sendHeartbeats(raft, chosen);
}

function isQuorumWith(raft: RaftState, others: readonly bigint[]): boolean {
  const { incoming, outgoing } = raft.tracker.config;
  return jointVote(incoming, outgoing, (id) => id === raft.id || others.includes(id)) === "won";
}

/** Returns the first voters to respond to the last broadcast that form a quorum with the leader, if enough have responded. */
function fastestQuorum(raft: RaftState): bigint[] | undefined {
  const voters: bigint[] = [];
  for (const id of raft.reads.responders) {
    if (!raft.tracker.isVoter(id)) continue;
    voters.push(id);
    if (isQuorumWith(raft, voters)) return voters;
  }
  return undefined;
}

/**
 * Resumes the ReadIndex requests that had to wait until the new leader committed an entry in its own term.
 */
function releasePendingReads(raft: RaftState): void {
  if (raft.pendingReads.length === 0) return;
  const requests = raft.pendingReads;
  raft.pendingReads = [];
  for (const request of requests) confirmRead(raft, request);
}

/**
 * Records a peer's heartbeat response. Then responds to each pending ReadIndex request for which a quorum has
 * now confirmed that this member is the leader.
 */
function acknowledgeReads(raft: RaftState, from: bigint, context: Uint8Array): void {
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
