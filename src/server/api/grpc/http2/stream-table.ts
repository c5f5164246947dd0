/**
 * Tracks the streams of one connection through the states of RFC 9113 section 5.1, and decides what happens
 * to frames for streams that are not open.
 */

import { IntMap } from "../../../../lib/collections/int-map.ts";
import { secretUint32 } from "../../../../lib/secure-random.ts";
import type { ClientAccount } from "../../memory/client-account.ts";
import { failConnection, type Http2ErrorCode, http2Error } from "./frames.ts";
import type { Sender } from "./sender.ts";
import type { Http2Stream } from "./stream.ts";

/** Secret seed for hashing stream ids. Clients choose the ids and could otherwise force collisions. */
const STREAM_HASH_SECRET = secretUint32();
/** Number of recently closed streams that a connection remembers in order to handle late frames. */
const REMEMBERED = 256;

/**
 * How a stream was closed: aborted by this server, by RST_STREAM from the client, or by END_STREAM in both
 * directions.
 */
export type StreamEnd = "resetByUs" | "resetByPeer" | "ended";

/**
 * Remembers how the most recent streams of a connection were closed, in order to handle DATA and HEADERS
 * frames that arrive for them later (RFC 9113 section 5.1).
 * - If this server reset the stream, a late frame is ignored, because it may have been in flight.
 * - If the client reset the stream, a late frame is only a stream error, because real clients send such
 *   frames when they cancel a call.
 * - If both sides sent END_STREAM, a late frame is a connection error.
 */
export class ClosedStreams {
  readonly #ids = new Int32Array(REMEMBERED);
  readonly #ends: StreamEnd[] = [];
  #next = 0;

  add(streamId: number, end: StreamEnd): void {
    this.#ids[this.#next] = streamId;
    this.#ends[this.#next] = end;
    this.#next = (this.#next + 1) % REMEMBERED;
  }

  /**
   * Returns how the stream was closed, or undefined if it is not among the recently closed or rejected
   * streams.
   */
  find(streamId: number): StreamEnd | undefined {
    const at = this.#ids.indexOf(streamId);
    return at < 0 ? undefined : this.#ends[at];
  }
}

/** The open streams of one connection. Every stream is closed through this table, exactly once. */
export class StreamTable {
  /** The highest stream id that the client has used. All higher ids are idle. */
  lastStreamId = 0;
  /** HTTP/2 streams that are paused because too much response data is waiting to be sent. */
  readonly blocked = new Set<Http2Stream>();

  readonly #open = new IntMap<Http2Stream>(STREAM_HASH_SECRET);
  readonly #closed = new ClosedStreams();
  readonly #sender: Sender;
  readonly #account: ClientAccount;
  readonly #onStreamClosed: () => void;

  constructor(sender: Sender, account: ClientAccount, onStreamClosed: () => void) {
    this.#sender = sender;
    this.#account = account;
    this.#onStreamClosed = onStreamClosed;
  }

  get size(): number {
    return this.#open.size;
  }

  get(streamId: number): Http2Stream | undefined {
    return this.#open.get(streamId);
  }

  values(): Http2Stream[] {
    return this.#open.values();
  }

  /**
   * Returns how a stream was closed, or undefined if it is not among the recently closed or rejected streams.
   */
  findClosed(streamId: number): StreamEnd | undefined {
    return this.#closed.find(streamId);
  }

  /** Registers a new HTTP/2 stream. Returns false if the member has no memory for it. */
  add(stream: Http2Stream, costBytes: number): boolean {
    if (!this.#account.tryOpenStream(costBytes)) return false;
    stream.costBytes = costBytes;
    this.#open.set(stream.id, stream);
    return true;
  }

  /** Sends RST_STREAM for a new stream instead of opening it. */
  reject(streamId: number, code: Http2ErrorCode): void {
    this.#closed.add(streamId, "resetByUs");
    this.#sender.reset(undefined, streamId, code);
  }

  /** Handles the client's END_STREAM, which closes the stream if the response has already ended. */
  onRemoteEnd(stream: Http2Stream): void {
    if (stream.isSendClosed) this.close(stream, "ended");
    else stream.onRemoteEnd();
  }

  /**
   * Handles DATA or HEADERS on a stream that is idle, closed, or half-closed by the client (RFC 9113 section
   * 5.1).
   */
  onFrameOfClosed(streamId: number, stream: Http2Stream | undefined): void {
    if (stream !== undefined) {
      this.reset(stream, http2Error.streamClosed);
      return;
    }
    if (streamId > this.lastStreamId || streamId % 2 === 0)
      failConnection(http2Error.protocolError, `frame on idle stream ${streamId}`);
    const closed = this.#closed.find(streamId);
    if (closed === "ended") failConnection(http2Error.streamClosed, `frame on closed stream ${streamId}`);
    // A stream that is no longer remembered may be one of thousands that this server refused, so the frame is
    // ignored.
    if (closed !== "resetByPeer") return;
    this.#sender.reset(undefined, streamId, http2Error.streamClosed);
  }

  /** Sends RST_STREAM and closes the stream (RFC 9113 section 5.4.2). */
  reset(stream: Http2Stream, code: Http2ErrorCode): void {
    this.#sender.reset(stream, stream.id, code);
    this.close(stream, "resetByUs");
  }

  /** Removes an open stream and notifies it. Does nothing if the stream is already closed. */
  close(stream: Http2Stream, end: StreamEnd): void {
    if (!this.#open.delete(stream.id)) return;
    this.#closed.add(stream.id, end);
    this.blocked.delete(stream);
    stream.onClose();
    stream.releaseUse();
    this.#onStreamClosed();
  }

  /** Closes all streams without sending any frame, because the connection has stopped serving. */
  closeAll(): void {
    const streams = this.#open.values();
    this.#open.clear();
    this.blocked.clear();
    for (const stream of streams) {
      this.#sender.discardStream(stream);
      stream.onClose();
      stream.releaseUse();
    }
  }
}
