import type { Metadata } from "@grpc/grpc-js";
import { isLearnerRefusal, isRefusal, MetaStoreError, outcomeOfWrite } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import type { Authenticator } from "./authenticator.ts";
import { backoffMs } from "./backoff.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection, DuplexCall } from "./connection.ts";
import type { EndpointPool } from "./endpoint-pool.ts";

/**
 * How long a member may take to be reached and give a token, whatever the time-out of calls: one that is cut off from its
 * cluster gives none, and nobody hears of the stream meanwhile.
 */
const tokenMsMax = 4_000;
/** Calls that were given up and are still heard. */
const lateCallsMax = 16;

export interface StreamHandlers {
  /** Whether what is sent changes something: where a call breaks, nobody knows whether it did. */
  readonly isWriting?: boolean;
  /** A call is open: send what the server must know. */
  onOpen(): void;
  onMessage(message: Buffer): void;
  /** The call broke or could not be opened; another is on its way. */
  onLost(error: MetaStoreError): void;
  /** The server refused for good; the stream is closed. */
  onHalt(error: MetaStoreError): void;
}

/** A bidi call that is opened again, on the next endpoint, each time it breaks, until close() or a refusal. */
export class ResumingStream {
  readonly #path: string;
  readonly #pool: EndpointPool;
  readonly #authenticator: Authenticator;
  readonly #options: ResolvedOptions;
  readonly #handlers: StreamHandlers;
  #connection: Connection;
  #call: DuplexCall | undefined;
  /** Given up by moveOn(), the oldest first, each with who still hears it: the members after theirs may be as slow. */
  readonly #late = new Map<DuplexCall, (message: Buffer) => void>();
  #metadata: Metadata | undefined;
  #isClosed = false;
  #failures = 0;
  #retryTimer: NodeJS.Timeout | undefined;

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

  /** Whether no server has ever shown a certificate that the client trusts. */
  get isNoneTrusted(): boolean {
    return this.#pool.isNoneTrusted;
  }

  /** Sends on the open call; without one the message is dropped, since onOpen starts over. */
  send(message: Buffer): void {
    this.#call?.send(message);
  }

  /** Whether a call is open and another endpoint could have it. */
  get isMovable(): boolean {
    return this.#call !== undefined && this.#pool.size > 1;
  }

  /** Gives up the open call for one at another endpoint. What it still answers goes to `onLate`, until leaveLate(). */
  moveOn(failure: CallFailure, onLate: (message: Buffer) => void): void {
    if (this.#call === undefined) return;
    this.#late.set(this.#call, onLate);
    this.leaveLate(lateCallsMax);
    this.#broken(failure);
  }

  /** Gives up the open call, which does not serve as it should, for another one. */
  reopen(failure: CallFailure): void {
    if (this.#call === undefined) return;
    this.#call.cancel();
    this.#broken(failure);
  }

  /** Opens the call anew with another token, if `failure` says that this is what it takes. */
  reauthenticate(failure: CallFailure): boolean {
    if (this.#metadata === undefined || !this.#authenticator.forgetIfStale(this.#metadata, failure))
      return false;
    this.reopen(failure);
    return true;
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#retryTimer);
    this.#call?.cancel();
    this.#call = undefined;
    this.leaveLate();
  }

  /** Ends the calls that were given up, but for so many of the newest. */
  leaveLate(spared = 0): void {
    for (const call of this.#late.keys()) {
      if (this.#late.size <= spared) return;
      this.#late.delete(call);
      call.cancel();
    }
  }

  async #open(): Promise<void> {
    const connection = this.#pool.current();
    this.#connection = connection;
    const turnEndMs = performance.now() + Math.min(this.#options.timeoutMs / this.#pool.size, tokenMsMax);
    try {
      await this.#pool.settle(connection, this.#options.connectTimeoutMs);
      this.#metadata = await this.#authenticator.metadata(connection, turnEndMs);
      if (this.#isClosed) return;
      const metadata = this.#metadata.clone();
      // A member cut off from its cluster ends the stream instead of staying silent.
      metadata.set("hasleader", "true");
      const call = connection.duplex(this.#path, metadata, {
        onMessage: (message) => this.#receive(call, message),
        onEnd: (failure) => {
          if (!this.#late.delete(call)) this.#broken(failure);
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
    const onLate = this.#late.get(call);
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
    this.#pool.leave(this.#connection);
    this.#failures += 1;
    const isStale =
      this.#metadata !== undefined && this.#authenticator.forgetIfStale(this.#metadata, failure);
    const isAnotherWilling = this.#pool.size > 1 && isLearnerRefusal(failure.message);
    const mayBeApplied = this.#handlers.isWriting === true && failure.isSent;
    const error = new MetaStoreError({
      grpc: failure.grpc,
      message: failure.message,
      outcome: mayBeApplied ? outcomeOfWrite(failure.grpc, failure.message) : "not-applied",
      endpoint: this.endpoint,
    });
    const isRefused = isRefusal(error) && !isStale && !isAnotherWilling;
    if (this.#pool.isClosed || isRefused) {
      this.close();
      this.#handlers.onHalt(error);
      return;
    }
    this.#handlers.onLost(error);
    if (this.#isClosed) return;
    // The first loss goes to the next endpoint at once; a full round of losses waits.
    const round = Math.floor((this.#failures - 1) / this.#pool.size);
    const delayMs = round === 0 && this.#failures < this.#pool.size ? 0 : backoffMs(Math.max(round, 1));
    this.#retryTimer = setTimeout(() => void this.#open(), delayMs);
  }
}
