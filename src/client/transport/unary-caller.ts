import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import { isLearnerRefusal, isMemberTrouble, MetaStoreError, outcomeOfWrite } from "../errors.ts";
import { type CallOptions, type ResolvedOptions, timeoutMsOf } from "../options.ts";
import { abortedFailure, unlessAborted } from "./abort.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";
import type { UnaryMethod } from "./methods.ts";

/** The connection to use in place of the pool's choice, for calls about one member. */
export interface CallTarget {
  readonly connection?: Connection;
  /** The first failure is the answer: for questions about how a member is. */
  readonly isTriedOnce?: boolean;
  /** Called immediately before each attempt is sent, after connecting and authenticating. */
  readonly onSend?: () => void;
}

/** What is sent, to one member after the other. */
interface Attempt {
  readonly path: string;
  readonly bytes: Buffer;
  /** By performance.now(), as all times here: the computer's clock may be set meanwhile. */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether another member may have it. */
  readonly isMovable: boolean;
  readonly onSend: (() => void) | undefined;
}

/**
 * Makes unary calls: deadline, failover, retries. A read is tried again when a member fails or does not answer; a write
 * only when it was surely not applied (errors.md section 5), since trying again could apply it twice.
 */
export class UnaryCaller {
  readonly #pool: EndpointPool;
  readonly #authenticator: Authenticator;
  readonly #options: ResolvedOptions;

  constructor(pool: EndpointPool, authenticator: Authenticator, options: ResolvedOptions) {
    this.#pool = pool;
    this.#authenticator = authenticator;
    this.#options = options;
  }

  /**
   * @param isRead whether the request changes nothing; by default what its method says
   * @throws MetaStoreError
   */
  async call<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions & CallTarget = {},
    isRead: boolean = method.isRead,
  ): Promise<Response> {
    const bytes = method.encode(request);
    const { signal, onSend } = options;
    const deadlineMs = performance.now() + timeoutMsOf(options, this.#options);
    /** Of a read, from each member that was asked: the first one counts. */
    const answers: Promise<Buffer>[] = [];
    for (let attempt = 1; ; attempt++) {
      const connection = options.connection ?? this.#pool.current();
      const endpoints = options.connection ? 1 : this.#pool.size;
      let failure: CallFailure;
      try {
        const turnsLeft = endpoints - ((attempt - 1) % endpoints);
        const patienceMs = (deadlineMs - performance.now()) / turnsLeft;
        const answer = this.#attempt(
          connection,
          {
            path: method.path,
            bytes,
            deadlineMs,
            signal,
            isMovable: endpoints > 1 && options.isTriedOnce !== true,
            onSend,
          },
          patienceMs,
        );
        // Also when setEndpoints() has left a single one meanwhile: an answer that nobody awaits would end the process.
        if (isRead && (endpoints > 1 || answers.length > 0)) answers.push(answer);
        const response = await (answers.length > 0 ? firstOf(answers, patienceMs) : answer);
        return decodeResponse(method, response, connection, isRead);
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        failure = error;
      }
      const isSafe = options.isTriedOnce !== true && this.#isSafeToRepeat(failure, isRead, endpoints);
      // Also when this call is not repeated: the calls after it must not wait for a member that is cut off.
      if (!options.connection && (isSafe || isMemberTrouble(failure.grpc))) this.#pool.leave(connection);
      const delayMs = attempt % endpoints === 0 ? backoffMs(attempt / endpoints) : 0;
      const isLast =
        attempt >= this.#options.retryRoundsMax * endpoints || performance.now() + delayMs >= deadlineMs;
      const last = isSafe && isLast ? await lateAnswer(answers, failure) : failure;
      if (Buffer.isBuffer(last)) return decodeResponse(method, last, connection, isRead);
      if (!isSafe || isLast) throw toMetaStoreError(last, connection, isRead, signal);
      if (delayMs > 0) await this.#pool.pause(delayMs, signal);
    }
  }

  /** @param patienceMs how long the member may take to give a token: one that is cut off from its cluster gives none */
  async #attempt(
    connection: Connection,
    { path, bytes, deadlineMs, signal, isMovable, onSend }: Attempt,
    patienceMs: number,
  ): Promise<Buffer> {
    if (signal?.aborted) throw abortedFailure(false);
    const turnEndMs = performance.now() + patienceMs;
    const leftMs = Math.max(deadlineMs - performance.now(), 0);
    const connectMs = Math.min(leftMs, this.#options.connectTimeoutMs);
    await unlessAborted(
      isMovable ? this.#pool.settle(connection, connectMs) : connection.settle(connectMs),
      signal,
    );
    for (let isRenewed = false; ; isRenewed = true) {
      const metadata = await unlessAborted(this.#authenticator.metadata(connection, turnEndMs), signal);
      onSend?.();
      try {
        return await connection.unary(path, bytes, metadata, deadlineMs, signal);
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        if (!this.#authenticator.forgetIfStale(metadata, error) || isRenewed) throw error;
      }
    }
  }

  #isSafeToRepeat(failure: CallFailure, isRead: boolean, endpoints: number): boolean {
    if (isMemberTrouble(failure.grpc)) return isRead || !failure.isSent;
    return endpoints > 1 && isLearnerRefusal(failure.message);
  }
}

/** The first answer that comes; the failure of the last one, or of all when they take longer than `patienceMs`. */
async function firstOf(answers: readonly Promise<Buffer>[], patienceMs: number): Promise<Buffer> {
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((resolve, reject) => {
      answers.forEach((answer, index) => {
        answer.then(resolve, index === answers.length - 1 ? reject : () => undefined);
      });
      const failure = new CallFailure(grpcCode.deadlineExceeded, "the server does not answer", true);
      timer = setTimeout(() => reject(failure), Math.min(patienceMs, TIMER_MS_MAX));
    });
  } finally {
    clearTimeout(timer);
  }
}

/** What a member still answers that was asked before another one failed with `failure`; that failure, if none does. */
async function lateAnswer(
  answers: readonly Promise<Buffer>[],
  failure: CallFailure,
): Promise<Buffer | CallFailure> {
  try {
    return await Promise.any(answers);
  } catch (error) {
    // Who aborts the call, or closes the client, ends the wait.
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
    throw new MetaStoreError({
      grpc: grpcCode.internal,
      message: `the answer of ${method.path} does not decode: ${error.message}`,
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
  return new MetaStoreError({
    grpc: failure.grpc,
    message: failure.message,
    endpoint: connection.endpoint.name,
    outcome: isUnsure ? "unknown" : "not-applied",
    cause: signal?.aborted ? signal.reason : undefined,
  });
}
