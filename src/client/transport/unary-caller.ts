/** Sends unary calls, with deadlines, failover and retries. */

import type { Metadata } from "@grpc/grpc-js";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import { noteHeader } from "../../lib/rest/stamp.ts";
import type { ClientClock, Timer } from "../clock.ts";
import {
  createError,
  isLearnerRejection,
  isMemberUnavailable,
  type MetaStoreError,
  outcomeOfWrite,
  readOnlyError,
  reasonOf,
} from "../errors.ts";
import { type ResolvedOptions, timeoutMsOf, type WriteCallOptions } from "../options.ts";
import { abortedFailure, unlessAborted } from "./abort.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";
import type { InFlightCalls } from "./in-flight.ts";
import type { UnaryMethod } from "./methods.ts";

/**
 * Call options that are internal to the client library. If `connection` is set, the call goes to that member
 * instead of the client's current endpoint.
 */
export interface CallTarget {
  readonly connection?: Connection;
  /**
   * If true, a failed call is not retried, except once with a new auth token. Used for status and health
   * queries.
   */
  readonly isTriedOnce?: boolean;
  /**
   * Called just before each attempt to send the gRPC request, once the client has connected and
   * authenticated.
   */
  readonly onSend?: () => void;
}

const tooLateText = "the timeout expired before the request was sent";

/** The parameters of one attempt to send a unary gRPC request. */
interface Attempt {
  readonly path: string;
  readonly bytes: Buffer;
  /** The note of a write, or an empty string. */
  readonly note: string;
  /**
   * The call's deadline as a time of the client's clock, which adjustments of the wall clock do not affect.
   */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** True if the call may be retried on another member. */
  readonly isMovable: boolean;
  readonly onSend: (() => void) | undefined;
}

/**
 * Makes unary calls. A read is retried if a member fails or does not respond. A write is retried only if it
 * was certainly not applied, because it could otherwise be applied twice.
 */
export class UnaryCaller {
  readonly #pool: EndpointPool;
  readonly #authenticator: Authenticator;
  readonly #options: ResolvedOptions;
  readonly #inFlight: InFlightCalls;
  readonly #isAllowedWhileClosing: boolean;

  /**
   * Creates the object that sends a client's unary RPCs.
   *
   * @param isAllowedWhileClosing - True if calls may still start during a graceful close.
   */
  constructor(
    pool: EndpointPool,
    authenticator: Authenticator,
    options: ResolvedOptions,
    inFlight: InFlightCalls,
    isAllowedWhileClosing: boolean,
  ) {
    this.#inFlight = inFlight;
    this.#isAllowedWhileClosing = isAllowedWhileClosing;
    this.#pool = pool;
    this.#authenticator = authenticator;
    this.#options = options;
  }

  /**
   * Sends a request and returns the decoded response.
   *
   * @param isRead - True if the request changes nothing. Defaults to the method's `isRead`.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async callWithRetries<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteCallOptions & CallTarget = {},
    isRead: boolean = method.isRead,
  ): Promise<Response> {
    if (this.#options.readOnly && !isRead) throw readOnlyError();
    if (!this.#isAllowedWhileClosing) this.#inFlight.assertOpen();
    this.#inFlight.begin();
    try {
      return await this.#retry(method, request, options, isRead);
    } finally {
      this.#inFlight.end();
    }
  }

  async #retry<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteCallOptions & CallTarget,
    isRead: boolean,
  ): Promise<Response> {
    const bytes = method.encode(request);
    const { signal, onSend } = options;
    const note = isRead ? "" : (options.note ?? this.#options.note ?? "");
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + timeoutMsOf(options, this.#options);
    /**
     * The attempts of this read, one promise each. A slow attempt keeps running while the next member is tried,
     * and the first response wins.
     */
    const attempts: Promise<Buffer>[] = [];
    let failure: CallFailure | undefined;
    /** The last failure on a member that is running. It says more than a failure to connect to another member. */
    let reached: [CallFailure, Connection] | undefined;
    for (let attempt = 1; ; attempt++) {
      const connection = options.connection ?? this.#pool.current();
      const endpoints = options.connection ? 1 : this.#pool.size;
      try {
        const endpointsLeft = endpoints - ((attempt - 1) % endpoints);
        const attemptTimeoutMs = (deadlineMs - clock.nowMs()) / endpointsLeft;
        const pending = this.#attempt(
          connection,
          {
            path: method.path,
            bytes,
            note,
            deadlineMs,
            signal,
            isMovable: endpoints > 1 && options.isTriedOnce !== true,
            onSend,
          },
          attemptTimeoutMs,
        );
        // Track the attempt even if `setEndpoints()` has left only one endpoint, because an unhandled
        // rejection would crash the process.
        if (isRead && (endpoints > 1 || attempts.length > 0)) attempts.push(pending);
        const response = await (attempts.length > 0
          ? firstResponse(clock, attempts, attemptTimeoutMs)
          : pending);
        return decodeResponse(method, response, connection, isRead);
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        // If there was no time left for a retry, the previous failure is the real cause.
        failure = error.message === tooLateText ? (failure ?? error) : error;
      }
      const isSafe = options.isTriedOnce !== true && this.#isSafeToRepeat(failure, isRead, endpoints);
      // Fail over even if this call is not retried, so that later calls do not wait for a partitioned member.
      if (!options.connection && (isSafe || isMemberUnavailable(failure.grpc)))
        this.#pool.failOver(connection);
      const delayMs = attempt % endpoints === 0 ? backoffMs(attempt / endpoints) : 0;
      const isLast =
        attempt >= this.#options.retryRoundsMax * endpoints || clock.nowMs() + delayMs >= deadlineMs;
      const last = isSafe && isLast ? await lateResponse(attempts, failure) : failure;
      if (Buffer.isBuffer(last)) return decodeResponse(method, last, connection, isRead);
      const isUnreached = isSafe && isConnectionFailure(last);
      if (isSafe && !isUnreached && isMemberUnavailable(last.grpc)) reached = [last, connection];
      if (isLast && isUnreached && reached !== undefined) throw toMetaStoreError(...reached, isRead, signal);
      if (!isSafe || isLast) throw toMetaStoreError(last, connection, isRead, signal);
      if (delayMs > 0) await this.#pool.pause(delayMs, signal);
    }
  }

  /**
   * Makes one attempt of a call: connects, authenticates and sends the request. If the server rejects the
   * auth token, it obtains a new token and sends the request once more.
   *
   * @param attemptTimeoutMs - Maximum time to wait for a token. A member that is partitioned from its cluster
   *   never issues one.
   */
  async #attempt(
    connection: Connection,
    { path, bytes, note, deadlineMs, signal, isMovable, onSend }: Attempt,
    attemptTimeoutMs: number,
  ): Promise<Buffer> {
    if (signal?.aborted) throw abortedFailure(false);
    const { clock } = this.#options;
    const tokenDeadlineMs = clock.nowMs() + attemptTimeoutMs;
    const leftMs = Math.max(deadlineMs - clock.nowMs(), 0);
    const connectMs = Math.min(leftMs, this.#options.connectTimeoutMs);
    await unlessAborted(
      isMovable ? this.#pool.waitForConnect(connection, connectMs) : connection.waitForConnect(connectMs),
      signal,
    );
    for (let isRenewed = false; ; isRenewed = true) {
      const metadata = await unlessAborted(this.#authenticator.metadata(connection, tokenDeadlineMs), signal);
      if (clock.nowMs() >= deadlineMs) throw new CallFailure(grpcCode.deadlineExceeded, tooLateText, false);
      onSend?.();
      try {
        return await connection.unary(path, bytes, withNote(metadata, note), deadlineMs, signal);
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        if (!this.#authenticator.forgetIfStale(metadata, error) || isRenewed) throw error;
      }
    }
  }

  #isSafeToRepeat(failure: CallFailure, isRead: boolean, endpoints: number): boolean {
    if (isMemberUnavailable(failure.grpc)) return isRead || !failure.isSent;
    return endpoints > 1 && isLearnerRejection(failure.message);
  }
}

function withNote(metadata: Metadata, note: string): Metadata {
  if (note === "") return metadata;
  const copy = metadata.clone();
  copy.set(noteHeader, encodeURIComponent(note));
  return copy;
}

function isConnectionFailure({ grpc, message }: CallFailure): boolean {
  return grpc === grpcCode.unavailable && reasonOf(grpc, message) !== undefined;
}

/**
 * Waits for the first response to a read that may have been sent to several members. Rejects if the latest attempt
 * fails, or if no response arrives within `attemptTimeoutMs`.
 */
async function firstResponse(
  clock: ClientClock,
  attempts: readonly Promise<Buffer>[],
  attemptTimeoutMs: number,
): Promise<Buffer> {
  let timer: Timer | undefined;
  try {
    return await new Promise((resolve, reject) => {
      attempts.forEach((pending, index) => {
        pending.then(resolve, index === attempts.length - 1 ? reject : () => undefined);
      });
      const failure = new CallFailure(grpcCode.deadlineExceeded, "the server is not responding", true);
      timer = clock.after(attemptTimeoutMs, () => reject(failure));
    });
  } finally {
    timer?.cancel();
  }
}

/**
 * Waits for a late response to a request that was sent several times and whose last attempt has failed.
 * Returns the first response to an earlier attempt, or a failure if those attempts fail too.
 */
async function lateResponse(
  attempts: readonly Promise<Buffer>[],
  failure: CallFailure,
): Promise<Buffer | CallFailure> {
  try {
    return await Promise.any(attempts);
  } catch (error) {
    // If the call was aborted or the client was closed during the wait, report that instead.
    const failures = (error as AggregateError).errors as CallFailure[];
    return failures.find(({ grpc }) => grpc === grpcCode.canceled) ?? failure;
  }
}

function decodeResponse<Request, Response>(
  method: UnaryMethod<Request, Response>,
  response: Buffer,
  connection: Connection,
  isRead: boolean,
): Response {
  try {
    return method.decode(response);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw createError({
      grpc: grpcCode.internal,
      message: `cannot decode the response to ${method.path}: ${error.message}`,
      endpoint: connection.endpoint.name,
      outcome: isRead ? "not-applied" : "unknown",
      cause: error,
    });
  }
}

function toMetaStoreError(
  failure: CallFailure,
  connection: Connection,
  isRead: boolean,
  signal: AbortSignal | undefined,
): MetaStoreError {
  const mayBeApplied = !isRead && failure.isSent && !failure.isUnapplied;
  const isUnsure = mayBeApplied && outcomeOfWrite(failure.grpc, failure.message) === "unknown";
  return createError({
    grpc: failure.grpc,
    message: failure.message,
    endpoint: connection.endpoint.name,
    outcome: isUnsure ? "unknown" : "not-applied",
    cause: signal?.aborted ? signal.reason : undefined,
  });
}
