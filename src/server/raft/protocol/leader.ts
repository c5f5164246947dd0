/**
 * The leader role: processes the followers' responses, advances the commit index (Raft paper, section 5.3)
 * and transfers leadership (Raft dissertation, section 3.10).
 */

import { describeProgress, hex } from "../describe.ts";
import type { RaftState } from "../state.ts";
import { type Progress, progressState } from "../tracker/progress.ts";
import { type Message, messageType, NONE } from "../types.ts";
import { propose } from "./proposals.ts";
import { acknowledgeReads, releasePendingReads, requestRead } from "./reads.ts";
import { broadcastAppend, broadcastHeartbeat, maybeSendAppend, sendAppends } from "./replication.ts";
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
    case messageType.forgetLeader:
      return true;
  }
  const peer = raft.tracker.get(message.from);
  if (peer === undefined) {
    raft.logger.debug(() => `${hex(raft.id)} no progress available for ${hex(message.from)}`);
    return true;
  }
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
      acknowledgeReads(raft, peer.id, message.context);
      return true;
    case messageType.snapStatus:
      handleSnapshotStatus(raft, peer, !message.reject);
      return true;
    case messageType.unreachable:
      // The pipelined appends were probably lost, so go back to probing.
      if (peer.state === progressState.replicate) peer.becomeProbe();
      raft.logger.debug(
        () =>
          `${hex(raft.id)} failed to send message to ${hex(peer.id)} because it is unreachable [${describeProgress(peer)}]`,
      );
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
    raft.logger.warn(() => `${hex(raft.id)} stepped down to follower since quorum is not active`);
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
  logger.debug(
    () =>
      `${hex(raft.id)} received MsgAppResp(rejected, hint: (index ${rejectHint}, term ${logTerm})) from ${hex(peer.id)} for index ${index}`,
  );
  // The hint includes the peer's term at that index. Leader entries with a higher term cannot match, so skip
  // them all.
  const next = logTerm > 0 ? log.findConflictByTerm(rejectHint, logTerm).index : rejectHint;
  if (!peer.maybeDecreaseTo(index, next)) return;
  logger.debug(() => `${hex(raft.id)} decreased progress of ${hex(peer.id)} to [${describeProgress(peer)}]`);
  if (peer.state === progressState.replicate) peer.becomeProbe();
  maybeSendAppend(raft, peer, true);
}

/** Handles a peer's acknowledgement that it has all entries up to `index`. */
function handleAppendAccepted(raft: RaftState, peer: Progress, index: number): void {
  const { log, logger } = raft;
  const hasAdvanced = peer.maybeUpdate(index);
  if (!hasAdvanced && !(peer.match === index && peer.state === progressState.probe)) return;
  if (peer.state === progressState.probe) {
    peer.becomeReplicate();
  } else if (peer.state === progressState.replicate) {
    peer.inflights.freeThrough(index);
  } else if (peer.match + 1 >= log.firstIndex()) {
    // The peer can now catch up from the log, regardless of which snapshot it installed.
    logger.debug(
      () =>
        `${hex(raft.id)} recovered from needing snapshot, resumed sending replication messages to ${hex(peer.id)} [${describeProgress(peer)}]`,
    );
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
    logger.info(() => `${hex(raft.id)} sent MsgTimeoutNow to ${hex(peer.id)} after received MsgAppResp`);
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
  raft.logger.debug(
    () =>
      `${hex(raft.id)} snapshot ${succeeded ? "succeeded" : "failed"}, resumed sending replication messages to ${hex(peer.id)} [${describeProgress(peer)}]`,
  );
  peer.isFlowPaused = true;
}

/**
 * Starts a leadership transfer, unless the peer is a learner or the leader itself. The peer is sent
 * MsgTimeoutNow as soon as its log has caught up.
 */
function transferLeader(raft: RaftState, peer: Progress): void {
  const { id, logger, term } = raft;
  if (peer.isLearner) {
    logger.debug(() => `${hex(id)} is learner. Ignored transferring leadership`);
    return;
  }
  const previousTransferee = raft.leadTransferee;
  if (previousTransferee !== NONE) {
    if (previousTransferee === peer.id) {
      logger.info(
        () =>
          `${hex(id)} [term ${term}] transfer leadership to ${hex(peer.id)} is in progress, ignores request to same node ${hex(peer.id)}`,
      );
      return;
    }
    raft.leadTransferee = NONE;
    logger.info(
      () => `${hex(id)} [term ${term}] abort previous transferring leadership to ${hex(previousTransferee)}`,
    );
  }
  if (peer.id === id) {
    logger.debug(() => `${hex(id)} is already leader. Ignored transferring leadership to self`);
    return;
  }
  logger.info(() => `${hex(id)} [term ${term}] starts to transfer leadership to ${hex(peer.id)}`);
  // Restart the timer, because the transfer is aborted if it does not finish within one election timeout.
  raft.electionElapsed = 0;
  raft.leadTransferee = peer.id;
  if (peer.match === raft.log.lastIndex()) {
    raft.send({ type: messageType.timeoutNow, to: peer.id });
    logger.info(
      () =>
        `${hex(id)} sends MsgTimeoutNow to ${hex(peer.id)} immediately as ${hex(peer.id)} already has up-to-date log`,
    );
  } else {
    maybeSendAppend(raft, peer, true);
  }
}
