/** Password authentication: obtains a token with Auth.Authenticate and supplies it to every call. */

import { Metadata } from "@grpc/grpc-js";
import { localLoginHeader } from "../../lib/api/local-login.ts";
import { errorTable, grpcCode } from "../../lib/errors.ts";
import { publishRetry } from "../diagnostics.ts";
import { isTokenRejection } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import { checkText } from "../validate.ts";
import { abortedFailure, onAbort, unlessAborted } from "./abort.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection } from "./connection.ts";
import { CredentialSource } from "./credential-source.ts";
import { methods, withLeaderRequired } from "./methods.ts";

/**
 * Maximum number of consecutive tokens that are replaced because the server calls them invalid. More rejections
 * indicate a misconfiguration, such as members with different signing keys.
 */
const invalidTokensMax = 5;

/**
 * Obtains a token for the configured user, attaches it to every call, and obtains a new token when the server
 * rejects it.
 */
export class Authenticator {
  readonly #options: ResolvedOptions;
  /** The source of the password, if the application supplies the password through a function. */
  readonly #passwords: CredentialSource<string> | undefined;
  /** The password for which a server last issued a token. */
  #acceptedPassword: string | undefined;
  /**
   * The gRPC metadata that is sent with every call and carries the auth token. Undefined while the client
   * still has to authenticate.
   */
  #metadata: Metadata | undefined;
  /**
   * Authentications in flight, shared by all calls on the same connection. They are kept per connection so that a
   * partitioned member does not block calls to the others.
   */
  readonly #pending = new Map<Connection, Promise<void>>();
  /** The calls that wait for a token. A token from any member serves all of them. */
  readonly #waiters = new Set<(metadata: Metadata) => void>();

  /**
   * Creates the authenticator without authenticating.
   *
   * @param closed - A signal that is aborted when the client's connections are closed.
   */
  constructor(options: ResolvedOptions, closed: AbortSignal) {
    this.#options = options;
    if (options.user === undefined) this.#metadata = new Metadata();
    const password = options.user?.password;
    if (typeof password !== "function") return;
    const load = async (): Promise<string> => {
      const value = await password();
      checkText("connect: user", "the result of password()", value);
      return value;
    };
    this.#passwords = new CredentialSource("user.password", load, options.clock, closed);
  }

  /**
   * Returns the gRPC metadata that carries the auth token for a call. Authenticates first if a user is
   * configured and there is no token yet.
   *
   * @param timeoutMs - Maximum time to wait. The authentication itself may take the client's default timeout,
   *   so that a slow member's token still serves a later attempt.
   * @throws CallFailure if authentication fails. The error marks the call as not sent.
   */
  async metadata(connection: Connection, timeoutMs: number, signal?: AbortSignal): Promise<Metadata> {
    if (signal?.aborted) throw abortedFailure(false);
    if (this.#metadata !== undefined) return this.#metadata;
    const pending = this.#pending.get(connection) ?? this.#start(connection, timeoutMs);
    return new Promise((resolve, reject) => {
      const finish = (result: Metadata | CallFailure): void => {
        timer.cancel();
        stopListening();
        this.#waiters.delete(finish);
        if (result instanceof Metadata) resolve(result);
        else reject(result);
      };
      const timer = this.#options.clock.after(timeoutMs, () =>
        finish(new CallFailure(grpcCode.deadlineExceeded, "the server did not issue a token in time", false)),
      );
      const stopListening = onAbort(signal, () => finish(abortedFailure(false)));
      this.#waiters.add(finish);
      pending.catch(finish);
    });
  }

  /**
   * Authenticates with a member that has rejected {@link metadata} for lack of a leader. The result serves one call on
   * that connection, which must be a request for the status, the member list or a backup.
   *
   * @throws CallFailure if authentication fails. etcd reports "no leader" again.
   */
  async localMetadata(connection: Connection, timeoutMs: number, signal?: AbortSignal): Promise<Metadata> {
    if (signal?.aborted) throw abortedFailure(false);
    const headers = new Metadata();
    if (this.#options.user === undefined) return headers;
    headers.set(localLoginHeader, "true");
    const deadlineMs = this.#options.clock.nowMs() + timeoutMs;
    return await unlessAborted(this.#authenticate(connection, deadlineMs, headers), signal);
  }

  /**
   * Handles the failure of a request that was sent with `metadata`. If the server has rejected the token, discards
   * the token, so that the next attempt authenticates again.
   *
   * @param renewals - How often the request has already been repeated with a new token.
   * @returns A temporary failure if the request should be repeated with a new token, and otherwise `failure`.
   */
  checkToken(metadata: Metadata, failure: CallFailure, renewals: number): CallFailure {
    // If authentication has been enabled since, the server takes the user of a request without a token from its certificate.
    const needsToken =
      failure.message === errorTable.permissionDenied.text && metadata.get("token").length === 0;
    if (this.#options.user === undefined || !(needsToken || isTokenRejection(failure.message)))
      return failure;
    if (this.#metadata === metadata) this.#metadata = undefined;
    // On etcd, every change to a user or a role outdates all JWT tokens, however new they are.
    const isTemporary = failure.message === errorTable.authRevisionOld.text || renewals < invalidTokensMax;
    return isTemporary ? CallFailure.ofCredentials(failure.message) : failure;
  }

  #start(connection: Connection, timeoutMs: number): Promise<void> {
    const { clock, timeoutMs: defaultTimeoutMs } = this.#options;
    const deadlineMs = clock.nowMs() + Math.max(timeoutMs, defaultTimeoutMs);
    connection.hold();
    const pending = this.#authenticate(connection, deadlineMs, new Metadata())
      .finally(() => {
        this.#pending.delete(connection);
        connection.release();
      })
      .then((metadata) => {
        this.#metadata = metadata;
        for (const finish of [...this.#waiters]) finish(metadata);
      });
    this.#pending.set(connection, pending);
    return pending;
  }

  /**
   * Authenticates with the current password. The password of a function changes a little before or after the
   * server's, so the previous password is tried too, and a rejection is only temporary. So is the rejection of a fixed
   * password that has worked, because a restore can bring back an older one until the operator repeats the change.
   */
  async #authenticate(connection: Connection, deadlineMs: number, headers: Metadata): Promise<Metadata> {
    const fixed = { value: this.#options.user!.password as string, failure: undefined };
    const { value, failure } = this.#passwords === undefined ? fixed : await this.#passwords.get();
    if (failure !== undefined)
      publishRetry(methods.authenticate.path, 0, () => failure.toError(connection.endpoint.name));
    for (const password of new Set([value, this.#acceptedPassword ?? value])) {
      try {
        const metadata = await this.#requestToken(connection, deadlineMs, headers, password);
        if (metadata.get("token").length > 0) this.#acceptedPassword = password;
        return metadata;
      } catch (error) {
        const mayWorkLater = this.#passwords !== undefined || this.#acceptedPassword !== undefined;
        if (!mayWorkLater || (error as CallFailure).message !== errorTable.authFailed.text) throw error;
      }
    }
    throw CallFailure.ofCredentials(errorTable.authFailed.text, failure?.toError(connection.endpoint.name));
  }

  async #requestToken(
    connection: Connection,
    deadlineMs: number,
    headers: Metadata,
    password: string,
  ): Promise<Metadata> {
    const { path, encode, decode } = methods.authenticate;
    const request = encode({ name: this.#options.user!.name, password });
    const metadata = new Metadata();
    try {
      const response = await connection.unary(
        path,
        request,
        withLeaderRequired(headers),
        deadlineMs,
        undefined,
      );
      metadata.set("token", decode(response.bytes).token);
    } catch (error) {
      if (!(error instanceof CallFailure)) {
        const text = `the response to ${path} is invalid: ${(error as Error).message}`;
        throw new CallFailure(grpcCode.internal, text, false);
      }
      // Like etcd's clients, continue without a token if the cluster has authentication disabled.
      if (error.message !== errorTable.authNotEnabled.text) throw error.asNotSent();
    }
    return metadata;
  }
}
