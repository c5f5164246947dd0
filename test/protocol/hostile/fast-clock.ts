import { SystemClock, type Timer } from "../../../src/lib/clock.ts";

/**
 * Number of steps per timeout. A pause of the process uses up only one step, which leaves time to read
 * pending input.
 */
const STEPS = 10;

/**
 * A clock whose timers run faster by a fixed factor, so that a one-minute idle timeout can be tested in
 * seconds.
 */
export class FastClock extends SystemClock {
  readonly #speedup: number;

  constructor(speedup: number) {
    super();
    this.#speedup = speedup;
  }

  override after(delayMs: number, fn: () => void): Timer {
    const scaledMs = delayMs / this.#speedup;
    // A timer takes at least one millisecond.
    let left = Math.max(1, Math.min(STEPS, Math.floor(scaledMs)));
    const stepMs = scaledMs / left;
    const step = (): Timer => super.after(stepMs, --left === 0 ? fn : next);
    const next = (): void => {
      timer = step();
    };
    let timer = step();
    return { cancel: () => timer.cancel() };
  }

  override every(periodMs: number, fn: () => void): Timer {
    return super.every(periodMs / this.#speedup, fn);
  }
}
