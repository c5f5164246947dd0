/**
 * Connects an HTTP/2 stream to the handler of a gRPC method with one request and one response, such as Put or
 * Range.
 */

import type { Timer } from "../../../lib/clock.ts";
import { limits } from "../../../lib/limits.ts";
import type { MaybePromise } from "../../util/maybe-promise.ts";
import { Pending, type PendingListener } from "../../util/pending.ts";
import type { MethodHandler, TransportOptions, UnaryHandler } from "../transport/transport.ts";
import { GrpcCall } from "./grpc-call.ts";
import { unexpectedEnd } from "./grpc-status.ts";
import { http2Error } from "./http2/frames.ts";
import type { RequestHead } from "./http2/request-head.ts";
import { MESSAGE_PREFIX_BYTES } from "./http2/sender.ts";
import type { StreamHost } from "./http2/stream.ts";

/**
 * A unary gRPC call. The handler runs as soon as the request message is complete, without waiting for the
 * client to half-close.
 *
 * To avoid allocating a promise, a handler may return a `Pending`, a lightweight placeholder for the result
 * of a Raft proposal. The `Pending` later calls this object's `onValue` with the response, or its `onError`
 * with the error.
 */
export class UnaryCall extends GrpcCall implements PendingListener<MaybePromise<Buffer>> {
  readonly #handle: UnaryHandler;
  #hasRequest = false;
  /** True while the RPC handler is working on this call's request. */
  #isRunning = false;
  #isAbandoned = false;
  #uploadTimer: Timer | undefined;

  constructor(
    host: StreamHost,
    id: number,
    head: RequestHead,
    options: TransportOptions,
    method: Extract<MethodHandler, { kind: "unary" }>,
  ) {
    super(host, id, head, options, method);
    this.#handle = method.handle;
  }

  override onMessageSent(): void {}

  override onData(source: Buffer, start: number, end: number, frameBytes: number): void {
    if (this.isDiscardingUpload && this.receivedBytes > MESSAGE_PREFIX_BYTES + this.options.messageBytesMax)
      this.host.abort(this, http2Error.noError);
    super.onData(source, start, end, frameBytes);
  }

  override onClose(): void {
    this.isDiscardingUpload = false;
    this.#uploadTimer?.cancel();
    super.onClose();
    if (!this.#isRunning) return;
    this.#isAbandoned = true;
    this.host.abandonedCalls++;
  }

  /** Sends the encoded response that the RPC handler produced to the gRPC client. */
  onValue(message: MaybePromise<Buffer>): void {
    if (message instanceof Promise) {
      this.#respondWhenResolved(message);
      return;
    }
    this.#markHandlerDone();
    this.respond(message);
  }

  /** Ends the gRPC call with the status that corresponds to the error from the request handler. */
  onError(error: unknown): void {
    this.fail(error);
  }

  /**
   * Ends the gRPC call with an error status, after recording that its request handler is no longer running.
   */
  override fail(error: unknown): void {
    this.#markHandlerDone();
    if (!this.#hasRequest && !this.isFinished && !this.isRemoteClosed) this.#discardUpload();
    super.fail(error);
  }

  /**
   * Lets the client finish the request of a call that was not admitted. If the stream were reset immediately, HAProxy
   * would drop the status, and a client with an expired token would not know that it must authenticate again.
   */
  #discardUpload(): void {
    this.stopReading();
    this.isDiscardingUpload = true;
    this.#uploadTimer = this.options.clock.after(limits.rejectedUploadMsMax, () =>
      this.host.abort(this, http2Error.noError),
    );
  }

  #respondWhenResolved(message: Promise<Buffer>): void {
    message.then(
      (response) => this.onValue(response),
      (error: unknown) => this.onError(error),
    );
  }

  #markHandlerDone(): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.endWork();
    if (!this.#isAbandoned) return;
    this.#isAbandoned = false;
    this.host.abandonedCalls--;
  }

  protected override get hasOneRequest(): boolean {
    return true;
  }

  protected override onStart(): void {}

  protected override handleRequestMessage(message: Buffer): void {
    this.#hasRequest = true;
    this.#isRunning = true;
    this.beginWork();
    const result = this.#handle(message, this);
    if (result instanceof Pending) result.listen(this);
    else this.onValue(result);
  }

  protected override onRequestEnd(): void {
    if (!this.#hasRequest) this.finish(unexpectedEnd);
  }
}
