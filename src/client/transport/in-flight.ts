/** Counts a client's unfinished calls, so that a graceful close can wait for them. */

import { setMaxListeners } from "node:events";
import { AtomicGuard } from "../atomic-guard.ts";
import { closedError } from "../errors.ts";
import { Holders } from "../holders.ts";

/** The calls that a client has started and not finished, and whether the client still accepts new calls. */
export class InFlightCalls {
  readonly holders = new Holders();
  readonly atomicGuard = new AtomicGuard();
  readonly #closing = new AbortController();
  #count = 0;
  #onIdle: (() => void) | undefined;

  constructor() {
    setMaxListeners(0, this.#closing.signal);
  }

  /** A signal that is aborted when the client begins to close. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** Throws a MetaStoreError if the client has begun to close, except in a callback that the close waits for. */
  assertOpen(): void {
    if (this.closing.aborted && !this.holders.isInCallback) throw closedError();
  }

  begin(): void {
    this.#count += 1;
  }

  end(): void {
    this.#count -= 1;
    this.#checkIdle();
  }

  /**
   * Begins a graceful close of the client: aborts the `closing` signal, and calls `onIdle`, if given, once there
   * is no holder and no call is in flight.
   */
  drain(onIdle?: () => void): void {
    this.#closing.abort(closedError());
    this.holders.whenNone(() => {
      this.#onIdle = onIdle;
      this.#checkIdle();
    });
  }

  /**
   * Notifies a pending graceful close once no call is in flight. It checks again after one event-loop iteration,
   * because a finished call often starts another.
   */
  #checkIdle(): void {
    if (this.#count > 0 || this.#onIdle === undefined) return;
    setImmediate(() => {
      if (this.#count === 0) this.#onIdle?.();
    });
  }
}
