/** Calls a function with which the application supplies a password or TLS settings that can change. */

import { grpcCode } from "../../lib/errors.ts";
import type { ClientClock } from "../clock.ts";
import { closedText } from "../errors.ts";
import { onAbort } from "./abort.ts";
import { CallFailure } from "./call-failure.ts";

/** Maximum time to wait for the application's function, in milliseconds. A later result is kept for the next use. */
const waitMsMax = 1_000;

/**
 * Supplies the current value of a credential. If the application's function fails or is slow, the previous value
 * is used, so that an outage of a secret store does not become an outage of the client.
 */
export class CredentialSource<T> {
  readonly #option: string;
  readonly #load: () => Promise<T>;
  readonly #clock: ClientClock;
  readonly #closed: AbortSignal;
  #calls = 0;
  /** The result of the most recently started call that has succeeded. */
  #latest: { readonly value: T; readonly call: number } | undefined;

  /**
   * Creates the source without calling the function.
   *
   * @param option - The name of the option, for error messages.
   * @param load - Calls the application's function and validates the result.
   * @param closed - A signal that is aborted when the client's connections are closed.
   */
  constructor(option: string, load: () => Promise<T>, clock: ClientClock, closed: AbortSignal) {
    this.#option = option;
    this.#load = load;
    this.#clock = clock;
    this.#closed = closed;
  }

  /**
   * Calls the function and returns the newest value. `failure` is set if this call of the function has failed,
   * and explains why the value may be outdated.
   *
   * @throws CallFailure if the function has never returned a value, or if the client is closed.
   */
  async get(): Promise<{ readonly value: T; readonly failure: CallFailure | undefined }> {
    const failure = this.#closed.aborted ? undefined : await this.#refresh();
    if (this.#closed.aborted) throw new CallFailure(grpcCode.canceled, closedText, false);
    if (this.#latest === undefined) throw failure;
    return { value: this.#latest.value, failure };
  }

  #refresh(): Promise<CallFailure | undefined> {
    const call = ++this.#calls;
    return new Promise((resolve) => {
      const finish = (failure?: CallFailure): void => {
        timer.cancel();
        stopListening();
        resolve(failure);
      };
      // The text omits the function's own error, which may quote a secret.
      const fail = (problem: string, cause?: unknown): void =>
        finish(CallFailure.ofCredentials(`the function in the option ${this.#option} ${problem}`, cause));
      const timer = this.#clock.after(waitMsMax, () => fail(`did not return within ${waitMsMax} ms`));
      const stopListening = onAbort(this.#closed, () => finish());
      this.#load().then(
        (value) => {
          if (call > (this.#latest?.call ?? 0)) this.#latest = { value, call };
          finish();
        },
        (error) => fail("threw an error or returned an invalid value; see the error's cause", error),
      );
    });
  }
}
