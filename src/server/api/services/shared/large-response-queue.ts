/**
 * The queue through which the KV and Lease services limit the CPU time and memory that very large responses
 * take.
 */

import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import { responseBudgetOf } from "../../transport/response-budget.ts";
import type { CallContext } from "../../transport/transport.ts";
import { joinParts, type ResponseParts } from "./chunked-encoder.ts";

const NOTHING = Buffer.alloc(0);

export type Call = Pick<CallContext, "isCancelled">;

/**
 * Builds large gRPC responses one at a time and in small steps, so that they do not block the event loop. The
 * queue pauses while too much memory is held by responses that clients have not read yet.
 */
export class LargeResponseQueue {
  readonly #clock: Clock;
  /** Resolves when all responses queued so far have been built. */
  #tail: Promise<void> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Builds a large gRPC response after those queued earlier, and resolves with the encoded bytes. The result
   * may be an empty buffer if the call is cancelled first.
   */
  enqueue(begin: () => MaybePromise<ResponseParts>, call: Call): Promise<Buffer> {
    const response = this.#tail.then(() => this.#build(begin, call));
    // Discard the value, or the response would stay in memory until the next one is queued.
    this.#tail = response.then(
      () => {},
      () => {},
    );
    return response;
  }

  async #build(begin: () => MaybePromise<ResponseParts>, call: Call): Promise<Buffer> {
    if (call.isCancelled) return NOTHING;
    const responseBudget = responseBudgetOf(this.#clock);
    if (responseBudget.isFull) await responseBudget.waitForCapacity();
    if (call.isCancelled) return NOTHING;
    const response = joinParts(await begin());
    for (;;) {
      const step = response.next();
      if (step.done === true) return step.value;
      await yieldToEventLoop(this.#clock);
      if (call.isCancelled) return NOTHING;
    }
  }
}
