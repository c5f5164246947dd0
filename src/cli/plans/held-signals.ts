/** Lets the transaction in flight finish after Ctrl-C, so that the report can say what it did. */

import { ExitWith, exitSignals } from "../framework/errors/exit-codes.ts";

/** Maximum time that an interrupted command waits for the response to its last transaction. */
const GRACE_MS = 2_000;

/** Handles SIGINT, SIGTERM and SIGHUP until it is closed. The reason of both signals is an {@link ExitWith}. */
export class HeldSignals {
  readonly #stopped = new AbortController();
  readonly #cancelled = new AbortController();
  /** Is aborted by the first signal. */
  readonly stop = this.#stopped.signal;
  /** Is aborted by the second signal, or shortly after the first. */
  readonly cancel = this.#cancelled.signal;
  readonly #listeners = exitSignals.map(([name, code]) => [name, () => this.#onSignal(code)] as const);
  readonly #setHeld: (isHeld: boolean) => void;
  #timer: NodeJS.Timeout | undefined;

  /** @param setHeld - Called with true now, and with false on `close()`. */
  constructor(setHeld: (isHeld: boolean) => void) {
    this.#setHeld = setHeld;
    setHeld(true);
    for (const [name, listener] of this.#listeners) process.on(name, listener);
  }

  close(): void {
    this.#setHeld(false);
    clearTimeout(this.#timer);
    for (const [name, listener] of this.#listeners) process.off(name, listener);
  }

  #onSignal(code: number): void {
    const cancel = (): void => this.#cancelled.abort(this.stop.reason);
    if (this.stop.aborted) cancel();
    else this.#timer = setTimeout(cancel, GRACE_MS);
    this.#stopped.abort(new ExitWith(code));
  }
}
