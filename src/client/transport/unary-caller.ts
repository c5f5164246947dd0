/** Sends unary calls, with deadlines, failover and retries. */

import type { Metadata } from "@grpc/grpc-js";
import { authorHeader, noteHeader, operationHeader } from "../../lib/api/stamp.ts";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import type { ClientClock, Timer } from "../clock.ts";
import { type CallProgress, publishRetry, traceCall } from "../diagnostics.ts";
import { createError, isMemberUnavailable, type MetaStoreError, readOnlyError, reasonOf } from "../errors.ts";
import { type ResolvedOptions, timeoutMsOf, type WriteCallOptions } from "../options.ts";
import { abortedFailure, unlessAborted } from "./abort.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure, noResponseInTimeText } from "./call-failure.ts";
import { type Connection, type Reply, transferBytesMin, withTimeline } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";
import type { InFlightCalls } from "./in-flight.ts";
import { acceptsLocalLogin, needsLeader, type UnaryMethod, withLeaderRequired } from "./methods.ts";

/**
 * Call options that are internal to the client library. If `connection` is set, the call goes to that member
 * instead of the client's current endpoint.
 */
export interface CallTarget {
  readonly connection?: Connection;
  /**
   * If true, a failed call is not retried, except with new credentials. Used for status and health
   * queries.
   */
  readonly isTriedOnce?: boolean;
  /**
   * Called just before each attempt to send the gRPC request, once the client has connected and
   * authenticated.
   */
  readonly onSend?: () => void;
  /** If set, the call updates this object instead of publishing a message of its own on the tracing channel. */
  readonly progress?: CallProgress;
}

/** Sends unary calls. */
export type Caller = Pick<UnaryCaller, "callWithRetries">;

const tooLateText = "the timeout expired before the request was sent";
/**
 * A write is not retried in the last quarter of its timeout or in this many milliseconds, whichever is shorter.
 * Such a retry would probably turn a certain failure into an unknown outcome.
 */
const writeMarginMsMax = 250;

/** The parameters that all attempts of a unary call share. */
interface Call {
  readonly path: string;
  readonly bytes: Buffer;
  /** The note of a write, or an empty string. */
  readonly note: string;
  /** The operation of a write, or an empty string. */
  readonly operation: string;
  /** The client's unverified name for a write, or an empty string. */
  readonly author: string;
  /**
   * The call's deadline as a time of the client's clock, which adjustments of the wall clock do not affect.
   */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** True if the call may be retried on another member. */
  readonly isMovable: boolean;
  /** True if a member without a leader must reject the request. */
  readonly isLeaderRequired: boolean;
  /** True if a member without a leader may check the password for this call. */
  readonly acceptsLocalLogin: boolean;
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
  readonly #isInner: boolean;

  /**
   * Creates the object that sends a client's unary RPCs.
   *
   * @param isInner - True for the steps of the library's own operations. Unlike the application's calls, they may start
   *   during a graceful close and inside `atomic()`.
   */
  constructor(
    pool: EndpointPool,
    authenticator: Authenticator,
    options: ResolvedOptions,
    inFlight: InFlightCalls,
    isInner: boolean,
  ) {
    this.#inFlight = inFlight;
    this.#isInner = isInner;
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
    if (!this.#isInner) {
      this.#inFlight.atomicGuard.assertOutside(method.path);
      this.#inFlight.assertOpen();
    }
    this.#inFlight.begin();
    try {
      if (options.progress) return await this.#retry(method, request, options, isRead, options.progress);
      return await traceCall(method.path, (progress) =>
        this.#retry(method, request, options, isRead, progress),
      );
    } finally {
      this.#inFlight.end();
    }
  }

  async #retry<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: WriteCallOptions & CallTarget,
    isRead: boolean,
    progress: CallProgress | undefined,
  ): Promise<Response> {
    const { signal, connection: chosen } = options;
    const { clock, maxRetryRounds } = this.#options;
    const timeoutMs = timeoutMsOf(options, this.#options);
    const call: Call = {
      path: method.path,
      bytes: method.encode(request),
      note: isRead ? "" : (options.note ?? this.#options.note ?? ""),
      operation: isRead ? "" : (options.operation ?? this.#options.operation ?? ""),
      author: isRead ? "" : (this.#options.author ?? ""),
      deadlineMs: clock.nowMs() + timeoutMs,
      signal,
      isMovable: chosen === undefined,
      isLeaderRequired: chosen === undefined && needsLeader(method, request),
      acceptsLocalLogin: acceptsLocalLogin(method, request),
      onSend: options.onSend,
    };
    const lastStartMs = call.deadlineMs - (isRead ? 0 : Math.min(writeMarginMsMax, timeoutMs / 4));
    /**
     * The attempts of this read, one promise each. A slow attempt keeps running while the next member is tried,
     * and the first response wins.
     */
    const attempts: Promise<Reply>[] = [];
    const failures = new FailureLog(isRead);
    /** The numbers of attempts that have failed because of a member, and because of the credentials. */
    let [tries, renewals] = [0, 0];
    for (;;) {
      const connection = chosen ? this.#pool.latest(chosen) : this.#pool.current();
      const endpoints = chosen ? 1 : this.#pool.size;
      const startedMs = clock.nowMs();
      // A single address may lead to several members, so the first attempt leaves time for a second connection.
      const isSplit = endpoints === 1 && tries === 0 && call.isLeaderRequired && maxRetryRounds > 1;
      const shareMs = (call.deadlineMs - startedMs) / (isSplit ? 2 : endpoints - (tries % endpoints));
      if (progress)
        Object.assign(progress, { endpoint: connection.endpoint.name, attempts: tries + renewals + 1 });
      let failure: CallFailure;
      try {
        let pending = this.#attempt(connection, call, shareMs, renewals, tries + 1 >= endpoints);
        // Track the attempt even if `setEndpoints()` has left only one endpoint, because an unhandled
        // rejection would crash the process.
        if (isRead && (endpoints > 1 || isSplit || attempts.length > 0)) {
          attempts.push(pending);
          pending = firstResponse(clock, attempts, shareMs, isSplit ? connection : undefined);
        }
        return decodeResponse(method, await pending, connection, isRead);
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        failure = error;
      }
      const { isAboutCredentials } = failure;
      const mayRepeat = isMemberUnavailable(failure.grpc) && (isRead || !failure.isSent);
      const isSafe = isAboutCredentials || (mayRepeat && options.isTriedOnce !== true);
      let delayMs = 0;
      if (isAboutCredentials) {
        if (renewals > 0) delayMs = backoffMs(renewals);
        renewals += 1;
      } else {
        // Fail over even if this call is not retried, so that later calls do not wait for a partitioned member.
        if (!chosen && isMemberUnavailable(failure.grpc)) this.#pool.failOver(connection, failure);
        tries += 1;
        if (tries % endpoints === 0) delayMs = backoffMs(tries / endpoints);
      }
      const { name } = connection.endpoint;
      const isCutShort = isTimeout(failure) && call.deadlineMs - startedMs < timeoutMs / 2;
      failures.add(failure, name, isSafe && (isCutShort || failure.message === tooLateText), isSafe);
      // A member that has no leader yet is waited for, as the member itself would do with an ordinary request.
      const isOutOfRounds =
        !isAboutCredentials && tries >= maxRetryRounds * endpoints && !failures.isNoLeader;
      if (!isSafe) throw failures.toError(signal);
      if (isOutOfRounds || clock.nowMs() + delayMs >= lastStartMs) {
        const late = await lateResponse(attempts);
        if (late instanceof CallFailure) failures.add(late, name, false, false);
        else if (late !== undefined) return decodeResponse(method, late, connection, isRead);
        throw failures.toError(signal);
      }
      publishRetry(method.path, delayMs, () => failure.toError(name));
      if (delayMs > 0) await this.#pool.pause(delayMs, signal);
    }
  }

  /**
   * Makes one attempt of a call: connects, authenticates and sends the request.
   *
   * @param shareMs - Maximum time to wait for a token. A member that is partitioned from its cluster never issues
   *   one.
   * @param renewals - How often the call has already been repeated with new credentials.
   * @param hasTriedOthers - Whether all other endpoints have been tried. A member without a leader may not know the
   *   current password, so it is asked to check the password only then.
   */
  async #attempt(
    connection: Connection,
    call: Call,
    shareMs: number,
    renewals: number,
    hasTriedOthers: boolean,
  ): Promise<Reply> {
    const { deadlineMs, signal, isLeaderRequired } = call;
    if (signal?.aborted) throw abortedFailure(false);
    const { clock, connectTimeoutMs } = this.#options;
    const leftMs = (): number => Math.max(deadlineMs - clock.nowMs(), 0);
    const connectMs = Math.min(leftMs(), connectTimeoutMs);
    let metadata: Metadata | undefined;
    connection.hold();
    try {
      await (call.isMovable
        ? this.#pool.waitForConnect(connection, connectMs, signal)
        : unlessAborted(connection.waitForConnect(connectMs), signal));
      const loginMs = (): number => Math.min(leftMs(), shareMs);
      try {
        metadata = await this.#authenticator.metadata(connection, loginMs(), signal);
      } catch (error) {
        if (!(call.acceptsLocalLogin && hasTriedOthers && (error as CallFailure).isNoLeader)) throw error;
        metadata = await this.#authenticator.localMetadata(connection, loginMs(), signal);
      }
      if (leftMs() === 0) throw new CallFailure(grpcCode.deadlineExceeded, tooLateText, false);
      call.onSend?.();
      const headers = withStampHeaders(isLeaderRequired ? withLeaderRequired(metadata) : metadata, call);
      return await connection.unary(call.path, call.bytes, headers, deadlineMs, signal);
    } catch (error) {
      if (!(error instanceof CallFailure) || metadata === undefined) throw error;
      if (isLeaderRequired && error.isNoLeader) throw error.asNotSent();
      throw this.#authenticator.checkToken(metadata, error, renewals);
    } finally {
      connection.release();
    }
  }
}

function withStampHeaders(metadata: Metadata, { note, operation, author }: Call): Metadata {
  if (note === "" && operation === "" && author === "") return metadata;
  const copy = metadata.clone();
  if (note !== "") copy.set(noteHeader, encodeURIComponent(note));
  if (operation !== "") copy.set(operationHeader, operation);
  if (author !== "") copy.set(authorHeader, encodeURIComponent(author));
  return copy;
}

/** The failure of one attempt. */
interface Failed {
  readonly failure: CallFailure;
  readonly endpoint: string;
}

/** Chooses which of the failed attempts of a call is reported, and which is reported as its cause. */
class FailureLog {
  readonly #isRead: boolean;
  #reported: Failed | undefined;
  #other: Failed | undefined;

  constructor(isRead: boolean) {
    this.#isRead = isRead;
  }

  get isNoLeader(): boolean {
    return this.#reported?.failure.isNoLeader === true;
  }

  /**
   * Records a failure.
   *
   * @param isCutShort - True if the attempt timed out because earlier attempts had used up most of the time.
   * @param isSafe - False if the failure ends the call whatever happened before, so that it must be reported.
   */
  add(failure: CallFailure, endpoint: string, isCutShort: boolean, isSafe: boolean): void {
    const earlier = this.#reported?.failure;
    // A failure on a running member says more than a failure to connect to another member.
    const wasReached = earlier !== undefined && !isConnectionFailure(earlier) && !earlier.isAboutCredentials;
    const isUnreached = isSafe && isConnectionFailure(failure) && !failure.isAboutCredentials;
    if (
      (earlier !== undefined && isCutShort) ||
      (wasReached && isUnreached && isMemberUnavailable(earlier.grpc))
    ) {
      this.#other = { failure, endpoint };
      return;
    }
    if (earlier?.message !== failure.message) this.#other = this.#reported;
    this.#reported = { failure, endpoint };
  }

  toError(signal: AbortSignal | undefined): MetaStoreError {
    const { failure, endpoint } = this.#reported!;
    const cause = signal?.reason ?? this.#other?.failure.toError(this.#other.endpoint);
    return failure.toError(endpoint, !this.#isRead, cause);
  }
}

function isTimeout({ grpc, message }: CallFailure): boolean {
  return grpc === grpcCode.deadlineExceeded || reasonOf(grpc, message) === "connectTimeout";
}

function isConnectionFailure({ grpc, message }: CallFailure): boolean {
  const reason = reasonOf(grpc, message);
  return grpc === grpcCode.unavailable && reason !== undefined && reason !== "mixedEndpoints";
}

/**
 * Waits for the first response to a read that may have been sent to several members. Rejects if the latest attempt
 * fails, or if no response arrives within `shareMs`.
 *
 * @param link - If given, the wait continues while this connection is being established or is receiving a
 *   large response. A second request to the same address would only compete with the first.
 */
async function firstResponse(
  clock: ClientClock,
  attempts: readonly Promise<Reply>[],
  shareMs: number,
  link: Connection | undefined,
): Promise<Reply> {
  let timer: Timer | undefined;
  const bytesBefore = link?.bytesRead ?? 0;
  try {
    return await new Promise((resolve, reject) => {
      attempts.forEach((pending, index) => {
        pending.then(resolve, index === attempts.length - 1 ? reject : () => undefined);
      });
      timer = clock.after(shareMs, () => {
        if (link !== undefined && (!link.isReady || link.bytesRead - bytesBefore >= transferBytesMin)) return;
        reject(new CallFailure(grpcCode.deadlineExceeded, noResponseInTimeText, true));
      });
    });
  } finally {
    timer?.cancel();
  }
}

/**
 * Waits for a late response to a request that was sent several times and whose last attempt has failed.
 * Returns the first response to an earlier attempt. Returns a failure if the call is aborted or the client is
 * closed during the wait, and undefined if the attempts fail for other reasons.
 */
async function lateResponse(attempts: readonly Promise<Reply>[]): Promise<Reply | CallFailure | undefined> {
  try {
    return await Promise.any(attempts);
  } catch (error) {
    return ((error as AggregateError).errors as CallFailure[]).find(({ grpc }) => grpc === grpcCode.canceled);
  }
}

function decodeResponse<Request, Response>(
  method: UnaryMethod<Request, Response>,
  { bytes, timelineId }: Reply,
  connection: Connection,
  isRead: boolean,
): Response {
  try {
    return withTimeline(method.decode(bytes), timelineId);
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
