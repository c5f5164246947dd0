/** Cancels watches whose user has lost the permission to read the watched keys. */

import { type Clock, type Timer, yieldToEventLoop } from "../../../../lib/clock.ts";
import type { AuthStore } from "../../../auth/index.ts";

/**
 * Delay between an auth change and rechecking the permissions of open watches, so that a burst of changes
 * causes only one recheck.
 */
const REVIEW_DELAY_MS = 100;
/** Number of Watch calls whose permissions are rechecked per event-loop iteration. */
const CALLS_PER_BATCH = 100;

/** An open Watch call whose read permissions must be rechecked when users or roles change. */
export interface PermittedCall {
  /**
   * Cancels each watcher of this Watch call whose keys the user may no longer read. The returned promise
   * never rejects.
   */
  review(): Promise<void>;
}

/** Rechecks the permissions of all open Watch calls shortly after a user, role or permission changes. */
export class WatchPermissions {
  readonly #clock: Clock;
  readonly #calls = new Set<PermittedCall>();
  #timer: Timer | undefined;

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
    if (this.#timer !== undefined || this.#calls.size === 0) return;
    this.#timer = this.#clock.after(REVIEW_DELAY_MS, () => {
      this.#timer = undefined;
      void this.#review();
    });
  }

  /**
   * Rechecks the permissions of all open Watch calls, 100 at a time. Checking them one by one would be slow,
   * because there may be thousands and each check may wait for a linearizable read.
   */
  async #review(): Promise<void> {
    const calls = [...this.#calls];
    for (let from = 0; from < calls.length; from += CALLS_PER_BATCH) {
      await Promise.all(calls.slice(from, from + CALLS_PER_BATCH).map((call) => call.review()));
      await yieldToEventLoop(this.#clock);
    }
  }
}
