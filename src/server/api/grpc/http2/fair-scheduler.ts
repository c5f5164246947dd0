/**
 * Shares processing time between the gRPC server's HTTP/2 connections, so that a flood of input from some
 * clients cannot monopolize the event loop.
 */

import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/**
 * Number of incoming HTTP/2 frames that a connection processes between checks of whether it has run too long
 * and must yield to other connections. Each full KiB of a frame counts as one more frame. Checking only this
 * often saves clock reads on lightly used connections.
 */
const FRAMES_BETWEEN_CHECKS = 16;

/** Ratio of the time for accepting connections to the duration of the preceding event-loop iteration. */
const ACCEPT_TIME_FACTOR = 16;
/** Number of connections after which a burst counts as a flood, which gets only as much time as established connections. */
const BURST_CONNECTIONS_MAX = 5_000;
/** Time without connections in consecutive iterations after which a burst or a flood has ended, in milliseconds. */
const BURST_GAP_MS = 1_000;

/**
 * Limits the time that all connections of a server spend on incoming frames in one event-loop iteration.
 *
 * One iteration can deliver megabytes from each of hundreds of sockets, in frames of ten bytes. Without a
 * limit, other clients and Raft heartbeats would wait for all of them.
 *
 * Node accepts only one connection per port in each iteration, so a burst would wait for seconds behind the long iterations
 * of a busy server. While connections keep arriving, each ordinary iteration is therefore followed by short ones in which
 * all input waits. These end when the accept queue is empty, or after `limits.acceptBurstMsMax` at the latest.
 */
export class FairScheduler {
  readonly #clock: Clock;
  readonly #connections: { readonly openedTotal: number };
  readonly #onEnd: () => void;
  #openedTotal: number;
  /** The time at which the previous iteration ended, if a connection was accepted in it. */
  #acceptedAtMs: number | undefined;
  /** The time until which input waits for new connections. Undefined in an ordinary iteration. */
  #acceptingUntilMs: number | undefined;
  /** The number of connections in the latest burst, and the time of its latest connection. */
  #burstCount = 0;
  #burstSeenAtMs = Number.NEGATIVE_INFINITY;
  #paused: (() => void)[] = [];
  #spentMs = 0;
  #isEndScheduled = false;
  /**
   * A number that identifies the current event-loop iteration, so that a connection can detect when to reset its measured
   * processing time. Iterations in which no connection uses this scheduler are not counted.
   */
  iteration = 0;

  /**
   * @param connections - Counts the connections that the server's own listeners have accepted.
   * @param onEnd - Runs at the end of an iteration, before paused connections resume, so that responses are sent first.
   */
  constructor(clock: Clock, connections: { readonly openedTotal: number }, onEnd: () => void) {
    this.#clock = clock;
    this.#connections = connections;
    this.#openedTotal = connections.openedTotal;
    this.#onEnd = onEnd;
  }

  /**
   * Whether the HTTP/2 connections have together reached their limit on processing time for the current
   * event-loop iteration.
   */
  get isSpent(): boolean {
    return this.isAccepting || this.#spentMs >= limits.http2TimeSliceTotalMsMax;
  }

  /** Whether all input waits in this iteration, so that new connections are accepted sooner. */
  get isAccepting(): boolean {
    return this.#acceptingUntilMs !== undefined;
  }

  /** Starts to watch for a burst if a connection has been accepted. Called whenever a connection receives data. */
  onInput(): void {
    if (this.#openedTotal !== this.#connections.openedTotal) this.#scheduleEnd();
  }

  nowMs(): number {
    this.#scheduleEnd();
    return this.#clock.nowMs();
  }

  spend(ms: number): void {
    this.#spentMs += ms;
  }

  /**
   * Queues `resume` behind the connections that are already waiting. It runs at the end of this event-loop
   * iteration or of a later one.
   */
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
    this.#updateAccepting();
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

  #updateAccepting(): void {
    const [previousMs, untilMs] = [this.#acceptedAtMs, this.#acceptingUntilMs];
    this.#acceptedAtMs = undefined;
    this.#acceptingUntilMs = undefined;
    const openedCount = this.#connections.openedTotal - this.#openedTotal;
    if (openedCount === 0) return;
    this.#openedTotal += openedCount;
    const nowMs = this.nowMs();
    this.#acceptedAtMs = nowMs;
    // A single connection is not a burst.
    if (previousMs === undefined) return;
    if (previousMs - this.#burstSeenAtMs > BURST_GAP_MS) this.#burstCount = 0;
    this.#burstCount += openedCount;
    this.#burstSeenAtMs = nowMs;
    const factor = this.#burstCount > BURST_CONNECTIONS_MAX ? 1 : ACCEPT_TIME_FACTOR;
    const endMs = untilMs ?? nowMs + Math.min(factor * (nowMs - previousMs), limits.acceptBurstMsMax);
    if (nowMs < endMs) this.#acceptingUntilMs = endMs;
  }
}

/**
 * Tracks how much time one HTTP/2 connection has spent processing incoming frames in the current event-loop
 * iteration.
 */
export class ConnectionShare {
  readonly scheduler: FairScheduler;
  #frames = 0;
  #iteration = -1;
  #checkedAtMs = 0;
  #spentMs = 0;

  constructor(scheduler: FairScheduler) {
    this.scheduler = scheduler;
  }

  /**
   * Restarts the count of HTTP/2 frames that determines when this connection next checks its processing time. Called
   * whenever new data arrives on the socket.
   */
  begin(): void {
    this.#frames = 0;
    this.scheduler.onInput();
  }

  /**
   * Counts unusually expensive work as if the connection had processed this many more HTTP/2 frames. The connection
   * then checks sooner whether it must yield to other connections.
   */
  add(frames: number): void {
    this.#frames += frames;
  }

  /**
   * Counts a processed HTTP/2 frame. Returns true if the connection must pause to let others run, because it
   * has reached its own time limit or the limit that all connections share. The time is checked only about
   * every 16 frames or 16 KiB.
   */
  isSpent(frameBytes: number): boolean {
    if (this.scheduler.isAccepting) return true;
    this.#frames += 1 + (frameBytes >>> 10);
    if (this.#frames < FRAMES_BETWEEN_CHECKS) return false;
    this.#frames = 0;
    return this.measure();
  }

  /**
   * Adds the time since this connection's previous measurement in this event-loop iteration to the time that it has
   * spent. Call it before and after a single piece of work that may be long. Returns true if the connection must
   * pause.
   */
  measure(): boolean {
    const { scheduler } = this;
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
