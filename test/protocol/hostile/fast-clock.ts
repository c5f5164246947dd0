import { SystemClock, type Timer } from "../../../src/lib/clock.ts";

/** A process that is held up uses one of them, however long it takes, and has the others for what waits to be read. */
const STEPS = 10;

/** The server's limits of idle time pass faster by it, so that a case of a minute takes seconds. */
export class HastyClock extends SystemClock {
  readonly #haste: number;

  constructor(haste: number) {
    super();
    this.#haste = haste;
  }

  override after(delayMs: number, fn: () => void): Timer {
    const hastyMs = delayMs / this.#haste;
    // A timer takes a millisecond at least.
    let left = Math.max(1, Math.min(STEPS, Math.floor(hastyMs)));
    const stepMs = hastyMs / left;
    const step = (): Timer => super.after(stepMs, --left === 0 ? fn : next);
    const next = (): void => {
      timer = step();
    };
    let timer = step();
    return { cancel: () => timer.cancel() };
  }

  override every(periodMs: number, fn: () => void): Timer {
    return super.every(periodMs / this.#haste, fn);
  }
}
