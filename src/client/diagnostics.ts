/**
 * Publishes the client's calls, retries and connection changes on `node:diagnostics_channel`, for tracing and
 * metrics. No message contains a key, a value or a credential.
 */

import { channel, tracingChannel } from "node:diagnostics_channel";
import type { MetaStoreError } from "./errors.ts";

/**
 * The message of the tracing channel `metastore:call`. All events of one unary call share one message, and
 * the call's retries are part of the call.
 *
 * @experimental
 */
export interface CallMessage {
  /** The gRPC service and method, such as `"etcdserverpb.KV/Put"`. */
  readonly method: string;
  /** The address of the latest attempt, such as `host:port`. It is empty in the `start` event. */
  readonly endpoint: string;
  /** The number of attempts so far. */
  readonly attempts: number;
  /**
   * The number of gets in the transaction, if this call is a get that the client has
   * {@link ConnectOptions.combineGets | combined} with others. It is set when the call ends.
   */
  readonly combinedCount?: number;
  /** The error with which the call has failed. It is set from the `error` event onwards. */
  readonly error?: MetaStoreError;
}

/**
 * The message of the channel `metastore:retry`. It is published when the client is about to repeat a call,
 * to reopen the stream of its watches or keep-alives, or to use its previous credentials because the function for
 * `tls` or `user.password` has failed.
 *
 * @experimental
 */
export interface RetryMessage {
  /** The gRPC service and method, such as `"etcdserverpb.Watch/Watch"`, or `"tls"` for a TLS handshake. */
  readonly method: string;
  /** The failure of the previous attempt. Its `endpoint` is the address that failed. */
  readonly error: MetaStoreError;
  /** The time until the next attempt, in milliseconds. */
  readonly delayMs: number;
}

/** A {@link CallMessage} that the transport updates at each attempt. */
export interface CallProgress {
  endpoint: string;
  attempts: number;
  combinedCount?: number;
}

const calls = tracingChannel("metastore:call");
const retries = channel("metastore:retry");
/** The channel whose messages are `ConnectionEvent`s. */
export const connectionChannel = channel("metastore:connection");

/** Runs a unary call. If the tracing channel has subscribers, `call` receives the message to update. */
export function traceCall<T>(path: string, call: (progress?: CallProgress) => Promise<T>): Promise<T> {
  // Not every runtime has `TracingChannel.hasSubscribers`.
  const isTraced =
    calls.start.hasSubscribers ||
    calls.end.hasSubscribers ||
    calls.asyncStart.hasSubscribers ||
    calls.asyncEnd.hasSubscribers ||
    calls.error.hasSubscribers;
  return isTraced ? trace(path, call) : call();
}

async function trace<T>(path: string, call: (progress: CallProgress) => Promise<T>): Promise<T> {
  const message: CallMessage = { method: path.slice(1), endpoint: "", attempts: 0 };
  let response: T;
  // The traced function returns nothing, because Node adds its result to the message.
  await calls.tracePromise(async () => {
    response = await call(message);
  }, message);
  return response!;
}

/** Publishes a retry. `toError` is called only if the channel has subscribers. */
export function publishRetry(path: string, delayMs: number, toError: () => MetaStoreError): void {
  if (!retries.hasSubscribers) return;
  const message: RetryMessage = { method: path.slice(1), error: toError(), delayMs };
  retries.publish(message);
}
