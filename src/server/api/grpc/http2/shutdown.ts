/**
 * The last stage in the life of an HTTP/2 connection: sending GOAWAY to the client and closing the socket.
 */

import type { Duplex } from "node:stream";
import type { Clock } from "../../../../lib/clock.ts";
import { type Http2ErrorCode, http2Error } from "./frames.ts";
import type { Sender } from "./sender.ts";
import type { StreamTable } from "./stream-table.ts";

/** Time that a client gets to read the GOAWAY of a connection error before the socket is destroyed. */
const LINGER_MS = 1_000;
/**
 * After a connection error, input is read and discarded while the server waits for the client to close its
 * side. Reading stops once more than this many bytes have been discarded.
 */
const LINGER_BYTES_MAX = 65_536;

/** The operations of an HTTP/2 connection that are needed to shut it down. */
export interface ShutdownHost {
  readonly sender: Sender;
  flush(): void;
  /**
   * Makes the HTTP/2 connection stop reading frames and discard output that it has not yet written to the
   * socket. Called once, when the connection is shut down or lost, before its remaining streams are closed.
   */
  onStopServing(): void;
}

/**
 * Closes one HTTP/2 connection, either gracefully (RFC 9113 section 6.8) or after a connection error (section
 * 5.4.1).
 *
 * In both cases the socket is only half-closed at first. Closing a socket that has unread input makes the
 * kernel reset the connection, and the client could lose the last responses or the GOAWAY.
 */
export class Shutdown {
  /** True once a graceful GOAWAY has been sent. */
  isGoingAway = false;
  /** True once the HTTP/2 connection has stopped handling requests. Further input is discarded. */
  isClosed = false;

  readonly #host: ShutdownHost;
  readonly #socket: Duplex;
  readonly #sender: Sender;
  readonly #streams: StreamTable;
  readonly #clock: Clock;
  /** True after a graceful shutdown has written the last response and half-closed the socket. */
  #isEndedGracefully = false;
  /** True if the client has sent anything since the graceful GOAWAY. */
  #hasReadSinceGoaway = false;
  #bytesAfterEnd = 0;

  constructor(host: ShutdownHost, socket: Duplex, streams: StreamTable, clock: Clock) {
    this.#host = host;
    this.#socket = socket;
    this.#sender = host.sender;
    this.#streams = streams;
    this.#clock = clock;
  }

  /**
   * Called after each read from the socket, with the number of bytes read. Returns true if the data must be
   * discarded because the HTTP/2 connection no longer handles requests.
   */
  discardsInput(bytes: number): boolean {
    this.#hasReadSinceGoaway = this.isGoingAway;
    if (!this.isClosed) return false;
    // After a graceful shutdown, keep reading until the client closes, however much it sends.
    if (this.#isEndedGracefully) return true;
    this.#bytesAfterEnd += bytes;
    if (this.#bytesAfterEnd > LINGER_BYTES_MAX) this.#socket.pause();
    return true;
  }

  /**
   * Starts a graceful shutdown (RFC 9113 section 6.8). New streams are refused, and the connection closes
   * after its last stream.
   */
  goAway(): void {
    if (this.isGoingAway || this.isClosed) return;
    this.isGoingAway = true;
    this.#sender.goaway(this.#streams.lastStreamId, http2Error.noError, "");
    this.endIfIdle();
  }

  /**
   * Half-closes the socket if the HTTP/2 connection is shutting down gracefully and has no open streams left.
   */
  endIfIdle(): void {
    if (!this.isGoingAway || this.isClosed || this.#streams.size > 0) return;
    this.#host.flush();
    this.#isEndedGracefully = true;
    this.stopServing();
    this.#socket.resume();
    // The client closes its side when it has read everything. The server decides how long to wait for that.
    this.#socket.end();
  }

  /**
   * Cancels the unfinished gRPC calls and HTTP requests of a connection that is shutting down. Those whose
   * whole response is queued for sending are not cancelled.
   *
   * Returns true if the socket must stay open, because responses are unsent or the client has kept sending
   * after GOAWAY. Data that arrives at a closed socket triggers a TCP reset, and the client could then lose
   * responses.
   */
  cancelUnfinishedCalls(): boolean {
    for (const stream of this.#streams.values()) {
      if (stream.pendingEnd !== undefined) continue;
      this.#sender.discardStream(stream);
      this.#streams.close(stream, "resetByUs");
    }
    return this.#streams.size > 0 || this.#socket.writableLength > 0 || this.#hasReadSinceGoaway;
  }

  /** Sends GOAWAY with an error code and closes all streams (RFC 9113 section 5.4.1). */
  closeWithError(code: Http2ErrorCode, debugData: string): void {
    if (this.isClosed) return;
    this.#sender.goaway(this.#streams.lastStreamId, code, debugData);
    this.#linger();
  }

  /** Closes all streams of the HTTP/2 connection and ignores further frames. Does not close the socket. */
  stopServing(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#host.onStopServing();
    this.#streams.closeAll();
  }

  #linger(): void {
    const socket = this.#socket;
    this.#host.flush();
    this.stopServing();
    socket.end();
    // Closing now with unread input would make the kernel reset the connection, and the GOAWAY could be lost.
    const timer = this.#clock.after(LINGER_MS, () => socket.destroy());
    socket.once("close", () => timer.cancel());
  }
}
