/**
 * Spreads expensive parsing and conversion of JSON over event-loop iterations, so that other
 * requests and Raft messages are handled in between.
 */

import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import { perMember } from "../../per-member.ts";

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
 * A member's queue in which JSON requests wait to be parsed. Responses have their own queue, so that a
 * flood of requests does not delay them.
 */
export const requestYieldQueueOf = perMember(() => new YieldQueue());
/** A member's queue for converting large responses to JSON. */
export const responseYieldQueueOf = perMember(() => new YieldQueue());
