/**
 * The first step in processing the input of an HTTP/2 connection. It turns the bytes from the socket into
 * frames, which connection.ts then dispatches.
 */

import { assert } from "../../../../lib/assert.ts";
import {
  ConnectionError,
  FRAME_HEADER_BYTES,
  FRAME_PAYLOAD_BYTES_MAX,
  http2Error,
  PREFACE,
  readUint31,
} from "./frames.ts";

/**
 * Receives parsed HTTP/2 frames. A frame's payload is the bytes of `source` from `start` up to, but not
 * including, `end`.
 */
export interface FrameSink {
  onFrame(type: number, flags: number, streamId: number, source: Buffer, start: number, end: number): void;
  /** Called after each HTTP/2 frame. Returning true pauses the parsing of further frames. */
  mustPause(frameBytes: number): boolean;
}

/**
 * Checks the connection preface and splits a socket's byte stream into frames (RFC 9113 sections 3.4 and
 * 4.1).
 *
 * A frame that lies within one chunk is passed to the sink without copying. A frame that spans chunks is
 * assembled in its own buffer.
 */
export class FrameReader {
  readonly #sink: FrameSink;
  #prefaceBytes = 0;
  /** Holds the bytes of a partly received HTTP/2 frame until the rest arrives. */
  #partial: Buffer | undefined;
  #partialBytes = 0;
  #isStopped = false;
  #isPaused = false;
  /** Socket data that has not been parsed yet because frame parsing is paused. */
  #rest: Buffer | undefined;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Whether the parsing of HTTP/2 frames is paused. The parser accepts no more socket data until it is resumed. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Memory of the input that has not been parsed yet, in bytes. */
  get bufferedBytes(): number {
    return (this.#partial?.length ?? 0) + (this.#rest?.buffer.byteLength ?? 0);
  }

  /** Stops parsing frames for good. Buffered input and all later input are discarded. */
  stop(): void {
    this.#isStopped = true;
    this.#partial = undefined;
    this.#rest = undefined;
  }

  /**
   * Parses data from the socket and passes each complete HTTP/2 frame to the frame handler. Throws
   * ConnectionError for an invalid preface or an oversized frame. Errors from the handler propagate.
   */
  push(chunk: Buffer): void {
    assert(
      !this.#isPaused,
      "the HTTP/2 frame parser was given more data from the socket while it was paused",
    );
    this.#parse(chunk, this.#prefaceBytes < PREFACE.length ? this.#readPreface(chunk) : 0);
  }

  /**
   * Resumes parsing the socket data that was left over when parsing was paused. Parsing may pause again.
   * Throws ConnectionError for an invalid frame.
   */
  resume(): void {
    const rest = this.#rest;
    this.#isPaused = false;
    this.#rest = undefined;
    if (rest !== undefined) this.#parse(rest, 0);
  }

  #parse(chunk: Buffer, from: number): void {
    let at = from;
    while (at < chunk.length && !this.#isStopped && !this.#isPaused) {
      at =
        this.#partial === undefined ? this.#parseCompleteFrames(chunk, at) : this.#completePartial(chunk, at);
    }
    if (at < chunk.length && !this.#isStopped) this.#rest = chunk.subarray(at);
  }

  #readPreface(chunk: Buffer): number {
    const bytes = Math.min(PREFACE.length - this.#prefaceBytes, chunk.length);
    if (chunk.compare(PREFACE, this.#prefaceBytes, this.#prefaceBytes + bytes, 0, bytes) !== 0) {
      throw new ConnectionError(http2Error.protocolError, "invalid connection preface");
    }
    this.#prefaceBytes += bytes;
    return bytes;
  }

  /**
   * Delivers the complete HTTP/2 frames in `chunk` and buffers a trailing incomplete frame. Returns the
   * offset reached, which is the end of `chunk` unless parsing was paused.
   */
  #parseCompleteFrames(chunk: Buffer, from: number): number {
    let at = from;
    const { length } = chunk;
    while (length - at >= FRAME_HEADER_BYTES) {
      const end = at + FRAME_HEADER_BYTES + payloadBytesOf(chunk, at);
      if (end > length) break;
      this.#emit(chunk, at, end);
      if (this.#isStopped) return length;
      at = end;
      if (this.#isPaused) return at;
    }
    if (at < length) {
      const have = length - at;
      const whole =
        have < FRAME_HEADER_BYTES ? FRAME_HEADER_BYTES : FRAME_HEADER_BYTES + payloadBytesOf(chunk, at);
      this.#partial = Buffer.allocUnsafe(whole);
      this.#partialBytes = chunk.copy(this.#partial, 0, at);
    }
    return length;
  }

  /**
   * Appends newly received socket data (`chunk`) to a partly received HTTP/2 frame. Passes the frame to the
   * frame handler if it is now complete. Returns the offset of the first unused byte in `chunk`.
   */
  #completePartial(chunk: Buffer, from: number): number {
    let partial = this.#partial as Buffer;
    const taken = chunk.copy(partial, this.#partialBytes, from);
    this.#partialBytes += taken;
    if (this.#partialBytes < partial.length) return from + taken;
    const whole = FRAME_HEADER_BYTES + payloadBytesOf(partial, 0);
    if (partial.length < whole) {
      // The buffer held only the frame header. Now that the length is known, make space for the payload.
      const header = partial;
      partial = Buffer.allocUnsafe(whole);
      header.copy(partial);
      this.#partial = partial;
      return from + taken;
    }
    this.#partial = undefined;
    this.#emit(partial, 0, whole);
    return from + taken;
  }

  #emit(source: Buffer, at: number, end: number): void {
    this.#sink.onFrame(
      source[at + 3] as number,
      source[at + 4] as number,
      readUint31(source, at + 5),
      source,
      at + FRAME_HEADER_BYTES,
      end,
    );
    if (this.#sink.mustPause(end - at)) this.#isPaused = true;
  }
}

function payloadBytesOf(source: Buffer, at: number): number {
  const bytes =
    ((source[at] as number) << 16) | ((source[at + 1] as number) << 8) | (source[at + 2] as number);
  if (bytes > FRAME_PAYLOAD_BYTES_MAX) {
    throw new ConnectionError(
      http2Error.frameSizeError,
      `frame payload of ${bytes} bytes exceeds the maximum frame size`,
    );
  }
  return bytes;
}
