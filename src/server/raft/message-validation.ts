/**
 * Validates Raft messages from other members before they are stepped. The Raft core trusts its input and
 * asserts its invariants, so without these checks a faulty or malicious peer could crash this member. This
 * module also detects, from the leader's heartbeats, that this member has lost log entries.
 */

import { AssertionError } from "../../lib/assert.ts";
import { StorageFailure } from "../../lib/errors.ts";
import { restoreMembership } from "./confchange/changer.ts";
import type { RaftState } from "./state.ts";
import { LOCAL_APPEND, LOCAL_APPLY, type Message, messageType, NONE, role, type Snapshot } from "./types.ts";

/**
 * Maximum amount by which the term of a received message may exceed this member's term. Without a limit, one
 * message with a huge term could use up all remaining term numbers. The limit is enough for one election per
 * second for over a century. It does not apply to a member that joins and has no term yet, because restores
 * can move a cluster's term further.
 */
const TERMS_AHEAD_MAX = 2 ** 32;
/** Highest term accepted from any message. Terms must stay below 2^53 to be exact as JavaScript numbers. */
const TERM_MAX = Number.MAX_SAFE_INTEGER - TERMS_AHEAD_MAX;
const INDEX_MAX = Number.MAX_SAFE_INTEGER - 2 ** 32;

/**
 * Returns true for the message types that a follower forwards to the leader with the original sender in
 * `from`.
 */
function isForwarded({ type }: Message): boolean {
  return type === messageType.prop || type === messageType.readIndex || type === messageType.transferLeader;
}

/**
 * Returns the reason to reject a message from another member, or undefined if the message is valid. The
 * checks catch messages that no correct member would send, such as those with an invalid sender, term or
 * entries. A message that is merely outdated is valid.
 */
export function validateMessage(raft: RaftState, message: Message): string | undefined {
  const { type, from, term } = message;
  if (from === NONE || from === LOCAL_APPEND || from === LOCAL_APPLY)
    return "the sender id is not a valid member id";
  if (from === raft.id && !isForwarded(message))
    return "the Raft message from a peer claims to come from this member itself";
  if (type === messageType.prop || type === messageType.readIndex) {
    if (term !== 0) return "a forwarded proposal or ReadIndex request must have Raft term 0";
  } else if (term < 1) return "the Raft message has no term";
  else if (term > TERM_MAX || (raft.term > 0 && term > raft.term + TERMS_AHEAD_MAX))
    return "the message's term is too far ahead of this member's term";
  switch (type) {
    case messageType.prop:
      return message.entries.length === 0 ? "the forwarded proposal has no entries" : undefined;
    case messageType.readIndex:
    case messageType.readIndexResp:
      return message.entries.length === 1 ? undefined : "a read index message must have exactly one entry";
    case messageType.app:
      return validateEntries(message);
    case messageType.heartbeat:
      if (term < raft.term || message.commit <= raft.log.lastIndex()) return undefined;
      return detectLogLoss(raft, message) === undefined
        ? "the heartbeat's commit index is beyond the end of the log on this member"
        : undefined;
    case messageType.appResp:
      if (raft.role !== role.leader || term !== raft.term || message.reject) return undefined;
      return message.index <= raft.log.lastIndex()
        ? undefined
        : "the follower acknowledges entries beyond the end of the leader's log";
    case messageType.snap:
      return validateSnapshot(raft, message);
    case messageType.vote:
    case messageType.voteResp:
    case messageType.preVote:
    case messageType.preVoteResp:
    case messageType.heartbeatResp:
    case messageType.transferLeader:
    case messageType.timeoutNow:
      return undefined;
    default:
      return "this type of Raft message is used only within a member and must not come from a peer";
  }
}

/**
 * Returns a fatal error if a leader's heartbeat shows that this member has lost log entries, and undefined
 * otherwise.
 *
 * The commit index in a heartbeat names an entry that this follower has acknowledged. If that entry is now
 * missing or has another term, it was lost. The member must then stop, because its vote could elect a leader
 * that lacks committed entries. Heartbeats from unknown members count too, because the lost entries may
 * include the one that added the sender.
 */
export function detectLogLoss(raft: RaftState, message: Message): StorageFailure | undefined {
  const { type, from, term, commit, logTerm } = message;
  if (type !== messageType.heartbeat || term < raft.term) return undefined;
  if (commit > INDEX_MAX || from === raft.id) return undefined;
  const last = raft.log.lastIndex();
  const ownTerm = raft.log.term(commit) ?? 0;
  // A term of 0 means that the leader sent none or that the local entry is unavailable, so it proves nothing.
  const isTermMismatch = ownTerm > 0 && logTerm > 0 && ownTerm !== logTerm;
  if (commit <= last && !isTermMismatch) return undefined;
  return new StorageFailure(
    isTermMismatch
      ? `this member has lost entries of its log: its entry ${commit} has term ${ownTerm}, but it previously acknowledged that entry with term ${logTerm} to leader ${from.toString(16)}`
      : `this member has lost entries of its log: the log ends at index ${last}, but it previously acknowledged index ${commit} to leader ${from.toString(16)}`,
    "The disk lost writes that it had reported as durable, or the data directory was replaced by an older copy. Remove this member from the cluster, then add a new member with an empty data directory.",
  );
}

/**
 * Returns a copy of a heartbeat in which `logTerm` is the term of the entry at its commit index.
 * Standard Raft leaves that field unset. The follower compares the term with its own log to detect that it
 * has lost an acknowledged entry. Other messages, and heartbeats that commit nothing, are returned unchanged.
 */
export function withCommitTerm(raft: RaftState, message: Message): Message {
  if (message.type !== messageType.heartbeat || message.commit === 0) return message;
  return { ...message, logTerm: raft.log.term(message.commit) ?? 0 };
}

/**
 * Checks that an append's entries have consecutive indexes after the message's `index`, and that their terms
 * never decrease.
 */
function validateEntries({ index, logTerm, term, entries }: Message): string | undefined {
  let lastIndex = index;
  let lastTerm = logTerm;
  for (const entry of entries) {
    if (entry.index !== lastIndex + 1)
      return "the entries in the append message do not have consecutive indexes";
    if (entry.term < lastTerm || entry.term < 1)
      return "an entry in the append message has term 0, or a lower term than the entry before it";
    lastIndex = entry.index;
    lastTerm = entry.term;
  }
  return lastTerm > term || lastIndex > INDEX_MAX
    ? "an entry in the append message has a higher term than the message, or an index above the supported maximum"
    : undefined;
}

function validateSnapshot(raft: RaftState, { snapshot, term }: Message): string | undefined {
  if (snapshot === undefined) return "the snapshot message carries no snapshot";
  const { metadata } = snapshot;
  if (metadata.index < 1 || metadata.term < 1) return "the snapshot's index or term is zero";
  if (metadata.index > INDEX_MAX || metadata.term > term)
    return "the snapshot has a higher term than the message that carries it, or an index above the supported maximum";
  return hasValidMembership(raft, snapshot) ? undefined : "the snapshot's membership is invalid";
}

function hasValidMembership({ settings }: RaftState, { metadata }: Snapshot): boolean {
  try {
    restoreMembership(metadata.confState, metadata.index, settings);
    return metadata.confState.voters.length > 0;
  } catch (error) {
    if (error instanceof AssertionError) return false;
    throw error;
  }
}
