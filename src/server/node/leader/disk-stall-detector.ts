/**
 * Keeps a leader with a hung disk from holding up the cluster. Such a leader can still send heartbeats, so
 * Raft alone would not replace it.
 */

import type { RawNode } from "../../raft/index.ts";

/**
 * Followers count as fast if they commit a log entry within the election timeout divided by this number. A
 * leader with a stalled disk steps down sooner if its followers are fast.
 */
const FAST_COMMIT_DIVISOR = 3;
/**
 * Minimum number of election timeouts for which a member must have been leader before it steps down because
 * its disk has stalled. This keeps occasional stalls from causing constant leader changes.
 */
const TIMEOUTS_LED_MIN = 5;
/**
 * Number of election timeouts without a completed write after which the leader's disk counts as stalled,
 * regardless of how fast the followers are. Only time with a write pending counts.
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
   * How long the leader's disk has been stalled, in Raft ticks. A stall is a period in which writes are
   * pending but none completes. While the followers are slow too, this stays 0 until the stall has lasted
   * several election timeouts.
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
   * @param ticksWithoutWrite - Number of ticks for which disk writes have been pending without any
   *   completing.
   * @returns true if the leader should transfer leadership because its disk has fallen behind the followers'
   *   disks. A long stall can return true more than once.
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
