/**
 * Puts the wall-clock time into the log, so that every member records the same commit times
 * (`state/commit-times.ts`). See `docs/internals/adr/0012-commit-times.md`.
 */

import type { Clock } from "../../../lib/clock.ts";
import type { RawNode } from "../../raft/index.ts";
import { clusterVersionCommitTimes, encodeCommand, type StateMachine } from "../../state/index.ts";

/** Interval between two readings of a peer's clock. */
const POLL_INTERVAL_MS = 10_000;
/** Timeout of a reading of a peer's clock, and the interval between attempts after a failure. */
const POLL_TIMEOUT_MS = 1_000;
/** The leader uses the median of the voters' clocks if its own clock differs from it by more than this. */
const SKEW_MS_MAX = 2_000;

/**
 * The id of every `commitTime` command. No caller waits for the command and it is never proposed again, so it
 * needs no id of its own.
 */
const noId = { proposer: 0n, incarnationId: 0, sequence: 0 };

export interface CommitTimeProposerOptions {
  readonly memberId: bigint;
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly raw: Pick<RawNode, "isLeader" | "term" | "propose" | "confState">;
  readonly state: Pick<StateMachine, "clusterVersion" | "isBeforeFirstCommand" | "commitTimes">;
  /** Fetches a peer's wall-clock time, in milliseconds since the Unix epoch. */
  readonly wallClockOf: (peer: bigint, timeoutMs: number) => Promise<number>;
  /** Wakes the Raft loop, so that it persists and sends a new entry. */
  readonly wake: () => void;
}

interface PeerClock {
  /** The peer's wall-clock time minus this member's monotonic time, or undefined before the first reading. */
  offsetMs: number | undefined;
  /** The monotonic time at which this member next asks the peer for its wall-clock time. */
  dueMs: number;
}

/**
 * On the leader, appends a `commitTime` command before the first write of each second. The command shares that
 * write's WAL write and messages, and an idle cluster appends none once it has recorded its first time.
 *
 * With three or more voters, followers also read the voters' clocks, so that a new leader can correct for a skew of
 * its own clock as soon as it is elected.
 */
export class CommitTimeProposer {
  readonly #options: CommitTimeProposerOptions;
  readonly #peers = new Map<bigint, PeerClock>();
  /** This member's wall-clock time minus its monotonic time, as of the last tick. */
  #ownOffsetMs = 0;
  /**
   * The correction that this member added to its own wall-clock time when it last chose a commit time, in
   * milliseconds. It compensates for a clock that is far from those of the other voters.
   */
  #correctionMs = 0;
  /** The Raft term and the wall-clock second in which this member last appended a commit time to the log. */
  #term = 0;
  #second = 0;

  constructor(options: CommitTimeProposerOptions) {
    this.#options = options;
  }

  /** Call this before passing a write to Raft. Does nothing on a follower. */
  beforeWrite(): void {
    const { raw, clock, state, wake } = this.#options;
    if (!raw.isLeader) return;
    const wallMs = clock.wallMs();
    if (this.#isRecorded(wallMs + this.#correctionMs)) return;
    // The cluster fingerprint is derived from the id of the first command, and a `commitTime` command has none.
    if (state.clusterVersion < clusterVersionCommitTimes || state.isBeforeFirstCommand) return;
    const timeMs = Math.max(1, Math.floor(this.#agreedTimeMs(wallMs)));
    this.#correctionMs = timeMs - wallMs;
    if (this.#isRecorded(timeMs) || !raw.propose(encodeCommand(noId, { kind: "commitTime", timeMs }))) return;
    this.#term = raw.term;
    this.#second = Math.floor(timeMs / 1_000);
    wake();
  }

  /**
   * On the leader, appends the current time to the Raft log if no commit time is recorded yet, so that reads
   * by time work before the next write.
   */
  afterApply(): void {
    if (this.#options.state.commitTimes.size === 0) this.beforeWrite();
  }

  /**
   * Asks the other voters for their wall-clock times when that is due, so that this member can detect a skew
   * of its own clock. Does not ask if there are fewer than three voters.
   */
  tick(): void {
    const { memberId, clock, raw, state } = this.#options;
    const { voters } = raw.confState;
    for (const id of this.#peers.keys()) if (!voters.includes(id)) this.#peers.delete(id);
    if (voters.length < 3 || state.clusterVersion < clusterVersionCommitTimes) return;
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
    const { clock, wallClockOf } = this.#options;
    peer.dueMs = startMs + POLL_TIMEOUT_MS;
    wallClockOf(id, POLL_TIMEOUT_MS).then(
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
    return Math.floor(timeMs / 1_000) === this.#second && this.#options.raw.term === this.#term;
  }

  /**
   * Chooses the commit time to record. Returns this member's wall-clock time `wallMs`, unless most of the
   * voters' known clocks are far ahead of it or far behind it. In that case, returns the median of the
   * clocks.
   */
  #agreedTimeMs(wallMs: number): number {
    const nowMs = this.#options.clock.nowMs();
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
