import { AssertionError } from "../../lib/assert.ts";
import { StorageFailure } from "../../lib/errors.ts";
import { restoreMembership } from "./confchange/changer.ts";
import { hex } from "./describe.ts";
import type { RaftState } from "./state.ts";
import { LOCAL_APPEND, LOCAL_APPLY, type Message, messageType, NONE, role, type Snapshot } from "./types.ts";

/**
 * How far ahead the term of another member may be: more elections than a century has seconds. One message that names a
 * term near the end of the numbers would otherwise leave none for the elections after it.
 */
const TERMS_AHEAD_MAX = 2 ** 32;
/** No term beyond is entered because of a message, however many have come: they are exact below 2^53. */
const TERM_MAX = Number.MAX_SAFE_INTEGER - TERMS_AHEAD_MAX;
const INDEX_MAX = Number.MAX_SAFE_INTEGER - 2 ** 32;

/** What a member hands on for another, whose name it keeps. */
function isHandedOn({ type }: Message): boolean {
  return type === messageType.prop || type === messageType.readIndex || type === messageType.transferLeader;
}

/**
 * Why a message of another member must not be stepped: no sound member would send it, and a rule of this folder would
 * end this one over it. Undefined for all others, also for those that the rules pass over.
 */
export function objectionTo(raft: RaftState, message: Message): string | undefined {
  const { type, from, term } = message;
  if (from === NONE || from === LOCAL_APPEND || from === LOCAL_APPLY) return "it comes from no member";
  if (from === raft.id && !isHandedOn(message)) return "it says that it comes from this member";
  if (type === messageType.prop || type === messageType.readIndex) {
    if (term !== 0) return "a request that is handed on has no term";
  } else if (term < 1) return "it has no term";
  else if (term > TERM_MAX || term > raft.term + TERMS_AHEAD_MAX) return "its term is out of reach";
  switch (type) {
    case messageType.prop:
      return message.entries.length === 0 ? "it proposes nothing" : undefined;
    case messageType.readIndex:
    case messageType.readIndexResp:
      return message.entries.length === 1 ? undefined : "it speaks of no read, or of several";
    case messageType.app:
      return objectionToEntries(message);
    case messageType.heartbeat:
      if (term < raft.term || message.commit <= raft.log.lastIndex()) return undefined;
      return lossShownBy(raft, message) === undefined ? "it commits entries that nobody has sent" : undefined;
    case messageType.appResp:
      if (raft.role !== role.leader || term !== raft.term || message.reject) return undefined;
      return message.index <= raft.log.lastIndex()
        ? undefined
        : "it acknowledges entries that nobody has sent";
    case messageType.snap:
      return objectionToSnapshot(raft, message);
    case messageType.vote:
    case messageType.voteResp:
    case messageType.preVote:
    case messageType.preVoteResp:
    case messageType.heartbeatResp:
    case messageType.transferLeader:
    case messageType.timeoutNow:
      return undefined;
    default:
      return "messages of its type stay within a member";
  }
}

/**
 * A leader tells a member to commit what the member has acknowledged, and no more. If that is not there, the log has lost its
 * end. With its vote, candidates could win that lack what is committed: such a member must not go on. The leader may be one
 * that this log does not know yet, or only as a learner: it has lost that too. Undefined: nothing is lost.
 */
export function lossShownBy(raft: RaftState, message: Message): StorageFailure | undefined {
  const { type, from, term, commit, logTerm } = message;
  if (type !== messageType.heartbeat || term < raft.term) return undefined;
  if (commit > INDEX_MAX || from === raft.id) return undefined;
  const last = raft.log.lastIndex();
  const ownTerm = raft.log.term(commit) ?? 0;
  // A term that is not told, or not known any more, shows nothing.
  const isOther = ownTerm > 0 && logTerm > 0 && ownTerm !== logTerm;
  if (commit <= last && !isOther) return undefined;
  const end = isOther ? `its entry ${commit} is of term ${ownTerm}` : `it ends at ${last}`;
  const acknowledged = isOther ? `that of term ${logTerm}` : `${commit}`;
  return new StorageFailure(
    `this member has lost entries of its log: ${end}, and the leader ${hex(from)} has had an acknowledgement of ${acknowledged}`,
    "The disk has forgotten what it had confirmed, or the data directory is an older copy. Remove this member from the " +
      "cluster, and add a new one with an empty data directory.",
  );
}

/**
 * A leader's heartbeat says of which term the entry is that it commits: a member that has another one there has lost what it had
 * acknowledged, though its log may be longer. The rules of raft leave that field empty.
 */
export function withCommitTerm(raft: RaftState, message: Message): Message {
  if (message.type !== messageType.heartbeat || message.commit === 0) return message;
  return { ...message, logTerm: raft.log.term(message.commit) ?? 0 };
}

/** Entries follow each other and the place that they are for, and terms never fall. */
function objectionToEntries({ index, logTerm, term, entries }: Message): string | undefined {
  let lastIndex = index;
  let lastTerm = logTerm;
  for (const entry of entries) {
    if (entry.index !== lastIndex + 1) return "its entries do not follow each other";
    if (entry.term < lastTerm || entry.term < 1) return "the terms of its entries fall";
    lastIndex = entry.index;
    lastTerm = entry.term;
  }
  return lastTerm > term || lastIndex > INDEX_MAX ? "its entries are of the future" : undefined;
}

function objectionToSnapshot(raft: RaftState, { snapshot, term }: Message): string | undefined {
  if (snapshot === undefined) return "it is a snapshot without one";
  const { metadata } = snapshot;
  if (metadata.index < 1 || metadata.term < 1) return "its snapshot is of nothing";
  if (metadata.index > INDEX_MAX || metadata.term > term) return "its snapshot is of the future";
  return describesMembership(raft, snapshot) ? undefined : "its snapshot has members that cannot be";
}

function describesMembership({ settings }: RaftState, { metadata }: Snapshot): boolean {
  try {
    restoreMembership(metadata.confState, metadata.index, settings);
    return metadata.confState.voters.length > 0;
  } catch (error) {
    if (error instanceof AssertionError) return false;
    throw error;
  }
}
