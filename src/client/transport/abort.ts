/** Helpers for cancelling calls with an AbortSignal. */

import { setMaxListeners } from "node:events";
import { grpcCode } from "../../lib/errors.ts";
import type { ClientClock } from "../clock.ts";
import { CallFailure } from "./call-failure.ts";

/** Calls `listener` when `signal` is aborted. Returns a function that removes the listener. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => undefined;
  // Many concurrent calls may share one signal, and Node would warn about more than ten listeners.
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
  return () => signal.removeEventListener("abort", listener);
}

export function abortedFailure(isSent: boolean): CallFailure {
  const message = isSent
    ? "the call was aborted after it was sent"
    : "the call was aborted before it was sent";
  return new CallFailure(grpcCode.canceled, message, isSent);
}

/**
 * Awaits work that must finish before a request is sent, such as connecting. Rejects with a CallFailure as
 * soon as `signal` is aborted.
 */
export async function unlessAborted<T>(preparation: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return preparation;
  let stopListening = (): void => undefined;
  const aborted = new Promise<never>((_, reject) => {
    stopListening = onAbort(signal, () => reject(abortedFailure(false)));
    if (signal.aborted) reject(abortedFailure(false));
  });
  try {
    return await Promise.race([preparation, aborted]);
  } finally {
    stopListening();
  }
}

/**
 * Patches an AbortSignal so that reading `aborted` or calling `throwIfAborted()` first runs the `check`
 * callback. The callback may abort the signal, for example if a deadline has passed while a blocked event
 * loop kept timers from firing.
 */
export function checkOnRead(signal: AbortSignal, check: () => void): AbortSignal {
  const { get } = Object.getOwnPropertyDescriptor(AbortSignal.prototype, "aborted")!;
  const aborted = (): boolean => {
    check();
    return get!.call(signal);
  };
  const throwIfAborted = (): void => {
    if (aborted()) throw signal.reason;
  };
  return Object.defineProperties(signal, {
    aborted: { get: aborted },
    throwIfAborted: { value: throwIfAborted },
  });
}

/** Resolves after `delayMs` milliseconds, or as soon as `signal` is aborted. */
export async function pause(clock: ClientClock, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return;
  await new Promise<void>((resolve) => {
    const finish = (): void => {
      timer.cancel();
      stopListening();
      resolve();
    };
    const timer = clock.after(delayMs, finish);
    const stopListening = onAbort(signal, finish);
  });
}

/**
 * Aborts `controller` as soon as one of `signals` is aborted. The listeners are removed once the controller is
 * aborted for any reason.
 */
export function abortWith(controller: AbortController, ...signals: (AbortSignal | undefined)[]): void {
  for (const signal of signals) {
    if (signal?.aborted) controller.abort(signal.reason);
    if (controller.signal.aborted) return;
    const stopListening = onAbort(signal, () => controller.abort(signal?.reason));
    onAbort(controller.signal, stopListening);
  }
}

/**
 * Creates a generator with a signal that is aborted when its `return()` is called. A generator otherwise handles
 * that call only after a pending `next()` has settled.
 */
export function abortOnReturn<T>(
  create: (returned: AbortSignal) => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  const returned = new AbortController();
  const generator = create(returned.signal);
  const finish = generator.return.bind(generator);
  generator.return = (value) => {
    returned.abort();
    return finish(value);
  };
  return generator;
}
