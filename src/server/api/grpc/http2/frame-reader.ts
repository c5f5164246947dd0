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
 * Receives frames. The payload is `source[start, end)`; a sink that needs it after the call must keep its own
 * view.
 */
export interface FrameSink {
  onFrame(type: number, flags: number, streamId: number, source: Buffer, start: number, end: number): void;
  /** Called after each frame. Returning true pauses the reader. */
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
  /** Buffer for an incomplete frame, or for an incomplete frame header. */
  #partial: Buffer | undefined;
  #partialBytes = 0;
  #isStopped = false;
  #isPaused = false;
  /** The unprocessed part of the chunk while the reader is paused. */
  #rest: Buffer | undefined;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Whether the sink has paused the reader. `push` must not be called before `resume`. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Discards the rest of the current chunk and all later input. */
  stop(): void {
    this.#isStopped = true;
    this.#partial = undefined;
    this.#rest = undefined;
  }

  /**
   * Processes a chunk. Throws ConnectionError for an invalid preface or an oversized frame, and passes on
   * errors from the sink.
   */
  push(chunk: Buffer): void {
    assert(!this.#isPaused, "a paused frame reader must not receive input");
    this.#parse(chunk, this.#prefaceBytes < PREFACE.length ? this.#readPreface(chunk) : 0);
  }

  /** Continues with the input that was left at the pause. It may pause again, and throws like `push`. */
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
   * Emits the complete frames in the chunk and buffers the rest. Returns the end of the chunk, or the
   * position of a pause.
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
   * Appends bytes to the incomplete frame and emits it once it is complete. Returns the position after the
   * bytes used.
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
