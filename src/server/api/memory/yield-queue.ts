/**
 * Spreads expensive parsing and conversion of JSON over event-loop iterations, so that other
 * requests and Raft messages are handled in between.
 */

import type { Clock } from "../../../lib/clock.ts";
import { type Cancellable, WaitList } from "../../util/wait-list.ts";

/**
 * Schedules work that takes a millisecond or more, so that at most one task from this queue runs per
 * event-loop iteration.
 */
export class YieldQueue {
  readonly #clock: Clock;
  readonly #waiting = new WaitList();
  #isScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Waits until the caller may run its task. Callers continue in order of arrival, one per event-loop iteration. A
   * cancelled call may continue earlier, and must then skip its task.
   */
  next(call: Cancellable): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.add({ call, resume: () => resolve() });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.first === undefined) return;
    this.#isScheduled = true;
    this.#clock.defer(() => {
      this.#isScheduled = false;
      this.#waiting.takeFirst()?.resume(true);
      this.#schedule();
    });
  }
}
