/**
 * The sending side of an HTTP/2 connection: frame serialization and outbound flow control (RFC 9113 sections
 * 5.2 and 6.9).
 */

import { assert } from "../../../../lib/assert.ts";
import { costBytes } from "../../memory/client-account.ts";
import { type RepeatedField, ResponseHeaderEncoder } from "../hpack/hpack-encoder.ts";
import {
  FRAME_HEADER_BYTES,
  FRAME_PAYLOAD_BYTES_MAX,
  frameFlag,
  frameType,
  type Http2ErrorCode,
  setting,
  WINDOW_BYTES_INITIAL,
  WINDOW_BYTES_MAX,
  writeFrameHeader,
  writeUint32,
} from "./frames.ts";
import type { WriteBuffer } from "./write-buffer.ts";

/** Size of a gRPC message's prefix: a compressed flag and a 32-bit length. */
export const MESSAGE_PREFIX_BYTES = 5;
/**
 * A piece of response data of up to this many bytes is copied into the write buffer. A larger piece is passed
 * to the socket without copying.
 */
const COPIED_BYTES_MAX = 4_096;
const PING_BYTES = 8;
const SETTING_BYTES = 6;

/**
 * A constant that stands for the standard HTTP/2 headers or trailers of a successful gRPC call. Passing it
 * instead of a header list sends a precomputed encoding.
 */
export const grpcOkFields = "grpcOk";
export type HeaderFields = readonly string[] | typeof grpcOkFields;

/** A part of a stream's body that is queued until it can be sent. */
interface Piece {
  readonly bytes: Buffer;
  position: number;
  /**
   * A response message can be queued as several buffers. The last of them carries the message's length here, so that
   * the stream can be notified when the whole message has been sent. Undefined for the other buffers.
   */
  readonly messageBytes: number | undefined;
}

/**
 * The sending state of one HTTP/2 stream: its flow-control window and the response data that waits to be
 * sent.
 */
export abstract class SendState {
  readonly id: number;
  windowBytes: number;
  /** The response data that waits to be sent on this HTTP/2 stream, or undefined if there is none. */
  pieces: Piece[] | undefined;
  waitingBytes = 0;
  /**
   * How to end the HTTP/2 stream once its queued data has been sent: with these trailers, or with an empty
   * DATA frame if the value is "data".
   */
  pendingEnd: HeaderFields | "data" | undefined;
  /** True once the stream has been ended or reset. No more headers or data may be written. */
  isSendClosed = false;

  constructor(id: number, windowBytes: number) {
    this.id = id;
    this.windowBytes = windowBytes;
  }

  /**
   * Called when a queued gRPC message, or a queued chunk of a non-gRPC response body, has been moved to the
   * connection's write buffer. The argument is its length in bytes.
   */
  abstract onMessageSent(messageBytes: number): void;
  /** Called when the last frame of the response, which has the HTTP/2 END_STREAM flag, has been written. */
  abstract onSendEnded(): void;
}

/**
 * Serializes the outgoing frames of one connection into its write buffer.
 *
 * Data that does not fit in the stream's or the connection's window is queued on its stream. Streams with
 * queued data are served round-robin, one frame at a time.
 */
export class Sender {
  /** The client's SETTINGS_INITIAL_WINDOW_SIZE, which is the send window of each new stream. */
  streamWindowBytes = WINDOW_BYTES_INITIAL;
  /**
   * A counter that increases whenever response headers or data are written, but not for control frames such
   * as PING. It shows whether the connection is making progress.
   */
  workFrames = 0;
  /**
   * Total bytes of response data queued on all streams of this HTTP/2 connection. Data is queued while it
   * waits for flow-control credit or for a congested socket.
   */
  queuedBytes = 0;

  readonly #output: WriteBuffer;
  readonly #requestFlush: () => void;
  readonly #encoder: ResponseHeaderEncoder;
  #windowBytes = WINDOW_BYTES_INITIAL;
  /**
   * The HTTP/2 streams that have queued data and flow-control credit to send it, in round-robin order. A Set
   * allows a stream to be removed as soon as the client resets it, so that reset streams cannot pile up in
   * memory.
   */
  readonly #readyStreams = new Set<SendState>();

  constructor(output: WriteBuffer, requestFlush: () => void, timeline?: RepeatedField) {
    this.#encoder = new ResponseHeaderEncoder(timeline);
    this.#output = output;
    this.#requestFlush = requestFlush;
  }

  /**
   * Writes the server's initial HTTP/2 SETTINGS frame, and enlarges the connection's receive window.
   * @param settings - A flat list in which each setting's id is followed by its value.
   */
  settings(settings: readonly number[], connectionWindowBytes: number): void {
    const payloadBytes = (settings.length / 2) * SETTING_BYTES;
    let at = this.#beginFrame(payloadBytes, frameType.settings, 0, 0);
    const { chunk } = this.#output;
    for (let i = 0; i < settings.length; i += 2) {
      const id = settings[i] as number;
      chunk[at++] = id >>> 8;
      chunk[at++] = id;
      at = writeUint32(chunk, at, settings[i + 1] as number);
    }
    this.#finishFrame(at);
    this.windowUpdate(0, connectionWindowBytes - WINDOW_BYTES_INITIAL);
  }

  settingsAck(): void {
    this.#finishFrame(this.#beginFrame(0, frameType.settings, frameFlag.ack, 0));
  }

  ping(payload: Buffer): void {
    this.#writePing(payload, 0);
    this.#requestFlush();
  }

  /** Writes a PING acknowledgement without requesting a flush. The caller decides when to flush. */
  pingAck(payload: Buffer): void {
    this.#writePing(payload, frameFlag.ack);
  }

  goaway(lastStreamId: number, code: Http2ErrorCode, debugData: string): void {
    const text = Buffer.from(debugData, "latin1");
    let at = this.#beginFrame(8 + text.length, frameType.goaway, 0, 0);
    const { chunk } = this.#output;
    at = writeUint32(chunk, at, lastStreamId);
    at = writeUint32(chunk, at, code);
    this.#finishFrame(at + text.copy(chunk, at));
  }

  windowUpdate(streamId: number, bytes: number): void {
    const at = this.#beginFrame(4, frameType.windowUpdate, 0, streamId);
    this.#finishFrame(writeUint32(this.#output.chunk, at, bytes));
  }

  /** Writes RST_STREAM and drops the stream's queued data. */
  reset(state: SendState | undefined, streamId: number, code: Http2ErrorCode): void {
    if (state !== undefined) this.discardStream(state);
    const at = this.#beginFrame(4, frameType.rstStream, 0, streamId);
    this.#finishFrame(writeUint32(this.#output.chunk, at, code));
  }

  /** Marks an HTTP/2 stream as closed for sending, and drops its unsent response data. */
  discardStream(state: SendState): void {
    state.isSendClosed = true;
    this.queuedBytes -= state.waitingBytes;
    for (const piece of state.pieces ?? []) this.#release(piece);
    state.waitingBytes = 0;
    state.pieces = undefined;
    state.pendingEnd = undefined;
    this.#readyStreams.delete(state);
  }

  /**
   * Writes the response headers of an HTTP/2 stream. Call this before writing the body. In a header list,
   * each name is followed by its value.
   */
  sendHeaders(state: SendState, fields: HeaderFields): void {
    if (!state.isSendClosed) this.#writeHeaders(state, fields, false);
  }

  /** Writes one gRPC message with its length prefix. Returns false if the message had to be queued. */
  sendMessage(state: SendState, message: Buffer): boolean {
    if (state.isSendClosed) return true;
    const { length } = message;
    const bytes = MESSAGE_PREFIX_BYTES + length;
    if (!this.#mayWriteNow(state, bytes)) {
      const prefix = Buffer.alloc(MESSAGE_PREFIX_BYTES);
      prefix.writeUInt32BE(length, 1);
      this.#enqueue(state, prefix, length === 0 ? 0 : undefined);
      if (length > 0) this.#enqueue(state, message, length);
      return false;
    }
    this.#consumeWindows(state, bytes);
    let at = this.#beginFrame(bytes, frameType.data, 0, state.id, length);
    const { chunk } = this.#output;
    chunk[at] = 0;
    at = writeUint32(chunk, at + 1, length);
    this.#finishFrameWith(at, message);
    this.workFrames++;
    return true;
  }

  /** Writes a part of a non-gRPC response body. Returns false if it had to be queued. */
  sendData(state: SendState, bytes: Buffer): boolean {
    if (state.isSendClosed || bytes.length === 0) return true;
    if (!this.#mayWriteNow(state, bytes.length)) {
      this.#enqueue(state, bytes, bytes.length);
      return false;
    }
    this.#consumeWindows(state, bytes.length);
    this.#finishFrameWith(this.#beginFrame(bytes.length, frameType.data, 0, state.id, bytes.length), bytes);
    this.workFrames++;
    return true;
  }

  /** Ends the stream after all queued data, with trailers or with an empty DATA frame. */
  endStream(state: SendState, fields: HeaderFields | "data"): void {
    if (state.isSendClosed || state.pendingEnd !== undefined) return;
    if (state.pieces === undefined) this.#writeEnd(state, fields);
    else state.pendingEnd = fields;
  }

  /**
   * Writes the headers, message and trailers of a successful unary call. A small response that fits in the
   * flow-control windows is written in one step.
   */
  sendUnaryResponse(state: SendState, message: Buffer): void {
    if (state.isSendClosed) return;
    const { length } = message;
    const bytes = MESSAGE_PREFIX_BYTES + length;
    if (length > COPIED_BYTES_MAX || !this.#mayWriteNow(state, bytes)) {
      this.sendHeaders(state, grpcOkFields);
      this.sendMessage(state, message);
      this.endStream(state, grpcOkFields);
      return;
    }
    this.#consumeWindows(state, bytes);
    const output = this.#output;
    const { id } = state;
    const start = output.reserve(3 * FRAME_HEADER_BYTES + ResponseHeaderEncoder.fixedBytesMax + bytes);
    const { chunk } = output;
    let at = this.#encoder.writeGrpcHeaders(chunk, start + FRAME_HEADER_BYTES);
    writeFrameHeader(
      chunk,
      start,
      at - start - FRAME_HEADER_BYTES,
      frameType.headers,
      frameFlag.endHeaders,
      id,
    );
    at = writeFrameHeader(chunk, at, bytes, frameType.data, 0, id);
    chunk[at] = 0;
    at = writeUint32(chunk, at + 1, length);
    at += message.copy(chunk, at);
    const trailers = at;
    at = this.#encoder.writeOkTrailers(chunk, at + FRAME_HEADER_BYTES);
    writeFrameHeader(
      chunk,
      trailers,
      at - trailers - FRAME_HEADER_BYTES,
      frameType.headers,
      frameFlag.endHeaders | frameFlag.endStream,
      id,
    );
    this.workFrames++;
    this.#finishFrame(at);
    state.isSendClosed = true;
    state.onSendEnded();
  }

  /**
   * Applies a WINDOW_UPDATE for the connection. Returns false if the window overflows.
   *
   * Queued data is written at the next flush, so a client that grants credit byte by byte does not get a
   * frame for each byte.
   */
  addConnectionWindow(bytes: number): boolean {
    this.#windowBytes += bytes;
    if (this.#windowBytes > WINDOW_BYTES_MAX) return false;
    if (this.#readyStreams.size > 0) this.#requestFlush();
    return true;
  }

  /** Applies a WINDOW_UPDATE for one stream. Returns false if the stream's window overflows. */
  addStreamWindow(state: SendState, bytes: number): boolean {
    state.windowBytes += bytes;
    if (state.windowBytes > WINDOW_BYTES_MAX) return false;
    this.#markReady(state);
    if (this.#readyStreams.has(state)) this.#requestFlush();
    return true;
  }

  /**
   * Applies one validated entry of the client's SETTINGS frame. Returns false if a stream's flow-control
   * window overflows.
   *
   * Queued data is not sent yet, because clients expect the SETTINGS acknowledgement before a larger window
   * is used.
   */
  applySetting(id: number, value: number, states: Iterable<SendState>): boolean {
    if (id === setting.headerTableSize) this.#encoder.setTableBytesMax(value);
    // SETTINGS_MAX_FRAME_SIZE is ignored. A frame of several MiB would be queued on the socket at once and
    // look like unread responses.
    else if (id === setting.initialWindowSize) {
      const change = value - this.streamWindowBytes;
      this.streamWindowBytes = value;
      for (const state of states) {
        state.windowBytes += change;
        if (state.windowBytes > WINDOW_BYTES_MAX) return false;
        this.#markReady(state);
      }
    }
    return true;
  }

  /**
   * Writes queued response data until the HTTP/2 flow-control windows are used up or the socket is congested.
   */
  writeQueued(): void {
    if (this.#readyStreams.size === 0) return;
    // A stream that still has data is added to the set again, so this loop visits it after all other streams.
    for (const state of this.#readyStreams) {
      if (this.#windowBytes <= 0 || this.#output.isCongested) return;
      this.#readyStreams.delete(state);
      // A SETTINGS frame may have reduced the window, even below zero, since the stream was added.
      if (state.windowBytes <= 0) continue;
      this.#writePieces(state);
      this.#markReady(state);
    }
  }

  #writePing(payload: Buffer, flags: number): void {
    const at = this.#beginFrame(PING_BYTES, frameType.ping, flags, 0);
    payload.copy(this.#output.chunk, at);
    this.#output.offset = at + PING_BYTES;
  }

  #mayWriteNow(state: SendState, bytes: number): boolean {
    return (
      state.pieces === undefined &&
      bytes <= state.windowBytes &&
      bytes <= this.#windowBytes &&
      bytes <= FRAME_PAYLOAD_BYTES_MAX &&
      this.#readyStreams.size === 0 &&
      !this.#output.isCongested
    );
  }

  #consumeWindows(state: SendState, bytes: number): void {
    state.windowBytes -= bytes;
    this.#windowBytes -= bytes;
  }

  #enqueue(state: SendState, bytes: Buffer, messageBytes: number | undefined): void {
    state.pieces ??= [];
    state.pieces.push({ bytes, position: 0, messageBytes });
    state.waitingBytes += bytes.length;
    this.queuedBytes += bytes.length;
    this.#output.account.addUnread(bytes.length + costBytes.chunk);
    this.#markReady(state);
    this.#requestFlush();
  }

  /** Stops counting a queued buffer. It counts in full until then, because any unsent part keeps all of it in memory. */
  #release({ bytes, position }: Piece): void {
    const heldBytes = bytes.length + costBytes.chunk;
    if (position > COPIED_BYTES_MAX) this.#output.releaseWhenWritten(heldBytes);
    else this.#output.account.addUnread(-heldBytes);
  }

  #markReady(state: SendState): void {
    if (state.pieces !== undefined && state.windowBytes > 0) this.#readyStreams.add(state);
  }

  /**
   * Writes one HTTP/2 DATA frame with the stream's queued response data. If that was the last data of a finished
   * response, also ends the stream.
   */
  #writePieces(state: SendState): void {
    const pieces = state.pieces as Piece[];
    const budget = Math.min(
      state.waitingBytes,
      state.windowBytes,
      this.#windowBytes,
      FRAME_PAYLOAD_BYTES_MAX,
    );
    assert(
      budget > 0,
      "an HTTP/2 stream was scheduled for sending although it has no queued data or its flow-control window is used up",
    );
    this.#consumeWindows(state, budget);
    state.waitingBytes -= budget;
    this.queuedBytes -= budget;
    this.workFrames++;
    this.#finishFrame(this.#beginFrame(budget, frameType.data, 0, state.id));
    let left = budget;
    let done = 0;
    while (left > 0) {
      const piece = pieces[done] as Piece;
      const bytes = Math.min(left, piece.bytes.length - piece.position);
      this.#append(piece.bytes, piece.position, bytes, true);
      piece.position += bytes;
      left -= bytes;
      if (piece.position === piece.bytes.length) done++;
    }
    const sent = pieces.splice(0, done);
    for (const piece of sent) {
      this.#release(piece);
      this.#output.reuseWhenWritten(piece.bytes);
    }
    if (pieces.length === 0) {
      state.pieces = undefined;
      const end = state.pendingEnd;
      if (end !== undefined) {
        state.pendingEnd = undefined;
        this.#writeEnd(state, end);
      }
    }
    for (const { messageBytes } of sent) if (messageBytes !== undefined) state.onMessageSent(messageBytes);
  }

  #append(bytes: Buffer, start: number, length: number, isCounted = false): void {
    const output = this.#output;
    if (length > COPIED_BYTES_MAX) {
      output.reference(bytes.subarray(start, start + length), isCounted);
      return;
    }
    const at = output.reserve(length);
    bytes.copy(output.chunk, at, start, start + length);
    output.offset = at + length;
  }

  #writeEnd(state: SendState, fields: HeaderFields | "data"): void {
    if (fields === "data")
      this.#finishFrame(this.#beginFrame(0, frameType.data, frameFlag.endStream, state.id));
    else this.#writeHeaders(state, fields, true);
    this.workFrames++;
    state.isSendClosed = true;
    state.onSendEnded();
  }

  #writeHeaders(state: SendState, fields: HeaderFields, isEnd: boolean): void {
    const flags = isEnd ? frameFlag.endStream : 0;
    this.workFrames++;
    if (fields !== grpcOkFields && ResponseHeaderEncoder.boundOf(fields) > FRAME_PAYLOAD_BYTES_MAX / 2) {
      this.#writeLongHeaders(state.id, fields, flags);
      return;
    }
    const bound =
      fields === grpcOkFields ? ResponseHeaderEncoder.fixedBytesMax : ResponseHeaderEncoder.boundOf(fields);
    const output = this.#output;
    const start = output.reserve(FRAME_HEADER_BYTES + bound);
    const block = start + FRAME_HEADER_BYTES;
    const { chunk } = output;
    let at: number;
    if (fields !== grpcOkFields) at = this.#encoder.writeFields(chunk, block, fields);
    else if (isEnd) at = this.#encoder.writeOkTrailers(chunk, block);
    else at = this.#encoder.writeGrpcHeaders(chunk, block);
    writeFrameHeader(chunk, start, at - block, frameType.headers, flags | frameFlag.endHeaders, state.id);
    this.#finishFrame(at);
  }

  /** Writes a header block that may need CONTINUATION frames. */
  #writeLongHeaders(streamId: number, fields: readonly string[], flags: number): void {
    const whole = Buffer.allocUnsafe(ResponseHeaderEncoder.boundOf(fields));
    const block = whole.subarray(0, this.#encoder.writeFields(whole, 0, fields));
    for (let from = 0; from < block.length || from === 0; from += FRAME_PAYLOAD_BYTES_MAX) {
      const part = block.subarray(from, from + FRAME_PAYLOAD_BYTES_MAX);
      const type = from === 0 ? frameType.headers : frameType.continuation;
      const isLast = from + FRAME_PAYLOAD_BYTES_MAX >= block.length;
      const partFlags = (from === 0 ? flags : 0) | (isLast ? frameFlag.endHeaders : 0);
      this.#finishFrame(this.#beginFrame(part.length, type, partFlags, streamId));
      this.#append(part, 0, part.length);
    }
  }

  /**
   * Writes an HTTP/2 frame header into the write buffer and returns the offset at which the payload starts. Space for
   * the whole payload is reserved only for control frames, such as PING.
   *
   * @param copied - Size of the response data that the caller will copy into the buffer after the header. Space is
   *   reserved for it unless it is large enough to be sent without copying.
   */
  #beginFrame(payloadBytes: number, type: number, flags: number, streamId: number, copied = 0): number {
    const reservedBytes =
      type === frameType.data || type === frameType.headers || type === frameType.continuation
        ? MESSAGE_PREFIX_BYTES + (copied > COPIED_BYTES_MAX ? 0 : copied)
        : payloadBytes;
    const at = this.#output.reserve(FRAME_HEADER_BYTES + reservedBytes);
    return writeFrameHeader(this.#output.chunk, at, payloadBytes, type, flags, streamId);
  }

  #finishFrame(at: number): void {
    this.#output.offset = at;
    this.#requestFlush();
  }

  #finishFrameWith(at: number, payload: Buffer): void {
    const output = this.#output;
    if (payload.length > COPIED_BYTES_MAX) {
      output.offset = at;
      output.reference(payload);
    } else {
      output.offset = at + payload.copy(output.chunk, at);
    }
    this.#requestFlush();
  }
}
