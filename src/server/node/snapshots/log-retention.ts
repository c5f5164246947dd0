/**
 * Delays the truncation of the in-memory Raft log while a follower is catching up from a snapshot, or while an archive
 * has not received the entries.
 */

import type { MemberNode } from "../node.ts";

/** Maximum time for which the leader retains log entries for a follower that catches up from a snapshot. */
export const LOG_RETENTION_MS_MAX = 600_000;
/** Estimated memory that a log entry takes in addition to its data, in bytes. */
const ENTRY_OVERHEAD_BYTES = 256;

interface RetainedSnapshot {
  /** Index of the snapshot that was sent to the follower. The log entries after it are retained. */
  readonly index: number;
  readonly beganMs: number;
}

/**
 * Keeps the log entries that follow a snapshot sent to a follower, until that follower has caught up or a
 * time or memory limit is reached. Otherwise the leader could drop them during a slow transfer, and the
 * follower would need one snapshot after another.
 */
export class LogRetention {
  readonly #node: MemberNode;
  /**
   * Maps the id of each follower that is catching up from a snapshot to that snapshot's index and the time
   * when its transfer began. The oldest transfer comes first.
   */
  readonly #retained = new Map<bigint, RetainedSnapshot>();

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Starts to retain the log entries after `index` for `peer`, which is being sent a snapshot at that index.
   */
  begin(peer: bigint, index: number): void {
    this.#retained.delete(peer);
    this.#retained.set(peer, { index, beganMs: this.#node.clock.nowMs() });
  }

  /**
   * Returns the index up to which the leader may discard old log entries. The result is `index`, or lower if
   * a follower that is catching up from a snapshot still needs the entries. Entries are retained for each
   * follower for a limited time. If the log exceeds its memory limit, each call also stops retaining entries
   * for the follower whose transfer began first, and retains none for archives, which then read the WAL.
   */
  droppable(index: number): number {
    const { clock, stableLog, raft, settings } = this.#node;
    const entries = stableLog.lastIndex() - stableLog.firstIndex() + 1;
    let isTooLarge = stableLog.sizeBytes + entries * ENTRY_OVERHEAD_BYTES > settings.memory.catchUpLogBytes;
    let droppable = isTooLarge ? index : this.#node.archiveFeed.droppable(index);
    for (const [peer, retained] of this.#retained) {
      const matchIndex = raft.matchIndexOf(peer);
      const isNeeded = matchIndex !== undefined && matchIndex < Math.max(index, retained.index);
      if (isNeeded && !isTooLarge && clock.nowMs() - retained.beganMs <= LOG_RETENTION_MS_MAX) {
        droppable = Math.min(droppable, Math.max(retained.index, matchIndex));
        continue;
      }
      this.#retained.delete(peer);
      // Releasing the entries of the oldest snapshot may free enough memory for the others.
      isTooLarge = false;
    }
    return droppable;
  }
}
