/**
 * A bidirectional gRPC stream that reconnects automatically. Watches and lease keep-alives are built on it.
 */

import type { Metadata } from "@grpc/grpc-js";
import type { Timer } from "../clock.ts";
import { isLearnerRejection, isRejection, MetaStoreError, outcomeOfWrite } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection, DuplexCall } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";

/**
 * Maximum time for a stream to obtain an auth token, counted from when it starts connecting, in milliseconds.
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
  onMessage(message: Buffer): void;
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
  readonly #abandoned = new Map<DuplexCall, (message: Buffer) => void>();
  #metadata: Metadata | undefined;
  #isClosed = false;
  #failures = 0;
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
    return this.#call !== undefined;
  }

  get endpoint(): string {
    return this.#connection.endpoint.name;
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
    this.#call?.send(message);
  }

  /** True if the stream is connected and there is another endpoint that it could move to. */
  get isMovable(): boolean {
    return this.#call !== undefined && this.#pool.size > 1;
  }

  /**
   * Moves the stream to the next endpoint but leaves the old gRPC call open. Late responses on the old call
   * are passed to `onLate` until that call is cancelled.
   */
  failOver(failure: CallFailure, onLate: (message: Buffer) => void): void {
    if (this.#call === undefined) return;
    this.#abandoned.set(this.#call, onLate);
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
   */
  reauthenticate(failure: CallFailure): boolean {
    if (this.#metadata === undefined || !this.#authenticator.forgetIfStale(this.#metadata, failure))
      return false;
    this.reopen(failure);
    return true;
  }

  close(): void {
    this.#isClosed = true;
    this.#retryTimer?.cancel();
    this.#call?.cancel();
    this.#call = undefined;
    this.cancelAbandoned();
  }

  /**
   * Cancels the gRPC calls that were left open when the stream moved to another member, except for the newest
   * `keepCount` of them.
   */
  cancelAbandoned(keepCount = 0): void {
    for (const call of this.#abandoned.keys()) {
      if (this.#abandoned.size <= keepCount) return;
      this.#abandoned.delete(call);
      call.cancel();
    }
  }

  async #open(): Promise<void> {
    const connection = this.#pool.current();
    this.#connection = connection;
    const tokenDeadlineMs =
      this.#options.clock.nowMs() + Math.min(this.#options.timeoutMs / this.#pool.size, tokenTimeoutMsMax);
    try {
      await this.#pool.waitForConnect(connection, this.#options.connectTimeoutMs);
      this.#metadata = await this.#authenticator.metadata(connection, tokenDeadlineMs);
      if (this.#isClosed) return;
      const metadata = this.#metadata.clone();
      // With this header, a member that has no leader ends the stream instead of leaving it idle.
      metadata.set("hasleader", "true");
      const call = connection.duplex(this.#path, metadata, {
        onMessage: (message) => this.#receive(call, message),
        onEnd: (failure) => {
          if (!this.#abandoned.delete(call)) this.#broken(failure);
        },
      });
      this.#call = call;
    } catch (error) {
      if (!(error instanceof CallFailure)) throw error;
      this.#broken(error);
      return;
    }
    this.#handlers.onOpen();
  }

  #receive(call: DuplexCall, message: Buffer): void {
    const onLate = this.#abandoned.get(call);
    if (onLate !== undefined) {
      onLate(message);
      return;
    }
    this.#failures = 0;
    this.#handlers.onMessage(message);
  }

  #broken(failure: CallFailure): void {
    if (this.#isClosed) return;
    this.#call = undefined;
    this.#pool.failOver(this.#connection);
    this.#failures += 1;
    const isStale =
      this.#metadata !== undefined && this.#authenticator.forgetIfStale(this.#metadata, failure);
    const canTryAnother = this.#pool.size > 1 && isLearnerRejection(failure.message);
    const mayBeApplied = this.#handlers.isWriting === true && failure.isSent;
    const error = new MetaStoreError({
      grpc: failure.grpc,
      message: failure.message,
      outcome: mayBeApplied ? outcomeOfWrite(failure.grpc, failure.message) : "not-applied",
      endpoint: this.endpoint,
    });
    const isRejected = isRejection(error) && !isStale && !canTryAnother;
    if (this.#pool.isClosed || isRejected) {
      this.close();
      this.#handlers.onHalt(error);
      return;
    }
    this.#handlers.onLost(error);
    if (this.#isClosed) return;
    // Try the next endpoint immediately, and back off once every endpoint has failed.
    const round = Math.floor((this.#failures - 1) / this.#pool.size);
    const delayMs = round === 0 && this.#failures < this.#pool.size ? 0 : backoffMs(Math.max(round, 1));
    this.#retryTimer = this.#options.clock.after(delayMs, () => void this.#open());
  }
}
