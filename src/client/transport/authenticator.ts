/** Password authentication: obtains a token with Auth.Authenticate and supplies it to every call. */

import { Metadata } from "@grpc/grpc-js";
import type { AuthenticateRequest as Credentials } from "../../codec/index.ts";
import { grpcCode } from "../../lib/errors.ts";
import { isTokenRejection } from "../errors.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection } from "./connection.ts";
import { methods } from "./methods.ts";

const authOffText = "etcdserver: authentication is not enabled";

/**
 * Obtains a token for the configured user, attaches it to every call, and obtains a new token when the server
 * rejects it.
 */
export class Authenticator {
  readonly #user: Credentials | undefined;
  /**
   * The gRPC metadata that is sent with every call and carries the auth token. Undefined while the client
   * still has to authenticate.
   */
  #metadata: Metadata | undefined;
  /**
   * Authentications in flight, shared by all calls to the same member. They are kept per member so that a
   * partitioned member does not block calls to the others.
   */
  readonly #pending = new Map<Connection, Promise<Metadata>>();

  constructor(user: Credentials | undefined) {
    this.#user = user;
    if (user === undefined) this.#metadata = new Metadata();
  }

  /**
   * Returns the gRPC metadata that carries the auth token for a call. Authenticates first if a user is
   * configured and there is no token yet.
   *
   * @param deadlineMs - Deadline as a time of the client's clock.
   * @throws CallFailure if authentication fails. The error marks the call as not sent.
   */
  async metadata(connection: Connection, deadlineMs: number): Promise<Metadata> {
    if (this.#metadata !== undefined) return this.#metadata;
    const pending =
      this.#pending.get(connection) ??
      this.#authenticate(connection, deadlineMs, this.#user!).finally(() => this.#pending.delete(connection));
    this.#pending.set(connection, pending);
    return pending;
  }

  /**
   * Returns true if `failure` means that the server has rejected the auth token in `metadata`. If that token
   * is still the current one, discards it, so that the next call authenticates again.
   */
  forgetIfStale(metadata: Metadata, failure: { readonly message: string }): boolean {
    if (this.#user === undefined || !isTokenRejection(failure.message)) return false;
    if (this.#metadata === metadata) this.#metadata = undefined;
    return true;
  }

  async #authenticate(connection: Connection, deadlineMs: number, user: Credentials): Promise<Metadata> {
    const { path, encode, decode } = methods.authenticate;
    const request = encode(user);
    try {
      const response = await connection.unary(path, request, new Metadata(), deadlineMs, undefined);
      const metadata = new Metadata();
      metadata.set("token", decode(response).token);
      this.#metadata = metadata;
      return metadata;
    } catch (error) {
      if (!(error instanceof CallFailure)) {
        const text = `the response to ${path} is invalid: ${(error as Error).message}`;
        throw new CallFailure(grpcCode.internal, text, false);
      }
      // Like etcd's clients, continue without a token if the cluster has authentication disabled.
      if (error.message === authOffText) {
        this.#metadata = new Metadata();
        return this.#metadata;
      }
      throw new CallFailure(error.grpc, error.message, false);
    }
  }
}
