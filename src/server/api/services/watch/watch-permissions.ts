/** Cancels watches whose user has lost the permission to read the watched keys. */

import { type Clock, type Timer, yieldToEventLoop } from "../../../../lib/clock.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { AuthStore } from "../../../auth/index.ts";

/**
 * Delay between an auth change and rechecking the permissions of open watches, so that a burst of changes
 * causes only one recheck.
 */
const REVIEW_DELAY_MS = 100;
/** Number of Watch calls whose permissions are rechecked per event-loop iteration. */
const CALLS_PER_BATCH = 100;
/** Minimum interval between log lines about streams that were ended for their credentials. */
const LOG_INTERVAL_MS = 10_000;

/** An open Watch call whose read permissions must be rechecked when users or roles change. */
export interface PermittedCall {
  /**
   * Cancels each watcher of this Watch call whose keys the user may no longer read, and ends the call if there
   * is one. The returned promise never rejects.
   */
  review(): Promise<void>;
}

/** Rechecks the permissions of all open Watch calls shortly after a user, role or permission changes. */
export class WatchPermissions {
  readonly #clock: Clock;
  readonly #calls = new Set<PermittedCall>();
  readonly #log: Logger;
  #timer: Timer | undefined;
  #nextLogMs = Number.NEGATIVE_INFINITY;

  constructor(users: AuthStore, clock: Clock, log: Logger) {
    this.#log = log;
    this.#clock = clock;
    users.onChange = () => this.#changed();
  }

  add(call: PermittedCall): void {
    this.#calls.add(call);
  }

  delete(call: PermittedCall): void {
    this.#calls.delete(call);
  }

  /** Logs that a client's Watch call was ended because it needs new credentials. Further calls are omitted for a while. */
  logEnded(peer: string): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#nextLogMs) return;
    this.#nextLogMs = nowMs + LOG_INTERVAL_MS;
    this.#log.info(
      "ended a watch stream whose token is missing, invalid or revoked; the client must authenticate again",
      { peer },
    );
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
