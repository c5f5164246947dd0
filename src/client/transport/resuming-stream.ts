/**
 * A bidirectional gRPC stream that reconnects automatically. Watches and lease keep-alives are built on it.
 */

import type { Metadata } from "@grpc/grpc-js";
import type { Timer } from "../clock.ts";
import { publishRetry } from "../diagnostics.ts";
import { isRejection, type MetaStoreError } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection, DuplexCall } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";
import { withLeaderRequired } from "./methods.ts";

/**
 * Maximum time for a stream to wait for an auth token from one member, in milliseconds.
 * It applies even if the call timeout is longer, because a partitioned member issues no token and the stream
 * reports nothing while it waits.
 */
const tokenTimeoutMsMax = 4_000;
/**
 * Maximum number of old gRPC calls that a stream keeps open after moving to another member, in order to
 * receive their late responses.
 */
const abandonedCallsMax = 16;

export interface StreamHandlers {
  /**
   * True if the stream's requests change state on the server. If the connection breaks, the error can then
   * say that the requests may have been applied.
   */
  readonly isWriting?: boolean;
  /**
   * Called each time the stream has connected or reconnected. The server remembers nothing from earlier
   * connections, so the handler must send its requests again.
   */
  onOpen(): void;
  onMessage(message: Buffer, timelineId?: string): void;
  /**
   * Called when the stream has lost its connection, failed to connect, or was told to reconnect. The stream
   * then connects again.
   */
  onLost(error: MetaStoreError): void;
  /**
   * Called when the stream has ended for good, because the server rejected it permanently or the client was
   * closed.
   */
  onHalt(error: MetaStoreError): void;
}

/**
 * A bidirectional gRPC stream that reconnects to the next endpoint whenever it breaks. It ends only when it
 * is closed or a server rejects it permanently.
 */
export class ResumingStream {
  readonly #path: string;
  readonly #pool: EndpointPool;
  readonly #authenticator: Authenticator;
  readonly #options: ResolvedOptions;
  readonly #handlers: StreamHandlers;
  #connection: Connection;
  #call: DuplexCall | undefined;
  /**
   * The gRPC calls that this stream left open when it failed over to another member, oldest first, each with
   * a handler for late responses. They stay open because the new member may respond just as slowly as the old
   * one.
   */
  readonly #abandoned = new Map<DuplexCall, StreamHandlers["onMessage"]>();
  /** The most recently abandoned call, which still carries the requests until the next call is open. */
  #interim: DuplexCall | undefined;
  #metadata: Metadata | undefined;
  readonly #closing = new AbortController();
  /** The numbers of consecutive failures of members, and of the client's credentials. */
  #failures = 0;
  #renewals = 0;
  #retryTimer: Timer | undefined;

  constructor(
    path: string,
    pool: EndpointPool,
    authenticator: Authenticator,
    options: ResolvedOptions,
    handlers: StreamHandlers,
  ) {
    this.#path = path;
    this.#pool = pool;
    this.#authenticator = authenticator;
    this.#options = options;
    this.#handlers = handlers;
    this.#connection = pool.current();
    void this.#open();
  }

  get isOpen(): boolean {
    return (this.#call ?? this.#interim) !== undefined;
  }

  get endpoint(): string {
    return this.#connection.endpoint.name;
  }

  get connection(): Connection {
    return this.#connection;
  }

  /** Number of bytes received on the stream's current connection, including those of other calls. */
  get bytesRead(): number {
    return this.#connection.bytesRead;
  }

  /** True if every endpoint presents an untrusted certificate and none has ever presented a trusted one. */
  get isNoneTrusted(): boolean {
    return this.#pool.isNoneTrusted;
  }

  /**
   * Sends a message on the stream. While the stream is disconnected, the message is dropped, because the
   * stream's owner resends its requests after reconnecting.
   */
  send(message: Buffer): void {
    (this.#call ?? this.#interim)?.send(message);
  }

  /** Stops or continues the delivery of the current call's messages. */
  setPaused(isPaused: boolean): void {
    this.#call?.setPaused(isPaused);
  }

  /** True if the stream is connected and is not already moving to another member. */
  get isMovable(): boolean {
    return this.#call !== undefined;
  }

  /**
   * Moves the stream to the next endpoint or to a new connection, but leaves the old gRPC call open. Responses on
   * the old call are passed to `onLate` until that call is cancelled.
   */
  failOver(failure: CallFailure, onLate: StreamHandlers["onMessage"]): void {
    if (this.#call === undefined) return;
    this.#abandoned.set(this.#call, onLate);
    this.#interim = this.#call;
    this.cancelAbandoned(abandonedCallsMax);
    this.#broken(failure);
  }

  /**
   * Reconnects the stream by cancelling its gRPC call and starting a new one on the next endpoint. Does
   * nothing if no call is open.
   */
  reopen(failure: CallFailure): void {
    if (this.#call === undefined) return;
    this.#call.cancel();
    this.#broken(failure);
  }

  /**
   * If `failure` means that the auth token is no longer valid, reconnects the stream with a new token and
   * returns true. Otherwise returns false.
   *
   * @param renewals - How often the rejected request has already been repeated with a new token.
   */
  reauthenticate(failure: CallFailure, renewals: number): boolean {
    const checked = this.#metadata && this.#authenticator.checkToken(this.#metadata, failure, renewals);
    if (checked?.isAboutCredentials !== true) return false;
    this.#renewals = renewals;
    this.reopen(checked);
    return true;
  }

  close(): void {
    this.#closing.abort();
    this.#interim = undefined;
    this.#retryTimer?.cancel();
    this.#call?.cancel();
    this.#call = undefined;
    this.cancelAbandoned();
  }

  /**
   * Cancels the gRPC calls that were left open when the stream moved to another member, except for the newest
   * `keepCount` of them and the one that still carries the requests.
   */
  cancelAbandoned(keepCount = 0): void {
    for (const call of this.#abandoned.keys()) {
      if (this.#abandoned.size <= keepCount || call === this.#interim) return;
      this.#abandoned.delete(call);
      call.cancel();
    }
  }

  async #open(): Promise<void> {
    const connection = this.#pool.current();
    this.#connection = connection;
    const { timeoutMs, connectTimeoutMs } = this.#options;
    const { signal } = this.#closing;
    connection.hold();
    try {
      await this.#pool.waitForConnect(connection, connectTimeoutMs, signal);
      const tokenTimeoutMs = Math.min(timeoutMs / this.#pool.size, tokenTimeoutMsMax);
      const metadata = await this.#authenticator.metadata(connection, tokenTimeoutMs, signal);
      if (signal.aborted) return;
      const call = connection.duplex(this.#path, withLeaderRequired(metadata), {
        onMessage: (message, timelineId) => this.#receive(call, message, timelineId),
        onEnd: (failure) => {
          if (call === this.#interim) this.#interim = undefined;
          // A stream has no deadline, so it obtains new tokens without a limit.
          if (!this.#abandoned.delete(call))
            this.#broken(this.#authenticator.checkToken(metadata, failure, 0));
        },
      });
      this.#metadata = metadata;
      this.#call = call;
      this.#interim = undefined;
    } catch (error) {
      if (!(error instanceof CallFailure)) throw error;
      this.#broken(error);
      return;
    } finally {
      connection.release();
    }
    this.#handlers.onOpen();
  }

  #receive(call: DuplexCall, message: Buffer, timelineId: string | undefined): void {
    const onLate = this.#abandoned.get(call);
    if (onLate !== undefined) {
      onLate(message, timelineId);
      return;
    }
    this.#failures = 0;
    this.#renewals = 0;
    this.#handlers.onMessage(message, timelineId);
  }

  #broken(failure: CallFailure): void {
    const { signal } = this.#closing;
    if (signal.aborted) return;
    this.#call = undefined;
    const error = failure.toError(this.endpoint, this.#handlers.isWriting);
    if (this.#pool.isClosed || isRejection(error)) {
      this.close();
      this.#handlers.onHalt(error);
      return;
    }
    const delayMs = failure.isAboutCredentials ? this.#nextRenewalMs() : this.#failOver(failure);
    this.#handlers.onLost(error);
    if (signal.aborted) return;
    this.#retryTimer = this.#options.clock.after(delayMs, () => void this.#open());
    publishRetry(this.#path, delayMs, () => error);
  }

  /** Returns the delay before the stream authenticates again, in milliseconds. */
  #nextRenewalMs(): number {
    this.#renewals += 1;
    return this.#renewals === 1 ? 0 : backoffMs(this.#renewals - 1);
  }

  /**
   * Switches to the next endpoint, and returns the delay before the stream connects to it, in milliseconds. There is
   * no delay until every endpoint has failed.
   */
  #failOver(failure: CallFailure): number {
    this.#pool.failOver(this.#connection, failure);
    this.#failures += 1;
    const { size } = this.#pool;
    return this.#failures < size ? 0 : backoffMs(Math.max(Math.floor((this.#failures - 1) / size), 1));
  }
}
