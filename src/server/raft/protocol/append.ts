/** Appends entries to the leader's own log and enforces the limit on uncommitted bytes. */

import type { RaftState } from "../state.ts";
import { type Entry, messageType } from "../types.ts";

/**
 * Adds a proposal's size to the leader's total of uncommitted bytes. Returns false instead if the proposal
 * must be dropped because of the limit on that total.
 */
export function increaseUncommittedSize(raft: RaftState, bytes: number): boolean {
  const { uncommittedBytes, settings } = raft;
  // A proposal of any size is accepted if nothing is outstanding. Empty entries are always accepted, because
  // a new leader must append one.
  if (bytes > 0 && uncommittedBytes > 0 && uncommittedBytes + bytes > settings.uncommittedBytesMax) {
    raft.logger.warn("dropped a proposal because writes arrive faster than the cluster commits them", {
      proposalBytes: bytes,
      uncommittedBytes,
      uncommittedBytesMax: settings.uncommittedBytesMax,
    });
    return false;
  }
  raft.uncommittedBytes += bytes;
  return true;
}

/** Appends one entry to the end of the leader's log. The caller must call `acknowledgeSelf` afterwards. */
export function pushEntry(raft: RaftState, type: Entry["type"], data: Uint8Array): void {
  raft.log.push({ term: raft.term, index: raft.log.lastIndex() + 1, type, data });
}

/**
 * Queues the leader's acknowledgement of its own entries. Like a follower's acknowledgement, it counts only
 * once the write is durable.
 */
export function acknowledgeSelf(raft: RaftState): void {
  if (raft.settings.coalesceAppends) raft.isSelfAckDue = true;
  else raft.send({ type: messageType.appResp, to: raft.id, index: raft.log.lastIndex() });
}
