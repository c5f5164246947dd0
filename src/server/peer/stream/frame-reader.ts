/**
 * Splits the bytes received from another member into checksummed frames. Both Raft messages and snapshot
 * transfers use this framing.
 */

import { DecodeError } from "../../../lib/errors.ts";
import { crc32 } from "../../../lib/hash/crc32.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

/**
 * Frames up to this size are allocated in full as soon as their header arrives. The buffer of a larger frame
 * grows as data arrives.
 */
const PREALLOCATED_BYTES_MAX = 262_144;
const EMPTY_BUFFER = Buffer.alloc(0);

/**
 * Splits a byte stream into frames, verifies their checksums and delivers their payloads. A payload's memory
 * is never reused. A large declared length cannot force a large allocation, because a big frame's buffer
 * stays below twice the bytes received.
 */
export class PeerFrameReader {
  readonly #payloadBytesMax: number;
  readonly #onPayload: (payload: Buffer) => void;
  /** Buffer for a frame that has only partly arrived. `#filled` is the number of bytes received so far. */
  #partial: Buffer = EMPTY_BUFFER;
  #filled = 0;

  constructor(payloadBytesMax: number, onPayload: (payload: Buffer) => void) {
    this.#payloadBytesMax = payloadBytesMax;
    this.#onPayload = onPayload;
  }

  /** True if the bytes received so far end at a frame boundary. */
  get isBetweenFrames(): boolean {
    return this.#filled === 0;
  }

  /**
   * Consumes `chunk`, which the caller must not modify afterwards. Throws DecodeError if a frame is too large
   * or fails its checksum, after which the reader must not be used.
   */
  push(chunk: Buffer): void {
    let at = 0;
    while (at < chunk.length) {
      if (this.#filled === 0) {
        const frameSize = this.#frameBytes(chunk, at);
        if (frameSize !== undefined && frameSize <= chunk.length - at) {
          this.#deliver(chunk.subarray(at, at + frameSize));
          at += frameSize;
          continue;
        }
      }
      at += this.#gather(chunk, at);
    }
  }

  /**
   * Appends bytes from the newly received `chunk` to the buffer of the partly received frame, and returns how
   * many bytes it used.
   */
  #gather(chunk: Buffer, at: number): number {
    if (this.#filled < FRAME_HEADER_BYTES) {
      const taken = Math.min(FRAME_HEADER_BYTES - this.#filled, chunk.length - at);
      this.#reserve(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES);
      chunk.copy(this.#partial, this.#filled, at, at + taken);
      this.#filled += taken;
      if (this.#frameBytes(this.#partial.subarray(0, this.#filled), 0) === FRAME_HEADER_BYTES) this.#finish();
      return taken;
    }
    const frameSize = this.#frameBytes(this.#partial, 0) ?? FRAME_HEADER_BYTES;
    const taken = Math.min(frameSize - this.#filled, chunk.length - at);
    this.#reserve(this.#filled + taken, frameSize);
    chunk.copy(this.#partial, this.#filled, at, at + taken);
    this.#filled += taken;
    if (this.#filled === frameSize) this.#finish();
    return taken;
  }

  #finish(): void {
    const frame = this.#partial;
    this.#partial = EMPTY_BUFFER;
    this.#filled = 0;
    this.#deliver(frame);
  }

  /**
   * Grows the incomplete frame's buffer to at least `needed` bytes. `frameSize` is the final size of the
   * frame.
   */
  #reserve(needed: number, frameSize: number): void {
    if (this.#partial.length >= needed) return;
    const capacity =
      frameSize <= PREALLOCATED_BYTES_MAX
        ? frameSize
        : Math.min(frameSize, Math.max(needed, 2 * this.#partial.length));
    const grown = Buffer.allocUnsafeSlow(capacity);
    this.#partial.copy(grown, 0, 0, this.#filled);
    this.#partial = grown;
  }

  /**
   * Returns the size of the frame that starts at `at`, including its header, or undefined if the header is
   * incomplete.
   */
  #frameBytes(bytes: Buffer, at: number): number | undefined {
    if (bytes.length - at < FRAME_HEADER_BYTES) return undefined;
    const length = bytes.readUInt32LE(at);
    if (length > this.#payloadBytesMax) {
      throw new DecodeError(`frame too large: ${length} bytes, the limit is ${this.#payloadBytesMax}`);
    }
    return FRAME_HEADER_BYTES + length;
  }

  #deliver(frame: Buffer): void {
    if (crc32(frame, 0, FRAME_HEADER_BYTES) !== frame.readUInt32LE(4)) {
      throw new DecodeError("frame checksum mismatch");
    }
    this.#onPayload(frame.subarray(FRAME_HEADER_BYTES));
  }
}
