/**
 * Handles a snapshot that a follower receives from the leader, and acknowledges it (Raft paper, section 7).
 */

import { restoreMembership } from "../confchange/changer.ts";
import type { RaftState } from "../state.ts";
import { type Message, messageType, type Snapshot } from "../types.ts";
import { switchMembership } from "./reconfiguration.ts";

export function handleSnapshot(raft: RaftState, message: Message): void {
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
  logger.info("replacing the log with the leader's snapshot", { index, term, lastIndex: log.lastIndex() });
  log.restore(snapshot);
  switchMembership(raft, restoreMembership(confState, log.lastIndex(), raft.settings));
  return true;
}
