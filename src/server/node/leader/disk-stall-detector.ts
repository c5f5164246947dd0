/**
 * Keeps a leader with a hung disk from holding up the cluster. Such a leader can still send heartbeats, so
 * Raft alone would not replace it.
 */

import type { RawNode } from "../../raft/index.ts";

/**
 * The election timeout is divided by this number to get the time within which fast followers commit a log
 * entry. If the leader's disk stalls, the leader steps down sooner when its followers are that fast.
 */
const FAST_COMMIT_DIVISOR = 3;
/**
 * Minimum time for which a member leads before it gives up leadership because of a stalled disk, in election
 * timeouts. Without it, disks that stall now and then would make leadership rotate.
 */
const TIMEOUTS_LED_MIN = 5;
/**
 * If writes are pending and the leader's disk completes none for this many election timeouts, the disk counts
 * as stalled even if the followers are slow too.
 */
const TIMEOUTS_HUNG = 5;

/**
 * Detects that the leader's disk has stalled while the followers' disks still work, so that the leader can
 * step down.
 *
 * If all disks are equally slow, the leader should stay. An election needs disk writes on a majority, and no
 * candidate can win if those take as long as the election timeout.
 */
export class DiskStallDetector {
  readonly #raw: Pick<RawNode, "isLeader" | "committed" | "stableIndex" | "lastIndex">;
  readonly #electionTicks: number;
  /**
   * The index of a log entry that the leader uses to measure the speed of its followers, by timing how long
   * the entry takes to commit.
   */
  #awaitedIndex = 0;
  #lateTicks = 0;
  #ledTicks = 0;
  /**
   * Duration of the current stall of the leader's disk, in Raft ticks. A tick counts if no pending write
   * completes while the followers still commit entries quickly. Once the disk has hung for several election
   * timeouts, ticks count even if the followers are slow.
   */
  #stalledTicks = 0;

  constructor(
    raw: Pick<RawNode, "isLeader" | "committed" | "stableIndex" | "lastIndex">,
    electionTicks: number,
  ) {
    this.#raw = raw;
    this.#electionTicks = electionTicks;
  }

  /**
   * Checks whether the leader's disk has stalled. Call this once per Raft tick.
   * @param ticksWithoutWrite - Number of ticks for which a write has been in flight and none has completed.
   * @returns true if the leader should transfer leadership, because the followers commit entries that its own
   *   disk has not stored. This happens at most once per election timeout.
   */
  tick(ticksWithoutWrite: number): boolean {
    const { isLeader, committed, stableIndex, lastIndex } = this.#raw;
    if (!isLeader || committed >= this.#awaitedIndex) {
      this.#awaitedIndex = lastIndex;
      this.#lateTicks = 0;
    } else {
      this.#lateTicks++;
    }
    this.#ledTicks = isLeader ? this.#ledTicks + 1 : 0;
    const areFollowersFast = this.#lateTicks * FAST_COMMIT_DIVISOR <= this.#electionTicks;
    if (isLeader && ticksWithoutWrite >= TIMEOUTS_HUNG * this.#electionTicks)
      this.#stalledTicks = ticksWithoutWrite;
    else
      this.#stalledTicks =
        isLeader && areFollowersFast ? Math.min(this.#stalledTicks + 1, ticksWithoutWrite) : 0;
    const isDue = this.#stalledTicks > 0 && this.#stalledTicks % this.#electionTicks === 0;
    return isDue && this.#ledTicks >= TIMEOUTS_LED_MIN * this.#electionTicks && committed > stableIndex;
  }
}
