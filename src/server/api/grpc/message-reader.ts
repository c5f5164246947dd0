/**
 * Implements gRPC's message framing for requests. It sits between HTTP/2, which delivers a request body in
 * arbitrary pieces, and the handlers, which need whole messages.
 */

import { readUint32 } from "./http2/frames.ts";
import { MESSAGE_PREFIX_BYTES } from "./http2/sender.ts";

const BUFFER_BYTES_MIN = 256;

/** Receives the request messages of one call. */
export interface MessageSink {
  /** The size limit of a request message, in bytes. */
  readonly messageBytesMax: number;
  /**
   * Returns whether a complete message of this size may be delivered now. If not, the sink has paused the reader,
   * and the message stays buffered until the reader resumes.
   */
  mayDeliver(bytes: number): boolean;
  onRequestMessage(message: Buffer, isCompressed: boolean): void;
  /**
   * Called when a gRPC request message declares a length above the size limit. No further messages are
   * delivered.
   */
  rejectOversized(bytes: number): void;
  /**
   * Called when buffering more request data would exceed the memory limit for partially received messages. No
   * further messages are delivered.
   */
  rejectOverBudget(): void;
  /** Reports the new size of the reader's buffer, in bytes. Returns false if there is no memory for it. */
  tryResizeBuffer(bytes: number): boolean;
}

/**
 * Splits the request body of a call into messages (Length-Prefixed-Message in the gRPC over HTTP2
 * specification).
 *
 * A message that lies within one DATA frame is normally delivered without copying. Other messages are
 * assembled in a buffer that grows with the bytes received, not with the declared length.
 */
export class MessageReader {
  isPaused = false;
  readonly #sink: MessageSink;
  #buffer: Buffer | undefined;
  #bufferStart = 0;
  #bufferEnd = 0;
  /**
   * Full size of the partially received gRPC message, including its 5-byte length prefix. It is 0 unless the
   * parser has read a message's prefix and is waiting for the rest of that message.
   */
  #expectedBytes = 0;
  #isParsing = false;
  #isStopped = false;

  constructor(sink: MessageSink) {
    this.#sink = sink;
  }

  /** Number of request bytes that are buffered because a gRPC message is incomplete or delivery is paused. */
  get waitingBytes(): number {
    return this.#bufferEnd - this.#bufferStart;
  }

  /**
   * Whether the length prefix and a part of a message have arrived, but not its end. False while delivery is
   * paused.
   */
  get isInMessage(): boolean {
    return !this.isPaused && this.waitingBytes > MESSAGE_PREFIX_BYTES;
  }

  push(source: Buffer, start: number, end: number): void {
    const at = this.#buffer === undefined && !this.#isParsing ? this.#parse(source, start, end) : start;
    if (at === end || this.#isStopped) return;
    this.#append(source, at, end);
    this.#parseBuffered();
  }

  resume(): void {
    this.isPaused = false;
    this.#parseBuffered();
  }

  /** Stops delivering messages and releases the buffer. */
  stop(): void {
    this.#isStopped = true;
    this.#releaseBuffer();
    this.#bufferStart = 0;
    this.#bufferEnd = 0;
  }

  #parseBuffered(): void {
    if (this.#isParsing) return;
    while (this.#buffer !== undefined && !this.isPaused && !this.#isStopped) {
      const buffered: Buffer = this.#buffer;
      const before = this.#bufferStart;
      const at = this.#parse(buffered, before, this.#bufferEnd);
      if (this.#isStopped) return;
      this.#bufferStart = at;
      if (at === this.#bufferEnd) {
        this.#releaseBuffer();
        this.#bufferStart = 0;
        this.#bufferEnd = 0;
      }
      if (at === before) return;
    }
  }

  /**
   * Parses gRPC messages from a range of a buffer and passes each complete one to the call's handler. Ends
   * early if this reader is paused or stopped. Returns the offset of the first unparsed byte.
   */
  #parse(source: Buffer, start: number, end: number): number {
    let at = start;
    this.#isParsing = true;
    this.#expectedBytes = 0;
    while (!this.isPaused && !this.#isStopped && end - at >= MESSAGE_PREFIX_BYTES) {
      const length = readUint32(source, at + 1);
      if (length > this.#sink.messageBytesMax) {
        this.stop();
        this.#sink.rejectOversized(length);
        break;
      }
      const next = at + MESSAGE_PREFIX_BYTES + length;
      if (next > end) {
        this.#expectedBytes = next - at;
        break;
      }
      if (!this.#sink.mayDeliver(length)) break;
      const isCompressed = source[at] === 1;
      const message = source.subarray(at + MESSAGE_PREFIX_BYTES, next);
      at = next;
      this.#sink.onRequestMessage(message, isCompressed);
    }
    this.#isParsing = false;
    return at;
  }

  /**
   * Appends request bytes to the buffer in which gRPC messages are assembled. Earlier bytes are never overwritten,
   * because messages that were already delivered may still refer to them.
   */
  #append(source: Buffer, start: number, end: number): void {
    const added = end - start;
    const buffered = this.#buffer;
    if (buffered === undefined || buffered.length - this.#bufferEnd < added) {
      const waiting = this.waitingBytes;
      const needed = waiting + added;
      const doubled = 2 * waiting;
      const bytes = Math.max(needed, Math.min(doubled, this.#expectedBytes), BUFFER_BYTES_MIN);
      if (!this.#sink.tryResizeBuffer(bytes)) {
        this.stop();
        this.#sink.rejectOverBudget();
        return;
      }
      this.#buffer = Buffer.allocUnsafeSlow(bytes);
      buffered?.copy(this.#buffer, 0, this.#bufferStart, this.#bufferEnd);
      this.#bufferStart = 0;
      this.#bufferEnd = waiting;
    }
    this.#bufferEnd += source.copy(this.#buffer as Buffer, this.#bufferEnd, start, end);
  }

  #releaseBuffer(): void {
    this.#buffer = undefined;
    this.#sink.tryResizeBuffer(0);
  }
}
