import { setMaxListeners } from "node:events";
import { grpcCode } from "../../lib/errors.ts";
import { CallFailure } from "./call-failure.ts";

/** Calls `listener` when `signal` is aborted, unless the function that it answers was called before. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => undefined;
  // One signal for many calls at a time is what signals are for: Node would warn from the eleventh on.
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

/** What `preparation` of a call comes to, or a CallFailure as soon as `signal` is aborted. */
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
 * Makes `signal` call `look` before it says whether it is aborted. Timers are late while the event loop is blocked, and who
 * asks may be who blocks it.
 */
export function lookingFirst(signal: AbortSignal, look: () => void): AbortSignal {
  const { get } = Object.getOwnPropertyDescriptor(AbortSignal.prototype, "aborted")!;
  const aborted = (): boolean => {
    look();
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
