import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import { responseBudget } from "../../transport/response-budget.ts";
import type { CallContext } from "../../transport/transport.ts";
import { type AnswerParts, joined } from "./chunked-encoder.ts";

const NOTHING = Buffer.alloc(0);

export type Call = Pick<CallContext, "isCancelled">;

/**
 * Makes long answers one at a time and over many turns: a million keys at once would keep heartbeats waiting for most of a
 * second. None is begun while clients leave unreadResponseBytesMax unread.
 */
export class LongAnswers {
  readonly #clock: Clock;
  /** Resolves when the long answers so far are made. */
  #made: Promise<void> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What comes of a call that is cancelled meanwhile is of no use to anybody, and empty. */
  make(begin: () => MaybePromise<AnswerParts>, call: Call): Promise<Buffer> {
    const answer = this.#made.then(() => this.#make(begin, call));
    // Not the answer: it would stay in memory until the next one.
    this.#made = answer.then(
      () => {},
      () => {},
    );
    return answer;
  }

  async #make(begin: () => MaybePromise<AnswerParts>, call: Call): Promise<Buffer> {
    if (call.isCancelled) return NOTHING;
    if (responseBudget.isFull) await responseBudget.waitForCapacity();
    if (call.isCancelled) return NOTHING;
    const answer = joined(await begin());
    for (;;) {
      const step = answer.next();
      if (step.done === true) return step.value;
      await yieldToEventLoop(this.#clock);
      if (call.isCancelled) return NOTHING;
    }
  }
}
