/**
 * Sends the error response when the gRPC server rejects a request from its headers alone, without running a
 * handler.
 */

import type { CallStatus } from "../transport/status.ts";
import { trailersOnly } from "./grpc-status.ts";
import type { RequestHead } from "./http2/request-head.ts";
import { Http2Stream, type StreamHost } from "./http2/stream.ts";

/**
 * The HTTP/2 stream of a rejected request, such as a call to an unknown gRPC method. The response consists
 * only of headers, and the request body is discarded.
 */
export class RejectedCall extends Http2Stream {
  readonly #fields: readonly string[];

  constructor(host: StreamHost, id: number, head: RequestHead, fields: readonly string[]) {
    super(host, id, head.declaredBytes);
    this.#fields = fields;
  }

  static withStatus(host: StreamHost, id: number, head: RequestHead, status: CallStatus): RejectedCall {
    return new RejectedCall(host, id, head, trailersOnly(status));
  }

  override onOpen(): void {
    this.host.sender.endStream(this, this.#fields);
  }

  override onData(_source: Buffer, _start: number, _end: number, frameBytes: number): void {
    this.host.consumed(this, frameBytes);
  }

  override onRemoteEnd(): void {}
  override onMessageSent(): void {}
  override onClose(): void {}
}
