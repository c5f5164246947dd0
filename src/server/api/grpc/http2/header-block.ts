/**
 * Buffers HTTP/2 request headers that arrive in several frames, until they are complete and can be decoded.
 */

import { costBytes } from "../../memory/client-account.ts";
import { ConnectionError, http2Error } from "./frames.ts";

/**
 * Maximum size of a compressed header block, as a multiple of the header list limit. Larger blocks are not
 * buffered.
 */
const COMPRESSED_FACTOR = 4;
/** Maximum number of frames in one header block. A header list within the size limit needs far fewer. */
const FRAMES_MAX = 64;

/** The stream id and flags from the HTTP/2 HEADERS frame that starts a header block. */
export interface BlockStart {
  readonly streamId: number;
  readonly isEnd: boolean;
  /**
   * Whether the priority fields of the HTTP/2 HEADERS frame name the stream as its own dependency. Such a stream is
   * reset with PROTOCOL_ERROR.
   */
  readonly isSelfDependent: boolean;
}

/**
 * Collects a header block that is split over a HEADERS frame and CONTINUATION frames (RFC 9113 section 6.10).
 */
export class HeaderBlock implements BlockStart {
  readonly streamId: number;
  readonly isEnd: boolean;
  readonly isSelfDependent: boolean;
  readonly #parts: Buffer[] = [];
  #bytes = 0;

  constructor(streamId: number, isEnd: boolean, isSelfDependent: boolean) {
    this.streamId = streamId;
    this.isEnd = isEnd;
    this.isSelfDependent = isSelfDependent;
  }

  /**
   * Copies one frame's part of an HTTP/2 header block, `source[start, end)`, to the parts received so far.
   * Throws ConnectionError if the header block has too many bytes or frames.
   */
  append(source: Buffer, start: number, end: number, headerBytesMax: number): void {
    this.#bytes += end - start;
    if (this.#bytes > COMPRESSED_FACTOR * headerBytesMax || this.#parts.length >= FRAMES_MAX)
      throw new ConnectionError(http2Error.enhanceYourCalm, "header block has too many bytes or frames");
    // A part of Node's buffer pool would keep the whole pool in memory.
    const part = Buffer.allocUnsafeSlow(end - start);
    source.copy(part, 0, start, end);
    this.#parts.push(part);
  }

  get heldBytes(): number {
    return this.#bytes + this.#parts.length * costBytes.chunk;
  }

  bytes(): Buffer {
    return Buffer.concat(this.#parts, this.#bytes);
  }
}
