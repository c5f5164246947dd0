import { grpcCode } from "../../../lib/errors.ts";
import { SendBacklog } from "../transport/send-backlog.ts";
import { okStatus } from "../transport/status.ts";
import type { CallContext, DuplexStream, MethodHandler, TransportOptions } from "../transport/transport.ts";
import { GrpcCall } from "./grpc-call.ts";
import { unexpectedEnd } from "./grpc-status.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { StreamHost } from "./http2/stream.ts";

type StreamHandler = Exclude<MethodHandler, { kind: "unary" }>;

/** A call that answers with a stream, and for `duplex` reads one too. */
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
    super(host, id, head, options);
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
    this.open();
    if (!this.host.sender.message(this, message)) this.#backlog.add(length);
    return this.#backlog.hasRoom();
  }

  override onTaken(messageBytes: number): void {
    this.#backlog.remove(messageBytes, this.isFinished);
    if (!this.#isPausedUntilSent || this.#backlog.messages > 0) return;
    this.#isPausedUntilSent = false;
    this.holdMessages(this.#isPaused);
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
    this.holdMessages(true);
  }

  resume(): void {
    this.#isPaused = false;
    this.holdMessages(this.#isPausedUntilSent);
  }

  pauseUntilSent(): void {
    if (this.#backlog.messages === 0) return;
    this.#isPausedUntilSent = true;
    this.holdMessages(true);
  }

  end(error?: Error): void {
    if (this.isFinished) return;
    if (error === undefined) this.finish(okStatus);
    else this.onError(error);
  }

  protected override start(): void {
    if (this.#handler.kind !== "duplex") return;
    try {
      this.#handler.handle(this);
    } catch (error) {
      this.onError(error);
    }
  }

  protected override receive(message: Buffer): void {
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

  protected override halfClosed(): void {
    if (this.#handler.kind === "serverStream" && !this.#hasRequest) this.finish(unexpectedEnd);
    else this.#halfCloseListener?.();
  }
}
