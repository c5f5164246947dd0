/**
 * Keeps a leader with a hung disk from holding up the cluster. Such a leader can still send heartbeats, so
 * Raft alone would not replace it.
 */

import type { RawNode } from "../../raft/index.ts";

/**
 * The leader considers its followers responsive if a log entry commits within the election timeout divided by this
 * number. A leader whose own disk has stalled steps down sooner in that case.
 */
const FAST_COMMIT_DIVISOR = 3;
/**
 * A leader with a stalled disk steps down only if it has been leader for at least this many election timeouts. This
 * keeps occasional stalls from causing constant leader changes.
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
  /** Index of the log entry whose commit the leader is currently timing, to find out whether its followers are slow. */
  #awaitedIndex = 0;
  #lateTicks = 0;
  #ledTicks = 0;
  /**
   * Number of Raft ticks for which the leader's disk has been stalled, meaning that writes are pending but none
   * completes. A short stall is not counted if the followers are slow too.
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
