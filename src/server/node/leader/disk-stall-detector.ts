import type { RawNode } from "../../raft/index.ts";

/** How long the others may take to commit what is in the log, in parts of an election timeout, and count as quick. */
const FAST_COMMIT_DIVISOR = 3;
/** So many election timeouts a leader stays at least: where disks hang now and then, leadership would go round. */
const TIMEOUTS_LED_MIN = 5;
/** A disk that has finished nothing for so many hangs, however slow the others are that have. */
const TIMEOUTS_HUNG = 5;

/**
 * Tells a disk that hangs from one that is as slow as those of the others. Only in the first case another member should lead:
 * an election waits for the disks of a majority, and where these take as long as its timeout nobody wins it.
 */
export class DiskStallDetector {
  readonly #raw: Pick<RawNode, "isLeader" | "committed" | "stableIndex" | "lastIndex">;
  readonly #electionTicks: number;
  /** The others are to have committed up to here, and have not for so many ticks. */
  #awaitedIndex = 0;
  #lateTicks = 0;
  #ledTicks = 0;
  /** For so long this leader's disk has finished nothing, and the others were quick. */
  #stalledTicks = 0;

  constructor(
    raw: Pick<RawNode, "isLeader" | "committed" | "stableIndex" | "lastIndex">,
    electionTicks: number,
  ) {
    this.#raw = raw;
    this.#electionTicks = electionTicks;
  }

  /**
   * To be asked with each tick. True once for each election timeout in which the others have committed without this leader's
   * disk. `ticksWithoutWrite`: for so many ticks it was asked to write, and has finished nothing.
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
