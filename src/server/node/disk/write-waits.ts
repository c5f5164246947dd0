/** Times the Raft loop's writes to the write-ahead log (WAL), as an input of `disk-progress.ts`. */

/** Counts the Raft ticks for which WAL writes have waited. The writes must complete in the order of their start. */
export class WriteWaits {
  /** The tick at which each pending write started, oldest first. */
  readonly #startTicks: number[] = [];
  #ticks = 0;
  /** Number of ticks that the most recent write of entries took. */
  lastTicks = 0;

  /** Number of ticks for which the oldest pending write has waited, or 0. */
  get oldestTicks(): number {
    return this.#ticks - (this.#startTicks[0] ?? this.#ticks);
  }

  tick(): void {
    this.#ticks++;
  }

  started(): void {
    this.#startTicks.push(this.#ticks);
  }

  /** Records the end of the oldest write. A write without entries may complete without reaching the disk. */
  completed(hasEntries: boolean): void {
    if (hasEntries) this.lastTicks = this.oldestTicks;
    this.#startTicks.shift();
  }
}
