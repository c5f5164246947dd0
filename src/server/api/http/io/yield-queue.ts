import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";

/** For what takes a millisecond or several: each piece has a turn of the event loop in which there is no other of its kind. */
export class OwnTurns {
  #last: Promise<void> = Promise.resolve();

  /** Resolves in the turn. */
  next(clock: Clock): Promise<void> {
    this.#last = this.#last.then(() => yieldToEventLoop(clock));
    return this.#last;
  }
}

/** Of the process. Two kinds: whoever sends requests without end would else keep all others waiting for their answers. */
export const requestTurns = new OwnTurns();
export const answerTurns = new OwnTurns();
