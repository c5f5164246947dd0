import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";

/** The clock is read this seldom, in frames of less than a kibibyte: a client with a call or two at a time is never measured. */
const FRAMES_BETWEEN_LOOKS = 16;

/**
 * What the connections of a transport may take of a turn of the event loop. A turn can bring megabytes of one socket, and
 * frames of ten bytes in them by the hundred thousand, from hundreds of sockets: whoever else has asked, and the heartbeats,
 * would wait for them all.
 */
export class Turn {
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  #paused: (() => void)[] = [];
  #spentMs = 0;
  #isEndDue = false;
  /** Of this turn among those in which somebody was measured. */
  number = 0;

  /** `onEnd` runs before those go on who were paused: it writes what the others wait for. */
  constructor(clock: Clock, onEnd: () => void) {
    this.#clock = clock;
    this.#onEnd = onEnd;
  }

  /** Together they have had limits.http2TimeSliceTotalMsMax. */
  get isSpent(): boolean {
    return this.#spentMs >= limits.http2TimeSliceTotalMsMax;
  }

  nowMs(): number {
    this.#expectEnd();
    return this.#clock.nowMs();
  }

  spend(ms: number): void {
    this.#spentMs += ms;
  }

  /** Runs `goOn` in a later turn, behind those who wait already. */
  pause(goOn: () => void): void {
    this.#paused.push(goOn);
    this.#expectEnd();
  }

  #expectEnd(): void {
    if (this.#isEndDue) return;
    this.#isEndDue = true;
    this.#clock.defer(this.#end);
  }

  readonly #end = (): void => {
    this.#isEndDue = false;
    this.#spentMs = 0;
    this.number++;
    this.#onEnd();
    const waiting = this.#paused;
    if (waiting.length === 0) return;
    this.#paused = [];
    let gone = 0;
    while (gone < waiting.length && !this.isSpent) (waiting[gone++] as () => void)();
    if (gone === waiting.length) return;
    this.#paused = waiting.slice(gone).concat(this.#paused);
    this.#expectEnd();
  };
}

/** The part of one connection in it. */
export class TurnShare {
  readonly #turn: Turn;
  #frames = 0;
  #turnNumber = -1;
  #lookedMs = 0;
  #spentMs = 0;

  constructor(turn: Turn) {
    this.#turn = turn;
  }

  /** Something new has come: frames that earlier turns have brought do not count. */
  begin(): void {
    this.#frames = 0;
  }

  /** Something has taken as much time as so many frames. */
  add(frames: number): void {
    this.#frames += frames;
  }

  /** Counts a frame, a large one as many. True: the connection has had limits.http2TimeSliceMsMax of this turn, or all have had theirs. */
  isSpent(frameBytes: number): boolean {
    this.#frames += 1 + (frameBytes >>> 10);
    if (this.#frames < FRAMES_BETWEEN_LOOKS) return false;
    this.#frames = 0;
    const turn = this.#turn;
    const nowMs = turn.nowMs();
    if (this.#turnNumber === turn.number) {
      const tookMs = nowMs - this.#lookedMs;
      this.#spentMs += tookMs;
      turn.spend(tookMs);
    } else {
      this.#turnNumber = turn.number;
      this.#spentMs = 0;
    }
    this.#lookedMs = nowMs;
    return this.#spentMs >= limits.http2TimeSliceMsMax || turn.isSpent;
  }
}
