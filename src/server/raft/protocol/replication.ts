/**
 * The sending side of log replication: the appends, snapshots and heartbeats that a leader sends to its peers
 * (Raft paper, sections 5.3 and 7).
 */

import { assert } from "../../../lib/assert.ts";
import { payloadBytes } from "../log/entry-buffer.ts";
import type { RaftState } from "../state.ts";
import { type Progress, progressState } from "../tracker/progress.ts";
import { type Entry, messageType } from "../types.ts";

/**
 * Sends the peer one append, or a snapshot if the entries it needs are compacted. Returns false if nothing
 * was sent.
 */
export function maybeSendAppend(raft: RaftState, peer: Progress, sendIfEmpty: boolean): boolean {
  if (peer.isPaused) return false;
  const { log, settings } = raft;
  const prevIndex = peer.next - 1;
  const prevTerm = log.term(prevIndex);
  if (prevTerm === undefined) return maybeSendSnapshot(raft, peer);
  let entries: readonly Entry[] = [];
  // If the in-flight window is full, only an empty append may be sent. Its response lets replication recover
  // if all in-flight appends were lost.
  if (peer.state !== progressState.replicate || !peer.inflights.isFull) {
    entries = log.entriesFrom(peer.next, settings.maxSizePerMessage);
  }
  if (entries.length === 0 && !sendIfEmpty) return false;
  raft.send({
    type: messageType.app,
    to: peer.id,
    index: prevIndex,
    logTerm: prevTerm,
    entries,
    commit: log.committed,
  });
  peer.sentEntries(entries.length, payloadBytes(entries));
  peer.sentCommit = log.committed;
  return true;
}

function maybeSendSnapshot(raft: RaftState, peer: Progress): boolean {
  const { log, logger } = raft;
  if (!peer.isRecentlyActive) return false;
  const snapshot = log.snapshot();
  if (snapshot === undefined) return false;
  const { index } = snapshot.metadata;
  assert(index > 0, "cannot send an empty snapshot (index 0) to a peer");
  logger.info("a follower needs a snapshot because the entries that it lacks were compacted", {
    peer: peer.id,
    nextIndex: peer.next,
    firstIndex: log.firstIndex(),
    snapshotIndex: index,
  });
  peer.becomeSnapshot(index);
  raft.send({ type: messageType.snap, to: peer.id, snapshot });
  return true;
}

/**
 * Sends new entries and the commit index to the peers, as far as flow control allows. With the
 * `coalesceAppends` option, sending is deferred to the next Ready.
 */
export function broadcastAppend(raft: RaftState): void {
  if (raft.settings.coalesceAppends) {
    raft.isBroadcastDue = true;
    return;
  }
  for (const peer of raft.tracker.peers) {
    if (peer.id !== raft.id) maybeSendAppend(raft, peer, true);
  }
}

/**
 * Sends the append messages that the leader has held back for batching, and acknowledges the leader's own new
 * entries. Called just before a Ready is assembled.
 */
export function flushAppends(raft: RaftState): void {
  if (raft.isSelfAckDue) {
    raft.isSelfAckDue = false;
    raft.send({ type: messageType.appResp, to: raft.id, index: raft.log.lastIndex() });
  }
  if (!raft.isBroadcastDue) return;
  raft.isBroadcastDue = false;
  for (const peer of raft.tracker.peers) {
    if (peer.id === raft.id) continue;
    sendAppends(raft, peer);
    if (peer.canBumpCommit(raft.log.committed)) maybeSendAppend(raft, peer, true);
  }
}

/** Sends the peer as many of its missing entries as flow control allows. */
export function sendAppends(raft: RaftState, peer: Progress): void {
  while (maybeSendAppend(raft, peer, false)) {}
}

/**
 * Sends every peer a heartbeat, whose response also confirms the pending read index requests. Flow control
 * never pauses heartbeats.
 */
export function broadcastHeartbeat(raft: RaftState): void {
  raft.reads.responders.clear();
  sendHeartbeats(raft);
}

/** Sends a heartbeat to the peers in `ids`, or to all. */
export function sendHeartbeats(raft: RaftState, ids?: readonly bigint[]): void {
  const context = raft.reads.heartbeatContext();
  for (const peer of raft.tracker.peers) {
    if (peer.id === raft.id || ids?.includes(peer.id) === false) continue;
    // Cap the commit index at the peer's match index, because the peer must not commit entries that it may
    // not have.
    const commit = Math.min(peer.match, raft.log.committed);
    raft.send({ type: messageType.heartbeat, to: peer.id, commit, context });
    peer.sentCommit = commit;
  }
}
