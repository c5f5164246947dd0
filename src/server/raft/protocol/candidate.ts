/**
 * The behaviour of a member that is campaigning for leadership. It counts votes until it wins, loses or hears
 * from a leader.
 */

import { describeRole, hex } from "../describe.ts";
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
  const { logger } = raft;
  const voteResponseType = raft.role === role.preCandidate ? messageType.preVoteResp : messageType.voteResp;
  switch (message.type) {
    case messageType.prop:
      logger.info(() => `${hex(raft.id)} no leader at term ${raft.term}; dropping proposal`);
      return false;
    case messageType.app:
    case messageType.heartbeat:
    case messageType.snap:
      // Another member is already the leader of this term.
      becomeFollower(raft, message.term, message.from);
      handleLeaderMessage(raft, message);
      return true;
    case voteResponseType:
      handleVoteResponse(raft, message);
      return true;
    case messageType.timeoutNow:
      logger.debug(
        () =>
          `${hex(raft.id)} [term ${raft.term} state ${describeRole(raft.role)}] ignored MsgTimeoutNow from ${hex(message.from)}`,
      );
      return true;
    default:
      return true;
  }
}
