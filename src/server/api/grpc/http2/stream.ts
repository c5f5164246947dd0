/**
 * The contract between an HTTP/2 connection and its streams (RFC 9113 section 5). gRPC calls and proxied HTTP
 * requests extend `Http2Stream`.
 */

import type { ConnectionBoundary } from "../../../../lib/exceptions/connection-boundary.ts";
import type { ClientAccount } from "../../memory/client-account.ts";
import type { ConnectionShare } from "./fair-scheduler.ts";
import type { Http2ErrorCode } from "./frames.ts";
import type { ReceiveWindow } from "./receive-window.ts";
import { type Sender, SendState } from "./sender.ts";

/** The operations that a connection offers to its streams. */
export interface StreamHost {
  readonly sender: Sender;
  /** Accounts for the processing time that the connection uses. */
  readonly share: ConnectionShare;
  readonly boundary: ConnectionBoundary;
  /** Network address and port of the client. */
  readonly peer: string;
  /** Common name of the client's verified TLS certificate, if any. */
  readonly commonName: string | undefined;
  readonly isTls: boolean;
  readonly account: ClientAccount;
  /**
   * Reports that `bytes` of DATA have been processed, so that the client gets flow-control credit for them.
   */
  consumed(stream: Http2Stream, bytes: number): void;
  /** Ends the stream with RST_STREAM. */
  abort(stream: Http2Stream, code: Http2ErrorCode): void;
  /** Tells the connection that the stream has written the last frame of its response (END_STREAM). */
  sendEnded(stream: Http2Stream): void;
  /**
   * Number of unary calls on this connection that were cancelled or timed out, but whose handler is still running. They
   * still count toward the connection's limit on concurrent streams.
   */
  abandonedCalls: number;
  /** Number of plain HTTP (non-gRPC) requests in progress on this HTTP/2 connection. */
  plainRequests: number;
  /**
   * Whether the gRPC calls on this connection should stop reading requests, because the client has left too many
   * response bytes unread.
   */
  readonly hasBackpressure: boolean;
  /**
   * Registers a stream that was paused because the client has too many unread responses. The stream's `onWritable` is
   * called once the client has read enough of them, unless the stream closes first.
   */
  waitUntilWritable(stream: Http2Stream): void;
}

/** One stream of a connection, from its HEADERS frame until it is closed. */
export abstract class Http2Stream extends SendState {
  readonly host: StreamHost;
  /** True once the client's END_STREAM has arrived. */
  isRemoteClosed = false;
  /** True while the client may finish its request although the response has ended. The stream must limit that itself. */
  isDiscardingUpload = false;
  /** The value of `content-length`, or -1 if it is absent. */
  readonly declaredBytes: number;
  receivedBytes = 0;
  /** Memory that is counted for this stream and its headers, in bytes. */
  costBytes = 0;
  /** Number of reasons to keep counting the stream: one while it is open, and one for each piece of unfinished work. */
  protected userCount = 1;
  /**
   * The stream's flow-control window for incoming data. It is only created if a DATA frame does not end the
   * request, because most requests consist of a single DATA frame.
   */
  receiveWindow: ReceiveWindow | undefined;

  constructor(host: StreamHost, id: number, declaredBytes: number) {
    super(id, host.sender.streamWindowBytes);
    this.host = host;
    this.declaredBytes = declaredBytes;
  }

  /** Removes one reason to count the stream's memory, and releases the memory if it was the last. */
  releaseUse(): void {
    if (--this.userCount === 0) this.host.account.releaseStream(this.costBytes);
  }

  override onSendEnded(): void {
    this.host.sendEnded(this);
  }

  /** Returns whether the DATA received so far contradicts `content-length` (RFC 9113 section 8.1.1). */
  hasWrongLength(isEnd: boolean): boolean {
    if (this.declaredBytes < 0) return false;
    return isEnd ? this.receivedBytes !== this.declaredBytes : this.receivedBytes > this.declaredBytes;
  }

  /**
   * True if part of a gRPC message's payload has arrived and the rest is still expected. False while the
   * server has paused reading from this call.
   */
  get isInMessage(): boolean {
    return false;
  }

  /**
   * Called when this HTTP/2 stream, which was paused because too much response data was waiting to be sent,
   * may process requests again.
   */
  onWritable(): void {}

  /** Called once the HTTP/2 stream has been opened. From then on, it may send its response. */
  abstract onOpen(): void;
  /**
   * Receives the data of an HTTP/2 DATA frame: the bytes of `source` from `start` to `end`. The stream may keep them
   * without copying.
   *
   * `frameBytes` is the size of the frame's payload including padding. After processing the data, the stream must pass
   * that size to `host.consumed`, so that the client gets flow-control credit.
   */
  abstract onData(source: Buffer, start: number, end: number, frameBytes: number): void;
  /**
   * Called after the last request data, when the client's END_STREAM has arrived. It is not called if the
   * response has already ended.
   */
  abstract onRemoteEnd(): void;
  /**
   * Called exactly once when the stream closes: after END_STREAM in both directions, a reset by either side,
   * or the shutdown or loss of the connection.
   */
  abstract onClose(): void;
}
