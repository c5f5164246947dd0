/** A simulated operating system process with its own clock and event loop, driven by virtual time. */

import { TimeSlices } from "../../../src/lib/async/time-slices.ts";
import type { Clock, Timer } from "../../../src/lib/clock.ts";
import type { Random } from "../random.ts";
import { lateByMs } from "./latency.ts";
import type { VirtualTime } from "./virtual-time.ts";

/**
 * Default duration of an event-loop iteration. If it were zero, two members could exchange messages forever
 * without time advancing.
 */
const ITERATION_MS = 0.02;

/** An event that is queued while the process is paused. Events from the same socket keep their order. */
interface Waiting {
  readonly socket: string | undefined;
  readonly fn: () => void;
}

/**
 * Pseudo-socket for the process's timers, file operations and deferred callbacks, which also keep their
 * order.
 */
const OWN = "own";

/**
 * Scheduling faults of a harsh simulation. The process may stall at any event-loop iteration, and finds input
 * queued on its sockets when it resumes.
 */
export interface SchedulingFaults {
  readonly random: Random;
  readonly stallRate: number;
  /** Duration of an event-loop iteration, in milliseconds. Defaults to `ITERATION_MS`. */
  readonly iterationMs?: number;
  /** Probability that time passes between two clock reads, as if the code in between were slow. */
  readonly workRate?: number;
}

/** The earliest wall-clock time. It is late enough that a recovery derives its first revision from the clock. */
export const WALL_START_MS = Date.UTC(2027, 0, 1);
/** Minimum delay of a timer in Node. */
const TIMER_MS_MIN = 1;
/** Maximum simulated computation time between two clock reads. */
const WORK_MS_MAX = 50;

/**
 * One incarnation of a member, with its own clock.
 *
 * The process can be paused, as by SIGSTOP: its clock keeps running and its events are queued. After it is
 * killed, none of its events run.
 */
export class SimProcess {
  readonly name: string;
  readonly clock: Clock;
  readonly #time: VirtualTime;
  readonly #startedAtMs: number;
  readonly #clockOffsetMs: number;
  #rate: number;
  /** The virtual time, and the local time (`#rateBaseMs`), at which the clock rate last changed. */
  #rateSinceMs: number;
  #rateBaseMs: number;
  #waiting: Waiting[] | undefined;
  #schedulingFaults: SchedulingFaults | undefined;
  /** The virtual time until which the process is busy computing. Incoming events wait until then. */
  #busyUntilMs = 0;
  #isKilled = false;
  /** Number of times that the process was paused. */
  pauses = 0;
  #hasRun = true;

  constructor(
    time: VirtualTime,
    name: string,
    clockSettings: { offsetMs: number; rate: number },
    schedulingFaults?: SchedulingFaults,
  ) {
    this.#schedulingFaults = schedulingFaults;
    this.#time = time;
    this.name = name;
    this.#startedAtMs = time.nowMs;
    this.#clockOffsetMs = clockSettings.offsetMs;
    this.#rate = clockSettings.rate;
    this.#rateSinceMs = time.nowMs;
    this.#rateBaseMs = clockSettings.offsetMs;
    this.clock = new ProcessClock(this);
  }

  get isPaused(): boolean {
    return this.#waiting !== undefined;
  }

  get isKilled(): boolean {
    return this.#isKilled;
  }

  get upMs(): number {
    return this.#time.nowMs - this.#startedAtMs;
  }

  /** Returns the time on the process's own clock. */
  localMs(): number {
    return this.#rateBaseMs + (this.#nowMs - this.#rateSinceMs) * this.#rate;
  }

  /**
   * Returns the local time to code running in the process. May first let time pass, to simulate slow
   * computation.
   */
  readClock(): number {
    const { random, workRate } = this.#schedulingFaults ?? {};
    const workMs = random === undefined || this.isPaused ? 0 : lateByMs(random, workRate, WORK_MS_MAX);
    if (workMs > 0) {
      this.#busyUntilMs = this.#nowMs + workMs;
      this.#stopFor(workMs);
    }
    return this.localMs();
  }

  get #nowMs(): number {
    return Math.max(this.#time.nowMs, this.#busyUntilMs);
  }

  localOf(virtualMs: number): number {
    return this.localMs() - (this.#nowMs - virtualMs) * this.#rate;
  }

  wallMs(): number {
    return WALL_START_MS + Math.floor(this.#time.nowMs + this.#clockOffsetMs);
  }

  /** Makes the process's clock run `rate` times as fast as virtual time from now on. */
  setRate(rate: number): void {
    this.#rateBaseMs = this.localMs();
    this.#rateSinceMs = this.#nowMs;
    this.#rate = rate;
  }

  /** Runs `fn` in the process after `delayMs` of virtual time. */
  post(delayMs: number, label: string, fn: () => void): Timer {
    let isCanceled = false;
    const workMs = this.#nowMs - this.#time.nowMs;
    const handle = this.#time.after(workMs + delayMs, `${this.name} ${label}`, () =>
      this.run(() => {
        if (!isCanceled) fn();
      }),
    );
    return {
      cancel: () => {
        isCanceled = true;
        handle.cancel();
      },
    };
  }

  /** Like `post()`, but measures the delay on the process's own clock. */
  postLocal(delayMs: number, label: string, fn: () => void): Timer {
    return this.post(Math.max(0, delayMs) / this.#rate, label, fn);
  }

  /** Runs `fn` now, or on resume if the process is paused. Does nothing if the process was killed. */
  run(fn: () => void): void {
    this.arrive(OWN, fn);
  }

  /**
   * Like `run()`, for input from a socket. If `socket` is undefined, the input is not ordered with any other.
   */
  arrive(socket: string | undefined, fn: () => void): void {
    if (this.#isKilled) return;
    if (this.#waiting === undefined) {
      this.#hasRun = true;
      fn();
    } else this.#waiting.push({ socket, fn });
  }

  /** Returns whether any event ran in the process since the previous call. */
  takeHasRun(): boolean {
    const hasRun = this.#hasRun;
    this.#hasRun = false;
    return hasRun;
  }

  pause(): void {
    this.pauses++;
    this.#waiting ??= [];
  }

  /**
   * Resumes the process and runs each queued callback as a separate event. In a harsh simulation, the process
   * drains its sockets one by one, in random order, before any newly deferred callback runs.
   */
  resume(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    if (this.#schedulingFaults === undefined) {
      for (const [i, { fn }] of waiting.entries()) this.post(i * ITERATION_MS, "resumed", fn);
      return;
    }
    for (const { socket, fn } of bySocket(waiting, this.#schedulingFaults.random)) {
      this.#time.after(0, `${this.name} resumed`, () => this.arrive(socket, fn));
    }
  }

  /** Turns off scheduling faults. From now on, only `pause()` stops the process. */
  stopSchedulingFaults(): void {
    this.#schedulingFaults = undefined;
  }

  /** Runs `fn` in the next event-loop iteration. In a harsh simulation, the process may stall before that. */
  defer(fn: () => void): void {
    const { random, stallRate, iterationMs } = this.#schedulingFaults ?? {};
    this.post(iterationMs ?? ITERATION_MS, "deferred", fn);
    const lateMs = random === undefined || this.isPaused ? 0 : lateByMs(random, stallRate);
    if (lateMs > 0) this.#stopFor(lateMs);
  }

  #stopFor(lateMs: number): void {
    this.pause();
    this.#time.after(lateMs, `${this.name} has the processor`, () => this.resume());
  }

  kill(): void {
    this.#isKilled = true;
    this.#waiting = undefined;
  }
}

function bySocket(waiting: readonly Waiting[], random: Random): Waiting[] {
  const sockets = new Map<string | symbol, Waiting[]>();
  for (const each of waiting) {
    const key = each.socket ?? Symbol();
    const same = sockets.get(key);
    if (same === undefined) sockets.set(key, [each]);
    else same.push(each);
  }
  return random.shuffled([...sockets.values()]).flat();
}

class ProcessClock implements Clock {
  readonly timeSlices: TimeSlices = new TimeSlices(this);
  readonly #process: SimProcess;

  constructor(process: SimProcess) {
    this.#process = process;
  }

  nowMs(): number {
    return this.#process.readClock();
  }

  wallMs(): number {
    return this.#process.wallMs();
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.#process.postLocal(Math.max(delayMs, TIMER_MS_MIN), "timer", fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    let isCanceled = false;
    let timer: Timer;
    const again = (): void => {
      if (isCanceled) return;
      timer = this.#process.postLocal(periodMs, "interval", () => {
        again();
        fn();
      });
    };
    again();
    return {
      cancel: () => {
        isCanceled = true;
        timer.cancel();
      },
    };
  }

  defer(fn: () => void): void {
    this.#process.defer(fn);
  }
}
