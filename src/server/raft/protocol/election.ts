/**
 * Leader election: starting campaigns, casting votes and counting them (Raft paper, section 5.2). Includes
 * the Pre-Vote phase (Raft dissertation, section 9.6).
 */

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

const campaignLogMessages: Readonly<Record<CampaignKind, string>> = {
  preElection: "no contact with a leader; asking the voters whether this member could win an election",
  election: "starting an election",
  transfer: "starting an election because the leader is handing over to this member",
};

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
  if (raft.role === role.leader) return;
  if (!raft.isPromotable()) {
    logger.warn("cannot start an election because this member may not lead at present", {
      isVoter: raft.tracker.isVoter(raft.id),
      isInstallingSnapshot: log.unstable.snapshot !== undefined,
      isCampaignBlocked: raft.isCampaignBlocked,
    });
    return;
  }
  if (log.hasConfChange(log.applied + 1, log.committed + 1)) {
    logger.warn("cannot start an election until this member has applied a committed membership change", {
      commitIndex: log.committed,
      appliedIndex: log.applied,
    });
    return;
  }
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
  raft.logger.info(campaignLogMessages[kind], { term, lastIndex: index, lastTerm: logTerm });
  for (const id of votersOf(raft.tracker.config)) {
    if (id === raft.id) {
      // The candidate's own vote is sent as a message, so that it counts only once it is durable.
      raft.send({ type: isPreVote ? messageType.preVoteResp : messageType.voteResp, to: id, term });
      continue;
    }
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
  if (!isGranted) {
    const reason = canVote
      ? "the candidate's log is behind this member's"
      : "this member already has a vote or a leader in this term";
    logVoteRejection(raft, message, reason);
    raft.send({ type: responseType, to: from, term: raft.term, reject: true });
    return;
  }
  raft.logger.info("voted for a candidate", { candidate: from, term: message.term, isPreVote });
  // Respond with the request's term. For a pre-vote it is a future term, and the requester would ignore a
  // response with an older term.
  raft.send({ type: responseType, to: from, term: message.term });
  if (isPreVote) return;
  raft.electionElapsed = 0;
  raft.vote = from;
}

/** Logs why a candidate does not get this member's vote or pre-vote. */
export function logVoteRejection(raft: RaftState, request: Message, reason: string): void {
  raft.logger.info("did not vote for a candidate", {
    candidate: request.from,
    reason,
    isPreVote: request.type === messageType.preVote,
    term: raft.term,
    lastIndex: raft.log.lastIndex(),
    lastTerm: raft.log.lastTerm(),
    candidateTerm: request.term,
    candidateLastIndex: request.index,
    candidateLastTerm: request.logTerm,
  });
}

/**
 * Counts a response to this member's vote or pre-vote request, and changes role if the election is decided.
 */
export function handleVoteResponse(raft: RaftState, message: Message): void {
  const { tracker, logger, term } = raft;
  const isPreVote = raft.role === role.preCandidate;
  const isGranted = !message.reject;
  logger.debug("counting a vote", { voter: message.from, isGranted, term, isPreVote });
  tracker.recordVote(message.from, isGranted);
  const { granted, rejected, result } = tracker.tallyVotes();
  if (result === "lost") {
    logger.info("too many voters rejected this member; it continues as a follower", {
      term,
      isPreVote,
      granted,
      rejected,
    });
    // Use this member's term, not the message's. A pre-vote concerns a future term, which the loser must not
    // enter.
    becomeFollower(raft, term, NONE);
  } else if (result === "won") {
    if (isPreVote) {
      campaign(raft, "election");
    } else {
      logger.info("this member won the election and is now the leader", { term });
      becomeLeader(raft);
      broadcastAppend(raft);
    }
  }
}
