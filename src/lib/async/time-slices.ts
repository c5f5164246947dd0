/**
 * The time that long work, such as a backup or a large list, gets in each event-loop iteration.
 *
 * Such work consists of steps of a fraction of a millisecond, and awaits `next` after each. All work shares one time slice per
 * iteration, in which each task gets at least one step.
 */

/** Time after which a slice starts no further step. A linearizable get waits for the slices of two or three iterations. */
const SLICE_MS = 0.5;
/** On a busy member, a slice lasts for this share of the time that it has waited. Requests could otherwise starve long work. */
const BUSY = { share: 1 / 2, sliceMsMax: 5 };
/** Additional time for work with a full backlog. It is half of the default heartbeat interval. */
const BACKLOG_MS_MAX = 50;

interface EventLoop {
  nowMs(): number;
  defer(fn: () => void): void;
}

export class TimeSlices {
  readonly #loop: EventLoop;
  #endMs = Number.NEGATIVE_INFINITY;
  #stepStartMs = 0;
  #nextSlice: Promise<void> | undefined;
  #lastTurn = Promise.resolve();

  constructor(loop: EventLoop) {
    this.#loop = loop;
  }

  /**
   * Resolves when the caller may run its next step: immediately if the slice has time left, and otherwise after pending I/O.
   *
   * @param backlog - How far the work lags behind the writes that cause it, from 0 to 1. A small backlog adds very little time.
   */
  next(backlog = 0): Promise<void> {
    const nowMs = this.#loop.nowMs();
    // A simulated clock does not advance during a step. Every step then yields, so that the simulator can interleave it.
    const hasAdvanced = nowMs > this.#stepStartMs;
    this.#stepStartMs = nowMs;
    const extraMs = BACKLOG_MS_MAX * Math.max(0, Math.min(1, backlog)) ** 2;
    if (hasAdvanced && nowMs < this.#endMs + extraMs) return Promise.resolve();
    this.#nextSlice ??= new Promise((resolve) =>
      this.#loop.defer(() => {
        this.#beginSlice();
        resolve();
      }),
    );
    return this.#nextSlice;
  }

  /** Like `next`, for tasks of which clients can start many. They take turns, and together count as one task. */
  nextInTurn(): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(() => this.next());
    return this.#lastTurn;
  }

  #beginSlice(): void {
    const nowMs = this.#loop.nowMs();
    const busyMs = Math.min(BUSY.share * (nowMs - this.#stepStartMs), BUSY.sliceMsMax);
    this.#endMs = nowMs + Math.max(SLICE_MS, busyMs);
    this.#stepStartMs = nowMs;
    this.#nextSlice = undefined;
  }
}
