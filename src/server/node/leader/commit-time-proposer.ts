/**
 * Writes the leader's wall-clock time to the Raft log, so that all members agree on when each revision was committed.
 * See "Commit times" in state/DESIGN.md.
 */

import { commitTimeId, encodeCommand } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/** Interval between two readings of a peer's clock. */
const POLL_INTERVAL_MS = 10_000;
/** Timeout of a reading of a peer's clock, and the interval between attempts after a failure. */
const POLL_TIMEOUT_MS = 1_000;
/**
 * Maximum tolerated skew of the leader's clock from the median of the voters' clocks, in milliseconds. Beyond this,
 * the leader timestamps writes with the median instead of its own time.
 */
const SKEW_MS_MAX = 2_000;

interface PeerClock {
  /**
   * The offset to add to this member's monotonic clock to estimate the peer's wall-clock time, in milliseconds.
   * Undefined until the peer has reported its time.
   */
  offsetMs: number | undefined;
  /** The monotonic time at which this member next asks the peer for its wall-clock time. */
  dueMs: number;
}

/**
 * Records wall-clock times in the Raft log, so that all members agree on when each revision was written. The leader
 * appends the current time before the first write of each second.
 *
 * With three or more voters, each member also polls the voters' clocks, so that a leader can correct for a skew of
 * its own clock as soon as it is elected.
 */
export class CommitTimeProposer {
  readonly #node: MemberNode;
  readonly #peers = new Map<bigint, PeerClock>();
  /**
   * The difference between this member's wall clock and its monotonic clock when last checked, in milliseconds. A
   * sudden change shows that the wall clock was set or the host was suspended.
   */
  #ownOffsetMs = 0;
  /**
   * Milliseconds that the leader last added to its own wall-clock time when it wrote a timestamp to the Raft log. The
   * correction compensates for a clock that is far from those of the other voters.
   */
  #correctionMs = 0;
  /** The Raft term in which this member, as leader, last appended the current time to the Raft log. */
  #term = 0;
  #second = 0;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * On the leader, appends the current time to the Raft log, unless it has already done so in this second. Call this
   * before passing a write to Raft, so that the write gets a timestamp.
   */
  beforeWrite(): void {
    const { raft, clock, state, raftLoop } = this.#node;
    if (!raft.isLeader) return;
    const wallMs = clock.wallMs();
    if (this.#isRecorded(wallMs + this.#correctionMs)) return;
    if (state.timelines.isPending) return;
    const timeMs = Math.max(1, Math.floor(this.#agreedTimeMs(wallMs)));
    this.#correctionMs = timeMs - wallMs;
    if (
      this.#isRecorded(timeMs) ||
      !raft.propose(encodeCommand(commitTimeId, { kind: "commitTime", timeMs }))
    )
      return;
    this.#term = raft.term;
    this.#second = Math.floor(timeMs / 1_000);
    raftLoop.wake();
  }

  /** Returns the time that this member would record as the leader, in whole milliseconds since the Unix epoch. */
  clusterTimeMs(): number {
    return Math.floor(this.#agreedTimeMs(this.#node.clock.wallMs()));
  }

  /**
   * On the leader, appends the current time to the Raft log if the cluster has not recorded any time yet. Clients can
   * then read keys as of a point in time without waiting for the next write.
   */
  afterApply(): void {
    if (this.#node.state.commitTimes.size === 0) this.beforeWrite();
  }

  /**
   * Asks the other voters for their wall-clock times when that is due, so that this member can detect a skew
   * of its own clock. Does not ask if there are fewer than three voters.
   */
  tick(): void {
    const { memberId, clock, raft } = this.#node;
    const { voters } = raft.confState;
    for (const id of this.#peers.keys()) if (!voters.includes(id)) this.#peers.delete(id);
    if (voters.length < 3) return;
    const nowMs = clock.nowMs();
    const ownOffsetMs = clock.wallMs() - nowMs;
    // The monotonic clock stands still while the host is suspended, which invalidates all readings.
    const hasJumped = Math.abs(ownOffsetMs - this.#ownOffsetMs) > SKEW_MS_MAX;
    this.#ownOffsetMs = ownOffsetMs;
    for (const id of voters) {
      if (id === memberId) continue;
      const peer = this.#peers.get(id) ?? { offsetMs: undefined, dueMs: nowMs };
      this.#peers.set(id, peer);
      if (hasJumped || nowMs >= peer.dueMs) this.#poll(id, peer, nowMs);
    }
  }

  #poll(id: bigint, peer: PeerClock, startMs: number): void {
    const { clock, peerRpc } = this.#node;
    peer.dueMs = startMs + POLL_TIMEOUT_MS;
    peerRpc.wallMsOf(id, POLL_TIMEOUT_MS).then(
      (wallMs) => {
        const endMs = clock.nowMs();
        // A response that was delayed, for example by a pause of this process, does not give the peer's time.
        if (endMs - startMs > POLL_TIMEOUT_MS) return;
        peer.offsetMs = wallMs - endMs;
        peer.dueMs = endMs + POLL_INTERVAL_MS;
      },
      // The previous reading stays in use, and a later tick tries again.
      () => {},
    );
  }

  #isRecorded(timeMs: number): boolean {
    return Math.floor(timeMs / 1_000) === this.#second && this.#node.raft.term === this.#term;
  }

  /**
   * Returns the wall-clock time that the leader writes to the Raft log as the timestamp of new writes. This is its
   * own time `wallMs`, unless that is more than two seconds from the median of the voters' known clocks. The median
   * is then used instead.
   */
  #agreedTimeMs(wallMs: number): number {
    const nowMs = this.#node.clock.nowMs();
    const timesMs = [wallMs];
    for (const { offsetMs } of this.#peers.values())
      if (offsetMs !== undefined) timesMs.push(nowMs + offsetMs);
    timesMs.sort((left, right) => left - right);
    const lowerMedianMs = timesMs[(timesMs.length - 1) >> 1]!;
    const upperMedianMs = timesMs[timesMs.length >> 1]!;
    if (wallMs < lowerMedianMs - SKEW_MS_MAX) return lowerMedianMs;
    return wallMs > upperMedianMs + SKEW_MS_MAX ? upperMedianMs : wallMs;
  }
}
