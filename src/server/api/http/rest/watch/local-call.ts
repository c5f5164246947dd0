/**
 * Calls a streaming gRPC handler from inside the server. The REST API's watches use it, and so get the
 * permission checks, limits, metrics and audit log of gRPC.
 */

import { assert } from "../../../../../lib/assert.ts";
import type { Clock } from "../../../../../lib/clock.ts";
import { type GrpcCode, grpcCode } from "../../../../../lib/errors.ts";
import { silentLogger } from "../../../../../lib/logger.ts";
import type { AuditEntry } from "../../../dispatch/audit-entry.ts";
import { toStatus } from "../../../transport/status.ts";
import type {
  CallContext,
  DuplexStream,
  MethodTable,
  TransportObserver,
} from "../../../transport/transport.ts";

export interface LocalCallOptions {
  readonly methods: MethodTable;
  readonly observer: TransportObserver;
  readonly clock: Clock;
}

/**
 * One streaming call whose responses wait in a queue until the caller takes them. The handler sees the queue's
 * size as backpressure, and the queue counts toward the member's budget for unread responses.
 */
export class LocalCall implements DuplexStream, CallContext {
  readonly metadata: ReadonlyMap<string, string>;
  readonly peer: string;
  readonly commonName: string | undefined;
  readonly account: CallContext["account"];
  readonly timeoutMs = undefined;
  audit: AuditEntry | undefined;
  isCancelled = false;
  queuedBytes = 0;
  readonly #caller: CallContext;
  readonly #path: string;
  readonly #options: LocalCallOptions;
  readonly #startMs: number;
  readonly #queue: Buffer[] = [];
  readonly #cancelListeners: (() => void)[] = [];
  #onMessage: ((message: Buffer) => void) | undefined;
  #onDrain: (() => void) | undefined;
  #wake: (() => void) | undefined;
  #isPaused = false;
  #isEnded = false;
  #error: Error | undefined;

  /** Starts a call to the method at `path` with the credentials of `caller`, and sends the first request. */
  constructor(path: string, request: Buffer, caller: CallContext, options: LocalCallOptions) {
    this.metadata = caller.metadata;
    this.peer = caller.peer;
    this.account = caller.account;
    this.#caller = caller;
    this.commonName = caller.commonName;
    this.#path = path;
    this.#options = options;
    this.#startMs = options.clock.nowMs();
    const method = options.methods.get(path);
    assert(method !== undefined && method.kind !== "unary", "a local call requires a streaming method");
    options.observer.started(path, this.metadata);
    try {
      if (method.kind === "duplex") {
        method.handle(this);
        this.request(request);
      } else {
        options.observer.received(path, request.length);
        method.handle(request, this);
      }
    } catch (error) {
      this.end(error as Error);
    }
  }

  /** Sends a request on a bidirectional call. The request is dropped if the handler has paused its input. */
  request(message: Buffer): void {
    if (this.#isPaused || this.#isEnded) return;
    this.#options.observer.received(this.#path, message.length);
    this.#onMessage?.(message);
  }

  /**
   * Resolves with true when a response is queued, or with false if the call has ended and the queue is empty.
   * Rejects instead of returning false if the call has failed.
   */
  async hasResponse(): Promise<boolean> {
    if (this.#queue.length === 0 && !this.#isEnded)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#queue.length > 0) return true;
    if (this.#error !== undefined) throw this.#error;
    return false;
  }

  /** Passes the oldest response to `consume`, and removes it from the queue when `consume` has finished. */
  async take(consume: (message: Buffer) => Promise<void>): Promise<void> {
    const [message] = this.#queue;
    if (message === undefined) return;
    // The consumer holds a decoded copy of the message.
    this.account?.addUnread(message.length);
    await consume(message).finally(() => this.account?.addUnread(-message.length));
    if (this.isCancelled) return;
    this.#queue.shift();
    this.#count(-message.length);
    if (this.#queue.length === 0) this.#onDrain?.();
  }

  /** Stops the handler and drops the queued responses. */
  cancel(): void {
    this.isCancelled = true;
    this.#finish(grpcCode.canceled);
    this.#queue.length = 0;
    this.#count(-this.queuedBytes);
    for (const listener of this.#cancelListeners.splice(0)) listener();
  }

  holdUntil(work: Promise<unknown>): void {
    this.#caller.holdUntil?.(work);
  }

  get context(): CallContext {
    return this;
  }

  get isAbandoned(): boolean {
    return this.isCancelled;
  }

  get queuedMessages(): number {
    return this.#queue.length;
  }

  send(message: Buffer): boolean {
    if (this.#isEnded) return false;
    this.#options.observer.sent(this.#path, message.length);
    this.#queue.push(message);
    this.#count(message.length);
    this.#wake?.();
    return false;
  }

  end(error?: Error): void {
    if (this.#isEnded) return;
    this.#error = error;
    this.#finish(error === undefined ? grpcCode.ok : toStatus(error, silentLogger).code);
  }

  onCancel(fn: () => void): void {
    if (this.isCancelled) fn();
    else this.#cancelListeners.push(fn);
  }

  onDrain(fn: () => void): void {
    this.#onDrain = fn;
  }

  onMessage(fn: (message: Buffer) => void): void {
    this.#onMessage = fn;
  }

  /** Does nothing, because an in-process caller never half-closes its request stream. */
  onHalfClose(): void {}

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  #finish(code: GrpcCode): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { observer, clock } = this.#options;
    observer.handled(this.#path, code, clock.nowMs() - this.#startMs);
    this.#wake?.();
  }

  #count(bytes: number): void {
    this.queuedBytes += bytes;
    this.account?.addUnread(bytes);
  }
}
