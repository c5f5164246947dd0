import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Number of frames that a connection processes between checks of its time budget. A client with only one or
 * two small calls at a time is never timed.
 */
const FRAMES_BETWEEN_CHECKS = 16;

/**
 * Limits the time that all connections of a server spend on incoming frames in one event-loop iteration.
 *
 * One iteration can deliver megabytes from each of hundreds of sockets, in frames of ten bytes. Without a
 * limit, other clients and Raft heartbeats would wait for all of them.
 */
export class FairScheduler {
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  #paused: (() => void)[] = [];
  #spentMs = 0;
  #isEndScheduled = false;
  /**
   * Sequence number of the current event-loop iteration. Only iterations in which a connection was timed or
   * paused are counted.
   */
  iteration = 0;

  /**
   * Creates the scheduler. `onEnd` runs at the end of an event-loop iteration, before paused connections
   * resume, to flush the responses of the other clients.
   */
  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock;
    this.#onEnd = onEnd;
  }

  /** Whether all connections together have used up the time budget of this event-loop iteration. */
  get isSpent(): boolean {
    return this.#spentMs >= limits.http2TimeSliceTotalMsMax;
  }

  nowMs(): number {
    this.#scheduleEnd();
    return this.#clock.nowMs();
  }

  spend(ms: number): void {
    this.#spentMs += ms;
  }

  /** Runs `resume` in a later event-loop iteration, after the connections that are already waiting. */
  pause(resume: () => void): void {
    this.#paused.push(resume);
    this.#scheduleEnd();
  }

  #scheduleEnd(): void {
    if (this.#isEndScheduled) return;
    this.#isEndScheduled = true;
    this.#clock.defer(this.#end);
  }

  readonly #end = (): void => {
    this.#isEndScheduled = false;
    this.#spentMs = 0;
    this.iteration++;
    this.#onEnd();
    const waiting = this.#paused;
    if (waiting.length === 0) return;
    this.#paused = [];
    let resumed = 0;
    while (resumed < waiting.length && !this.isSpent) (waiting[resumed++] as () => void)();
    if (resumed === waiting.length) return;
    this.#paused = waiting.slice(resumed).concat(this.#paused);
    this.#scheduleEnd();
  };
}

/** Tracks the time that one connection uses in the current event-loop iteration. */
export class ConnectionShare {
  readonly #scheduler: FairScheduler;
  #frames = 0;
  #iteration = -1;
  #checkedAtMs = 0;
  #spentMs = 0;

  constructor(scheduler: FairScheduler) {
    this.#scheduler = scheduler;
  }

  /** Resets the frame count when a new chunk arrives, so that frames from earlier iterations do not count. */
  begin(): void {
    this.#frames = 0;
  }

  /** Charges the connection's time budget for extra work that costs about as much as `frames` frames. */
  add(frames: number): void {
    this.#frames += frames;
  }

  /**
   * Counts a frame, plus one for each KiB of its size. Returns true if this connection, or all connections
   * together, have used up their time in this iteration.
   */
  isSpent(frameBytes: number): boolean {
    this.#frames += 1 + (frameBytes >>> 10);
    if (this.#frames < FRAMES_BETWEEN_CHECKS) return false;
    this.#frames = 0;
    const scheduler = this.#scheduler;
    const nowMs = scheduler.nowMs();
    if (this.#iteration === scheduler.iteration) {
      const tookMs = nowMs - this.#checkedAtMs;
      this.#spentMs += tookMs;
      scheduler.spend(tookMs);
    } else {
      this.#iteration = scheduler.iteration;
      this.#spentMs = 0;
    }
    this.#checkedAtMs = nowMs;
    return this.#spentMs >= limits.http2TimeSliceMsMax || scheduler.isSpent;
  }
}
