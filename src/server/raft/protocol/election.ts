/**
 * Leader election: starting campaigns, casting votes and counting them (Raft paper, section 5.2). Includes
 * the Pre-Vote phase (Raft dissertation, section 9.6).
 */

import { describeMessageType, hex } from "../describe.ts";
import type { RaftState } from "../state.ts";
import { votersOf } from "../tracker/tracker.ts";
import { type Message, messageType, NONE, role } from "../types.ts";
import { broadcastAppend } from "./replication.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./roles.ts";

/**
 * The kind of Raft election campaign. A `transfer` campaign is requested by the current leader, so members
 * may vote in it even if they have recently heard from that leader.
 */
export type CampaignKind = "preElection" | "election" | "transfer";

/** The value of a vote request's `context` field if the election is part of a leadership transfer. */
const TRANSFER_CONTEXT = new TextEncoder().encode("CampaignTransfer");

export function isTransferVote(message: Message): boolean {
  const { context } = message;
  return (
    context.length === TRANSFER_CONTEXT.length && context.every((byte, i) => byte === TRANSFER_CONTEXT[i])
  );
}

/**
 * Starts an election, unless this member is already the leader, is not eligible, or has an unapplied
 * configuration change.
 */
export function hup(raft: RaftState, kind: CampaignKind): void {
  const { log, logger } = raft;
  if (raft.role === role.leader) {
    logger.debug(() => `${hex(raft.id)} ignoring MsgHup because already leader`);
    return;
  }
  if (!raft.isPromotable()) {
    logger.warn(() => `${hex(raft.id)} is unpromotable and can not campaign`);
    return;
  }
  if (log.hasConfChange(log.applied + 1, log.committed + 1)) {
    logger.warn(
      () =>
        `${hex(raft.id)} cannot campaign at term ${raft.term} since there are still pending configuration changes to apply`,
    );
    return;
  }
  logger.info(() => `${hex(raft.id)} is starting a new election at term ${raft.term}`);
  campaign(raft, kind);
}

function campaign(raft: RaftState, kind: CampaignKind): void {
  const isPreVote = kind === "preElection";
  if (isPreVote) becomePreCandidate(raft);
  else becomeCandidate(raft);
  // A pre-candidate requests votes for the next term without incrementing its own term.
  const term = isPreVote ? raft.term + 1 : raft.term;
  const type = isPreVote ? messageType.preVote : messageType.vote;
  const index = raft.log.lastIndex();
  const logTerm = raft.log.lastTerm();
  for (const id of votersOf(raft.tracker.config)) {
    if (id === raft.id) {
      // The candidate's own vote is sent as a message, so that it counts only once it is durable.
      raft.send({ type: isPreVote ? messageType.preVoteResp : messageType.voteResp, to: id, term });
      continue;
    }
    raft.logger.info(
      () =>
        `${hex(raft.id)} [logterm: ${logTerm}, index: ${index}] sent ${describeMessageType(type)} request to ${hex(id)} at term ${raft.term}`,
    );
    const context = kind === "transfer" ? { context: TRANSFER_CONTEXT } : {};
    raft.send({ type, to: id, term, index, logTerm, ...context });
  }
}

/** Grants or rejects a vote or pre-vote request. Members handle these requests the same way in every role. */
export function handleVoteRequest(raft: RaftState, message: Message): void {
  const { log, vote } = raft;
  const { from, type } = message;
  const isPreVote = type === messageType.preVote;
  const responseType = isPreVote ? messageType.preVoteResp : messageType.voteResp;
  const canVote =
    vote === from || (vote === NONE && raft.leader === NONE) || (isPreVote && message.term > raft.term);
  const isGranted = canVote && log.isUpToDate(message.index, message.logTerm);
  raft.logger.info(
    () =>
      `${hex(raft.id)} [logterm: ${log.lastTerm()}, index: ${log.lastIndex()}, vote: ${hex(vote)}] ${isGranted ? "cast" : "rejected"} ${describeMessageType(type)} ${isGranted ? "for" : "from"} ${hex(from)} [logterm: ${message.logTerm}, index: ${message.index}] at term ${raft.term}`,
  );
  if (!isGranted) {
    raft.send({ type: responseType, to: from, term: raft.term, reject: true });
    return;
  }
  // Respond with the request's term. For a pre-vote it is a future term, and the requester would ignore a
  // response with an older term.
  raft.send({ type: responseType, to: from, term: message.term });
  if (isPreVote) return;
  raft.electionElapsed = 0;
  raft.vote = from;
}

/**
 * Counts a response to this member's vote or pre-vote request, and changes role if the election is decided.
 */
export function handleVoteResponse(raft: RaftState, message: Message): void {
  const { tracker, logger } = raft;
  const name = describeMessageType(message.type);
  logger.info(
    () =>
      `${hex(raft.id)} received ${name}${message.reject ? " rejection" : ""} from ${hex(message.from)} at term ${raft.term}`,
  );
  tracker.recordVote(message.from, !message.reject);
  const { granted, rejected, result } = tracker.tallyVotes();
  logger.info(() => `${hex(raft.id)} has received ${granted} ${name} votes and ${rejected} vote rejections`);
  if (result === "lost") {
    // Use this member's term, not the message's. A pre-vote concerns a future term, which the loser must not
    // enter.
    becomeFollower(raft, raft.term, NONE);
  } else if (result === "won") {
    if (raft.role === role.preCandidate) {
      campaign(raft, "election");
    } else {
      becomeLeader(raft);
      broadcastAppend(raft);
    }
  }
}
