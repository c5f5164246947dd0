/**
 * The behaviour of a member that is campaigning for leadership. It counts votes until it wins, loses or hears
 * from a leader.
 */

import type { RaftState } from "../state.ts";
import { type Message, messageType, role } from "../types.ts";
import { handleVoteResponse } from "./election.ts";
import { handleLeaderMessage } from "./follower.ts";
import { becomeFollower } from "./roles.ts";

/**
 * Handles a message in the candidate or pre-candidate role (Raft paper, section 5.2). Returns false if a
 * proposal was dropped.
 */
export function stepCandidate(raft: RaftState, message: Message): boolean {
  const voteResponseType = raft.role === role.preCandidate ? messageType.preVoteResp : messageType.voteResp;
  switch (message.type) {
    case messageType.prop:
      return false;
    case messageType.app:
    case messageType.heartbeat:
    case messageType.snap:
      raft.logger.info("stopped campaigning because this term already has a leader", {
        leader: message.from,
        term: message.term,
      });
      becomeFollower(raft, message.term, message.from);
      handleLeaderMessage(raft, message);
      return true;
    case voteResponseType:
      handleVoteResponse(raft, message);
      return true;
    default:
      return true;
  }
}
