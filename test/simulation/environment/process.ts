import type { Clock, Timer } from "../../../src/lib/clock.ts";
import type { Random } from "../random.ts";
import { lateByMs } from "./latency.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** What one pass of the event loop costs at least: without it two members could call each other for ever at one moment. */
const TURN_MS = 0.02;

/** What waits for a process to go on. What came by one socket is read in its order. */
interface Waiting {
  readonly socket: string | undefined;
  readonly fn: () => void;
}

/** Timers, files and turns of the process, which keep their order too. */
const OWN = "own";

/** How a harsh world treats a process: it may stop at any turn, and finds its sockets full when it goes on. */
export interface Unrest {
  readonly random: Random;
  readonly turnRate: number;
  /** What one pass of the event loop costs; TURN_MS without it. */
  readonly turnMs?: number;
  /** How often time has passed between two looks at the clock: the code that ran in between was slow. */
  readonly workRate?: number;
}

/** Node takes at least so long for a timer. */
const TIMER_MS_MIN = 1;
/** The longest that code runs between two looks. */
const WORK_MS_MAX = 50;

/**
 * One run of a member as the world sees it: a clock of its own, and everything that happens in it. It may be stopped
 * for a while, as by SIGSTOP: its clock goes on, what was to happen in it waits. Killed, nothing happens in it again.
 */
export class SimProcess {
  readonly name: string;
  readonly clock: Clock;
  readonly #time: VirtualTime;
  readonly #startedAtMs: number;
  readonly #clockOffsetMs: number;
  #rate: number;
  /** Where the clock stood when its rate last changed. */
  #rateSinceMs: number;
  #rateBaseMs: number;
  #waiting: Waiting[] | undefined;
  #unrest: Unrest | undefined;
  /** Its own code works until then: whatever comes waits. */
  #busyUntilMs = 0;
  #isKilled = false;
  /** How often it was stopped for a while. */
  pauses = 0;
  #hasRun = true;

  constructor(
    time: VirtualTime,
    name: string,
    clockSettings: { offsetMs: number; rate: number },
    unrest?: Unrest,
  ) {
    this.#unrest = unrest;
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

  /** What its own clock shows. */
  localMs(): number {
    return this.#rateBaseMs + (this.#nowMs - this.#rateSinceMs) * this.#rate;
  }

  /** The same for its own code, which may have taken its time since the last look. */
  look(): number {
    const { random, workRate } = this.#unrest ?? {};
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

  localOf(worldMs: number): number {
    return this.localMs() - (this.#nowMs - worldMs) * this.#rate;
  }

  wallMs(): number {
    return 1_700_000_000_000 + Math.floor(this.#time.nowMs + this.#clockOffsetMs);
  }

  /** From now on the clock runs `rate` times as fast as the world's. */
  setRate(rate: number): void {
    this.#rateBaseMs = this.localMs();
    this.#rateSinceMs = this.#nowMs;
    this.#rate = rate;
  }

  /** Runs `fn` in the process after `delayMs` of the world's time. */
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

  /** As post, in the time of its own clock. */
  postLocal(delayMs: number, label: string, fn: () => void): Timer {
    return this.post(Math.max(0, delayMs) / this.#rate, label, fn);
  }

  /** Runs `fn` now or, while the process is paused, when it goes on; never when it is killed. */
  run(fn: () => void): void {
    this.arrive(OWN, fn);
  }

  /** As run, for what comes by a socket; undefined: by one of its own. */
  arrive(socket: string | undefined, fn: () => void): void {
    if (this.#isKilled) return;
    if (this.#waiting === undefined) {
      this.#hasRun = true;
      fn();
    } else this.#waiting.push({ socket, fn });
  }

  /** Whether anything happened in it since this was last asked. */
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
   * What waited happens one after the other, each as an event of its own. In a harsh world the process reads one socket
   * after the other, in any order, before anything that it puts off has its turn.
   */
  resume(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    if (this.#unrest === undefined) {
      for (const [i, { fn }] of waiting.entries()) this.post(i * TURN_MS, "resumed", fn);
      return;
    }
    for (const { socket, fn } of bySocket(waiting, this.#unrest.random)) {
      this.#time.after(0, `${this.name} resumed`, () => this.arrive(socket, fn));
    }
  }

  /** From now on it stops only when it is told to. */
  calm(): void {
    this.#unrest = undefined;
  }

  /** After what is under way; in a harsh world the process may stop before that. */
  defer(fn: () => void): void {
    const { random, turnRate, turnMs } = this.#unrest ?? {};
    this.post(turnMs ?? TURN_MS, "turn", fn);
    const lateMs = random === undefined || this.isPaused ? 0 : lateByMs(random, turnRate);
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
  readonly #process: SimProcess;

  constructor(process: SimProcess) {
    this.#process = process;
  }

  nowMs(): number {
    return this.#process.look();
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
