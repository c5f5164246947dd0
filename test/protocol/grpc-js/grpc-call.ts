import type { IncomingHttpHeaders } from "node:http2";
import { type Metadata, ServerInterceptingCall, type ServerInterceptingCallInterface } from "@grpc/grpc-js";
import { type GrpcCode, grpcCode } from "../../../src/lib/errors.ts";
import type { CallStatus } from "../../../src/server/api/transport/status.ts";
import { toStatus } from "../../../src/server/api/transport/status.ts";
import type { CallContext, TransportOptions } from "../../../src/server/api/transport/transport.ts";
import { toGrpcGoStatus } from "./go-texts.ts";
import { RequestMetadata } from "./request-metadata.ts";

/**
 * Base class of the reference transport's calls.
 *
 * It is a grpc-js interceptor that never passes the call on. grpc-js provides the HTTP/2 stream, message
 * framing and the deadline, but its own per-call handler objects are never created. The same object is the
 * CallContext and the listener, to save allocations.
 */
export abstract class GrpcCall extends ServerInterceptingCall implements CallContext {
  readonly path: string;
  readonly metadata: ReadonlyMap<string, string>;
  readonly timeoutMs: number | undefined;
  isCancelled = false;

  protected readonly base: ServerInterceptingCallInterface;
  protected readonly options: TransportOptions;
  /** True once the status has been sent, or the call has ended without one. */
  protected isFinished = false;
  readonly #sendStatus: ServerInterceptingCallInterface["sendStatus"];
  readonly #startedAtMs: number;
  #isBegun = false;
  #isEndedByHandler = false;
  #cancelListeners: (() => void)[] | undefined;

  constructor(
    base: ServerInterceptingCallInterface,
    path: string,
    headers: IncomingHttpHeaders,
    options: TransportOptions,
  ) {
    super(base);
    this.base = base;
    this.path = path;
    this.metadata = new RequestMetadata(headers);
    this.options = options;
    const deadline = base.getDeadline();
    this.timeoutMs =
      deadline === Number.POSITIVE_INFINITY
        ? undefined
        : Math.max(0, Number(deadline) - options.clock.wallMs());
    this.#startedAtMs = options.observer === undefined ? 0 : options.clock.nowMs();
    // Intercept the statuses that grpc-js sends by itself, for an expired deadline or an oversized message.
    this.#sendStatus = base.sendStatus.bind(base);
    base.sendStatus = (status) =>
      this.#endedByTransport(status.code ?? grpcCode.unknown, status.details ?? "");
  }

  get peer(): string {
    const { remoteAddress, remotePort } = this.base.getConnectionInfo();
    return `${remoteAddress ?? "unknown"}:${remotePort ?? 0}`;
  }

  get isAbandoned(): boolean {
    return this.isCancelled;
  }

  onCancel(fn: () => void): void;
  /** Called by grpc-js when the call has ended for any reason. */
  onCancel(): void;
  onCancel(fn?: () => void): void {
    if (fn === undefined) this.#over();
    else if (this.isCancelled) fn();
    else if (this.#cancelListeners === undefined) this.#cancelListeners = [fn];
    else this.#cancelListeners.push(fn);
  }

  override start(): void {
    this.options.observer?.started(this.path, this.metadata);
    this.base.start(this);
    if (!this.#isBegun) this.#over();
  }

  onReceiveMetadata(_metadata: Metadata): void {
    this.#isBegun = true;
    this.begin();
  }

  abstract onReceiveMessage(message: Buffer): void;
  abstract onReceiveHalfClose(): void;
  /** Called when the call may start reading. */
  protected abstract begin(): void;

  protected fail(error: unknown): void {
    this.finish(toStatus(error, this.options.log));
  }

  protected finish(status: CallStatus): void {
    if (this.isFinished) return;
    this.#isEndedByHandler = true;
    this.#conclude(status);
  }

  /** Ends the call with a status that did not come from the handler. The handler sees a cancellation. */
  protected endByTransport(status: CallStatus): void {
    if (this.isFinished) return;
    this.#conclude(status);
    this.#over();
  }

  #endedByTransport(code: number, details: string): void {
    if (!this.isFinished) this.#conclude(toGrpcGoStatus(code, details));
  }

  #conclude(status: CallStatus): void {
    this.isFinished = true;
    this.#observe(status.code);
    this.#sendStatus({ code: status.code, details: status.text, metadata: null });
  }

  #over(): void {
    if (this.#isEndedByHandler || this.isCancelled) return;
    if (!this.isFinished) {
      this.isFinished = true;
      this.#observe(grpcCode.canceled);
    }
    this.isCancelled = true;
    const listeners = this.#cancelListeners;
    this.#cancelListeners = undefined;
    if (listeners !== undefined) for (const listener of listeners) listener();
  }

  #observe(code: GrpcCode): void {
    const { observer, clock } = this.options;
    observer?.handled(this.path, code, clock.nowMs() - this.#startedAtMs);
  }
}
