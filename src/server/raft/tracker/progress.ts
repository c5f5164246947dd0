/** The leader's replication state for each member. Corresponds to `tracker.Progress` in etcd-io/raft. */

import { assert } from "../../../lib/assert.ts";
import type { Inflights } from "./inflights.ts";

/**
 * How the leader replicates to a peer.
 *
 * - `probe`: the leader does not know where the peer's log matches, and sends one append at a time.
 * - `replicate`: the leader pipelines appends without waiting for responses.
 * - `snapshot`: the leader is sending the peer a snapshot, and sends no appends.
 */
export const progressState = { probe: "probe", replicate: "replicate", snapshot: "snapshot" } as const;
export type ProgressState = (typeof progressState)[keyof typeof progressState];

/** The leader's record of how far a peer has replicated the log, in read-only form. */
export interface ProgressView {
  readonly id: bigint;
  /** Index of the last entry the peer is known to have. */
  readonly match: number;
  /** Index at which the next append to the peer starts. */
  readonly next: number;
  readonly state: ProgressState;
  readonly isLearner: boolean;
  /**
   * True if the leader is holding back appends to the peer, because it is waiting for a response or sending a
   * snapshot.
   */
  readonly isPaused: boolean;
  /**
   * True if the peer has responded or was added since the last quorum check. Always true for the leader
   * itself.
   */
  readonly isRecentlyActive: boolean;
  /** Index of the snapshot being sent to the peer, or 0 if there is none. */
  readonly pendingSnapshot: number;
  readonly inflightCount: number;
  readonly isInflightFull: boolean;
}

/**
 * The leader's view of one member's log. The leader also keeps a Progress for itself.
 *
 * Invariant: match < next.
 */
export class Progress implements ProgressView {
  readonly id: bigint;
  match = 0;
  next: number;
  /**
   * The commit index that the leader last sent to this peer. It can decrease, because a heartbeat never
   * carries a commit index beyond the entries that the peer is known to have.
   */
  sentCommit = 0;
  state: ProgressState = progressState.probe;
  /** Index of the snapshot being sent to the peer, or 0 if there is none. */
  pendingSnapshot = 0;
  /** True if the peer has responded or was added since the last quorum check. */
  isRecentlyActive = false;
  /** True if appends are paused until the peer responds to an append or a heartbeat. */
  isFlowPaused = false;
  isLearner = false;
  readonly inflights: Inflights;

  constructor(id: bigint, next: number, inflights: Inflights) {
    this.id = id;
    this.next = next;
    this.inflights = inflights;
  }

  /**
   * Returns a shallow copy of this peer's replication progress. The list of in-flight appends is shared with
   * the original.
   */
  clone(): Progress {
    const copy = new Progress(this.id, this.next, this.inflights);
    copy.match = this.match;
    copy.sentCommit = this.sentCommit;
    copy.state = this.state;
    copy.pendingSnapshot = this.pendingSnapshot;
    copy.isRecentlyActive = this.isRecentlyActive;
    copy.isFlowPaused = this.isFlowPaused;
    copy.isLearner = this.isLearner;
    return copy;
  }

  /**
   * Resets the Raft replication progress of a peer to the probe state, with the given match and next indexes.
   * Called when this member becomes a follower, a candidate or the leader.
   */
  reset(match: number, next: number): void {
    this.#enter(progressState.probe);
    this.match = match;
    this.next = next;
    this.sentCommit = 0;
    this.isRecentlyActive = false;
  }

  #enter(state: ProgressState): void {
    this.isFlowPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.inflights.clear();
  }

  becomeProbe(): void {
    const { pendingSnapshot } = this;
    const afterSnapshot = this.state === progressState.snapshot ? pendingSnapshot + 1 : 0;
    this.#enter(progressState.probe);
    this.next = Math.max(this.match + 1, afterSnapshot);
    this.#clampSentCommit();
  }

  becomeReplicate(): void {
    this.#enter(progressState.replicate);
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter(progressState.snapshot);
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /**
   * Records that the leader sent the peer an append message with `count` entries, and pauses further appends
   * if flow control requires it. In the probe state, any message with entries causes a pause.
   */
  sentEntries(count: number, bytes: number): void {
    assert(
      this.state !== progressState.snapshot,
      "cannot send entries to a peer while a snapshot is being sent to it",
    );
    if (this.state === progressState.replicate) {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      this.isFlowPaused = this.inflights.isFull;
    } else if (count > 0) {
      this.isFlowPaused = true;
    }
  }

  /**
   * Returns true if the peer could advance its commit index on receiving the leader's commit index
   * (`committed`) in an append without entries.
   */
  canBumpCommit(committed: number): boolean {
    return committed > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records that the peer has all entries up to `index`. Returns false if this was already known. */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.isFlowPaused = false;
    return true;
  }

  /**
   * Moves back the next index to send after the peer has rejected an append. Returns false if the rejection
   * is outdated.
   *
   * @param rejected - Index of the entry that preceded the rejected entries.
   * @param hint - Highest index at which the peer's log may still match the leader's.
   */
  maybeDecreaseTo(rejected: number, hint: number): boolean {
    if (this.state === progressState.replicate) {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
      this.#clampSentCommit();
      return true;
    }
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.#clampSentCommit();
    this.isFlowPaused = false;
    return true;
  }

  #clampSentCommit(): void {
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  get inflightCount(): number {
    return this.inflights.count;
  }

  get isInflightFull(): boolean {
    return this.inflights.isFull;
  }

  get isPaused(): boolean {
    return this.state === progressState.snapshot || this.isFlowPaused;
  }
}
