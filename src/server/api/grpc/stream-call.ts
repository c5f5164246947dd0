/** Connects an HTTP/2 stream to the handler of a streaming gRPC method, such as Watch or LeaseKeepAlive. */

import { grpcCode } from "../../../lib/errors.ts";
import { SendBacklog } from "../transport/send-backlog.ts";
import { okStatus } from "../transport/status.ts";
import type { CallContext, DuplexStream, MethodHandler, TransportOptions } from "../transport/transport.ts";
import { GrpcCall } from "./grpc-call.ts";
import { unexpectedEnd } from "./grpc-status.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { StreamHost } from "./http2/stream.ts";

type StreamHandler = Exclude<MethodHandler, { kind: "unary" }>;

/**
 * A server-streaming or bidirectional-streaming gRPC call. It tracks the responses that wait to be sent, so
 * that the handler can apply backpressure.
 */
export class StreamCall extends GrpcCall implements DuplexStream {
  readonly #backlog = new SendBacklog();
  readonly #handler: StreamHandler;
  #messageListener: ((message: Buffer) => void) | undefined;
  #halfCloseListener: (() => void) | undefined;
  #hasRequest = false;
  #isPaused = false;
  #isPausedUntilSent = false;

  constructor(
    host: StreamHost,
    id: number,
    head: RequestHead,
    options: TransportOptions,
    handler: StreamHandler,
  ) {
    super(host, id, head, options, handler);
    this.#handler = handler;
  }

  get queuedBytes(): number {
    return this.#backlog.bytes;
  }

  get queuedMessages(): number {
    return this.#backlog.messages;
  }

  get context(): CallContext {
    return this;
  }

  send(message: Buffer): boolean {
    if (this.isFinished) return false;
    const { length } = message;
    this.options.observer?.sent(this.path, length);
    this.sendHeaders();
    if (!this.host.sender.sendMessage(this, message)) this.#backlog.add(length);
    return this.#backlog.hasCapacity();
  }

  override onMessageSent(messageBytes: number): void {
    this.#backlog.remove(messageBytes, this.isFinished);
    if (!this.#isPausedUntilSent || this.#backlog.messages > 0) return;
    this.#isPausedUntilSent = false;
    this.setPausedByHandler(this.#isPaused);
  }

  onMessage(fn: (message: Buffer) => void): void {
    this.#messageListener = fn;
  }

  onHalfClose(fn: () => void): void {
    this.#halfCloseListener = fn;
  }

  onDrain(fn: () => void): void {
    this.#backlog.onDrain = fn;
  }

  pause(): void {
    this.#isPaused = true;
    this.setPausedByHandler(true);
  }

  resume(): void {
    this.#isPaused = false;
    this.setPausedByHandler(this.#isPausedUntilSent);
  }

  pauseUntilSent(): void {
    if (this.#backlog.messages === 0) return;
    this.#isPausedUntilSent = true;
    this.setPausedByHandler(true);
  }

  end(error?: Error): void {
    if (this.isFinished) return;
    if (error === undefined) this.finish(okStatus);
    else this.fail(error);
  }

  protected override onStart(): void {
    if (this.#handler.kind !== "duplex") return;
    try {
      this.#handler.handle(this);
    } catch (error) {
      this.fail(error);
    }
  }

  protected override handleRequestMessage(message: Buffer): void {
    if (this.#handler.kind === "duplex") this.#messageListener?.(message);
    else if (!this.#hasRequest) {
      this.#hasRequest = true;
      this.#handler.handle(message, this);
    } else
      this.endByTransport({
        code: grpcCode.internal,
        text: "grpc: more than one request of a server stream",
      });
  }

  protected override onRequestEnd(): void {
    if (this.#handler.kind === "serverStream" && !this.#hasRequest) this.finish(unexpectedEnd);
    else this.#halfCloseListener?.();
  }
}
