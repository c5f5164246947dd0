/**
 * The contract between an HTTP/2 connection and its streams (RFC 9113 section 5). gRPC calls and proxied HTTP
 * requests extend `Http2Stream`.
 */

import type { Http2ErrorCode } from "./frames.ts";
import type { ReceiveWindow } from "./receive-window.ts";
import { type Sender, SendState } from "./sender.ts";

/** The operations that a connection offers to its streams. */
export interface StreamHost {
  readonly sender: Sender;
  /** Address of the client, for logs. */
  readonly peer: string;
  /** Common name of the client's verified TLS certificate, if any. */
  readonly commonName: string | undefined;
  readonly isTls: boolean;
  /** Records that the client on this connection has authenticated. See `CallContext.markAuthenticated`. */
  markAuthenticated(): void;
  /**
   * Reports that `bytes` of DATA have been processed, so that the client gets flow-control credit for them.
   */
  consumed(stream: Http2Stream, bytes: number): void;
  /** Ends the stream with RST_STREAM. */
  abort(stream: Http2Stream, code: Http2ErrorCode): void;
  /** Reports that the stream's END_STREAM has been written. */
  sendEnded(stream: Http2Stream): void;
  /** Number of calls whose stream has closed while their handler is still running. */
  abandonedCalls: number;
  /** Number of open requests that are not gRPC. */
  plainRequests: number;
  /**
   * Whether calls should stop reading requests because the client has too many unread response bytes. See
   * `waitUntilWritable`.
   */
  readonly hasBackpressure: boolean;
  /** Calls the stream's `onWritable` when the backpressure has ended, unless the stream closes first. */
  waitUntilWritable(stream: Http2Stream): void;
  /**
   * Adds `bytes` (negative to release) to the memory held by partially received messages. Returns false if a
   * budget is exceeded.
   */
  trackPartialBytes(bytes: number): boolean;
}

/** One stream of a connection, from its HEADERS frame until it is closed. */
export abstract class Http2Stream extends SendState {
  readonly host: StreamHost;
  /** True once the client's END_STREAM has arrived. */
  isRemoteClosed = false;
  /** The value of `content-length`, or -1 if it is absent. */
  readonly declaredBytes: number;
  receivedBytes = 0;
  /**
   * Number of streams that this stream counts as toward the process-wide stream limit. Large request headers
   * increase it.
   */
  weight = 0;
  /**
   * The stream's receive window, created on the first DATA frame that does not end the stream. Most requests
   * have a single DATA frame and need no window.
   */
  receiveWindow: ReceiveWindow | undefined;

  constructor(host: StreamHost, id: number, declaredBytes: number) {
    super(id, host.sender.streamWindowBytes);
    this.host = host;
    this.declaredBytes = declaredBytes;
  }

  override onSendEnded(): void {
    this.host.sendEnded(this);
  }

  /** Returns whether the DATA received so far contradicts `content-length` (RFC 9113 section 8.1.1). */
  hasWrongLength(isEnd: boolean): boolean {
    if (this.declaredBytes < 0) return false;
    return isEnd ? this.receivedBytes !== this.declaredBytes : this.receivedBytes > this.declaredBytes;
  }

  /** Whether the last DATA frame left a message incomplete. */
  get isInMessage(): boolean {
    return false;
  }

  /** Called when the connection's backpressure has ended. See StreamHost.waitUntilWritable. */
  onWritable(): void {}

  /** Called once the connection has registered the stream. From now on the stream may respond. */
  abstract onOpen(): void;
  /**
   * Receives the data of a DATA frame as `source[start, end)`. Views of it stay valid. Once the data has been
   * processed, the stream must pass `frameBytes`, which includes padding, to `host.consumed`.
   */
  abstract onData(source: Buffer, start: number, end: number, frameBytes: number): void;
  /** Called after the last data, when the client's END_STREAM has arrived. */
  abstract onRemoteEnd(): void;
  /**
   * Called exactly once when the stream closes: after END_STREAM in both directions, a reset by either side,
   * or the loss of the connection.
   */
  abstract onClose(): void;
}
