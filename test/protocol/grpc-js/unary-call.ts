import type { IncomingHttpHeaders } from "node:http2";
import type { ServerInterceptingCallInterface } from "@grpc/grpc-js";
import { grpcCode } from "../../../src/lib/errors.ts";
import { okStatus } from "../../../src/server/api/transport/status.ts";
import type { TransportOptions, UnaryHandler } from "../../../src/server/api/transport/transport.ts";
import { GrpcCall } from "./grpc-call.ts";

const noop = (): void => {};

/**
 * A unary call of the reference transport. The handler runs as soon as the request is complete, without
 * waiting for the half-close.
 */
export class UnaryCall extends GrpcCall {
  readonly #handle: UnaryHandler;
  #hasRequest = false;

  constructor(
    base: ServerInterceptingCallInterface,
    path: string,
    headers: IncomingHttpHeaders,
    options: TransportOptions,
    handle: UnaryHandler,
  ) {
    super(base, path, headers, options);
    this.#handle = handle;
  }

  protected override begin(): void {
    this.base.startRead();
  }

  override onReceiveMessage(message: Buffer): void {
    if (this.isFinished) return;
    this.#hasRequest = true;
    this.options.observer?.received(this.path, message.length);
    let result: ReturnType<UnaryHandler>;
    try {
      result = this.#handle(message, this);
    } catch (error) {
      this.fail(error);
      return;
    }
    if (Buffer.isBuffer(result)) this.#respond(result);
    else
      result.then(
        // then() has already unwrapped a nested promise.
        (message) => this.#respond(message as Buffer),
        (error: unknown) => this.fail(error),
      );
  }

  override onReceiveHalfClose(): void {
    if (!this.#hasRequest) this.finish({ code: grpcCode.internal, text: "unexpected EOF" });
  }

  #respond(message: Buffer): void {
    if (this.isFinished) return;
    this.options.observer?.sent(this.path, message.length);
    // Queue the status right after the message. Waiting for the write would cost an event-loop iteration.
    this.base.sendMessage(message, noop);
    this.finish(okStatus);
  }
}
