import { type Clock, type Timer, yieldToEventLoop } from "../../../../lib/clock.ts";
import type { AuthStore } from "../../../auth/index.ts";

/** Changes that come together are looked at together. */
const LOOK_MS = 100;
/** Calls that are looked at in one turn. */
const CALLS_PER_TURN = 100;

/** A call whose caller may lose what it was permitted while it goes on. */
export interface PermittedCall {
  /** Ends what is not permitted any more. Never rejects. */
  review(): Promise<void>;
}

/** Has all open calls reviewed soon after users, roles or permissions have changed. */
export class WatchPermissions {
  readonly #clock: Clock;
  readonly #calls = new Set<PermittedCall>();
  #due: Timer | undefined;

  constructor(users: AuthStore, clock: Clock) {
    this.#clock = clock;
    users.onChange = () => this.#changed();
  }

  add(call: PermittedCall): void {
    this.#calls.add(call);
  }

  delete(call: PermittedCall): void {
    this.#calls.delete(call);
  }

  #changed(): void {
    if (this.#due !== undefined || this.#calls.size === 0) return;
    this.#due = this.#clock.after(LOOK_MS, () => {
      this.#due = undefined;
      void this.#review();
    });
  }

  /** Side by side: a caller whom this member does not know takes a read barrier, and there may be thousands. */
  async #review(): Promise<void> {
    const calls = [...this.#calls];
    for (let from = 0; from < calls.length; from += CALLS_PER_TURN) {
      await Promise.all(calls.slice(from, from + CALLS_PER_TURN).map((call) => call.review()));
      await yieldToEventLoop(this.#clock);
    }
  }
}
