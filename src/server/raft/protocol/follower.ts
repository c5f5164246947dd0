/**
 * The follower role: accepts entries, heartbeats and snapshots from the leader (Raft paper, sections 5.3 and 7),
 * and forwards proposals and read index requests to the leader.
 */

import { restoreMembership } from "../confchange/changer.ts";
import type { RaftState } from "../state.ts";
import { type Entry, type Message, messageType, NONE, type Snapshot } from "../types.ts";
import { hup } from "./election.ts";
import { switchMembership } from "./reconfiguration.ts";

/**
 * Number of proposals at which a follower stops batching further ones into a message to the leader. This
 * limits how many proposals are lost if that message is lost.
 */
const FORWARDED_ENTRIES_MAX = 64;

/** Handles a message in the follower role. Returns false if a proposal was dropped. */
export function stepFollower(raft: RaftState, message: Message): boolean {
  switch (message.type) {
    case messageType.prop:
      return forwardProposal(raft, message);
    case messageType.app:
    case messageType.heartbeat:
    case messageType.snap:
      raft.electionElapsed = 0;
      raft.leader = message.from;
      handleLeaderMessage(raft, message);
      return true;
    case messageType.transferLeader:
    case messageType.readIndex:
      forward(raft, message);
      return true;
    case messageType.forgetLeader:
      forgetLeader(raft);
      return true;
    case messageType.timeoutNow:
      hup(raft, "transfer");
      return true;
    case messageType.readIndexResp:
      if (message.entries.length === 1) {
        raft.readStates.push({ index: message.index, context: message.entries[0]!.data });
      }
      return true;
    default:
      return true;
  }
}

/** Handles an append, heartbeat or snapshot message from the leader. */
export function handleLeaderMessage(raft: RaftState, message: Message): void {
  if (message.type === messageType.app) handleAppend(raft, message);
  else if (message.type === messageType.heartbeat) handleHeartbeat(raft, message);
  else handleSnapshot(raft, message);
}

function handleAppend(raft: RaftState, message: Message): void {
  const { log } = raft;
  const { index, logTerm, from } = message;
  if (index < log.committed) {
    // The append is stale. Acknowledge the commit index, up to which the two logs are known to match.
    raft.send({ type: messageType.appResp, to: from, index: log.committed });
    return;
  }
  const last = log.maybeAppend(index, logTerm, message.entries, message.commit);
  if (last !== undefined) {
    raft.send({ type: messageType.appResp, to: from, index: last });
    return;
  }
  // The hint lets the leader skip, in one round trip, all local entries whose term is higher than the term
  // the leader has at `index`.
  const hint = log.findConflictByTerm(Math.min(index, log.lastIndex()), logTerm);
  raft.send({
    type: messageType.appResp,
    to: from,
    index,
    reject: true,
    rejectHint: hint.index,
    logTerm: hint.term,
  });
}

function handleHeartbeat(raft: RaftState, message: Message): void {
  raft.log.commitTo(message.commit);
  raft.send({ type: messageType.heartbeatResp, to: message.from, context: message.context });
}

function forwardProposal(raft: RaftState, message: Message): boolean {
  const { leader } = raft;
  if (leader === NONE || raft.settings.disableProposalForwarding) return false;
  if (!coalesceForwarded(raft, message)) {
    // Copy the array, because later proposals may be added to this message.
    raft.send({ type: messageType.prop, to: leader, from: message.from, entries: [...message.entries] });
  }
  return true;
}

/**
 * Tries to add a proposal to the last message that this follower has queued for the leader, so that several
 * proposals are forwarded together. Returns false if batching is disabled or that message cannot take the
 * proposal.
 */
function coalesceForwarded({ settings, messages, leader }: RaftState, { from, entries }: Message): boolean {
  const last = messages[messages.length - 1];
  if (!settings.coalesceAppends || last?.type !== messageType.prop) return false;
  if (last.to !== leader || last.from !== from || last.entries.length >= FORWARDED_ENTRIES_MAX) return false;
  (last.entries as Entry[]).push(...entries);
  return true;
}

/**
 * Forwards a request to the leader, preserving the original sender. Drops the request if no leader is known.
 */
function forward(raft: RaftState, message: Message): void {
  if (raft.leader === NONE) return;
  const { type, from, entries } = message;
  const isOwnRead = type === messageType.readIndex && from === NONE;
  const readTerm = isOwnRead && raft.settings.shortReadRounds ? raft.term : 0;
  raft.send({ type, to: raft.leader, from, entries, readTerm });
}

/**
 * Forgets the current leader, so that this follower can grant votes immediately. The election timer is not
 * reset. Does nothing with lease-based reads, which rely on followers withholding their votes.
 */
function forgetLeader(raft: RaftState): void {
  const { leader, term } = raft;
  if (!raft.reads.isSafe || leader === NONE) return;
  raft.logger.info("the leader appears to be down; this member is free to vote for another", {
    leader,
    term,
  });
  raft.leader = NONE;
}

function handleSnapshot(raft: RaftState, message: Message): void {
  const { snapshot, from } = message;
  const { log } = raft;
  if (snapshot === undefined) return;
  const isRestored = restore(raft, snapshot);
  raft.send({ type: messageType.appResp, to: from, index: isRestored ? log.lastIndex() : log.committed });
}

/**
 * Replaces the follower's log with the snapshot. Returns false if the snapshot is not needed or does not list
 * this member.
 */
function restore(raft: RaftState, snapshot: Snapshot): boolean {
  const { log, logger } = raft;
  const { index, term, confState } = snapshot.metadata;
  if (index <= log.committed) return false;
  const { voters, learners, votersOutgoing } = confState;
  if (![...voters, ...learners, ...votersOutgoing].includes(raft.id)) {
    logger.warn("ignored a snapshot whose membership lacks this member", { index, voters, learners });
    return false;
  }
  if (log.matchTerm(index, term)) {
    // The log already contains every entry that the snapshot covers, so only the commit index needs to
    // advance.
    logger.info("skipped a snapshot because the log already has its entries", { index, term });
    log.commitTo(index);
    return false;
  }
  logger.info("replacing the log with the leader's snapshot", {
    index,
    term,
    lastIndex: log.lastIndex(),
    voters,
    learners,
  });
  log.restore(snapshot);
  switchMembership(raft, restoreMembership(confState, log.lastIndex(), raft.settings));
  return true;
}
