/**
 * Spreads the JSON gateway's expensive parsing and conversion work over event-loop iterations, so that other
 * requests and Raft messages are handled in between.
 */

import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";

/**
 * Schedules work that takes a millisecond or more, so that at most one task from this queue runs per
 * event-loop iteration.
 */
export class YieldQueue {
  #last: Promise<void> = Promise.resolve();

  /**
   * Waits in the queue until the caller may run its task. Callers continue in order of arrival, one per
   * event-loop iteration.
   */
  next(clock: Clock): Promise<void> {
    this.#last = this.#last.then(() => yieldToEventLoop(clock));
    return this.#last;
  }
}

/**
 * Process-wide queue for parsing the request messages of streaming JSON gateway calls. It is separate from
 * the response queue so that responses do not wait behind a flood of requests.
 */
export const requestYieldQueue = new YieldQueue();
/** Process-wide queue for converting large responses to JSON. */
export const responseYieldQueue = new YieldQueue();
