/**
 * The last step in the output of an HTTP/2 connection. It batches frames so that many responses share one
 * socket write.
 */

import type { Duplex } from "node:stream";
import type { ResponseBudget } from "../../transport/response-budget.ts";

/** Size of each reusable buffer in which small outgoing HTTP/2 frames are collected, in bytes. */
const CHUNK_BYTES = 16_384;
/** Maximum number of unused 16 KiB write buffers that are kept for reuse (4 MiB in total). */
const CHUNKS_KEPT_MAX = 256;
/** Number of unsent bytes above which a connection is congested and no more DATA is written to its socket. */
const CONGESTED_BYTES = 1_048_576;

const freeChunks: Buffer[] = [];
const noBytes = Buffer.alloc(0);

/**
 * Collects the outgoing HTTP/2 frames of one connection until the end of the event-loop iteration, and writes
 * them to the socket together.
 *
 * Small frames are copied into pooled buffers, to avoid an allocation for each write. Large payloads are
 * passed to the socket without copying.
 */
export class WriteBuffer {
  /**
   * The buffer that outgoing HTTP/2 frames are written into. Call `reserve` right before each use, because
   * other methods may switch to a new buffer.
   */
  chunk: Buffer = noBytes;
  /**
   * Offset of the next free byte in the buffer that collects outgoing HTTP/2 frames. Code that writes a frame
   * must advance this offset.
   */
  offset = 0;

  readonly #socket: Duplex;
  /**
   * Offset in the current write buffer of the first byte that has not yet been handed over for writing to the socket.
   */
  #start = 0;
  #parts: Buffer[] | undefined;
  #usedChunks: Buffer[] | undefined;
  #partBytes = 0;
  #flushedBytes = 0;
  /**
   * Bytes that are still in the socket's write queue and are charged to the member's memory budget for
   * unread responses.
   */
  #heldBytes = 0;

  readonly budget: ResponseBudget;

  constructor(socket: Duplex, budget: ResponseBudget) {
    this.budget = budget;
    this.#socket = socket;
  }

  /**
   * Ensures that the write buffer has space for `bytes` contiguous bytes (at most 16 KiB), switching to a new buffer if
   * necessary. Returns the offset at which to write them.
   */
  reserve(bytes: number): number {
    if (this.chunk.length - this.offset < bytes) this.#nextChunk();
    return this.offset;
  }

  /**
   * Adds a large HTTP/2 frame payload to the connection's output without copying it. The payload must not be
   * modified afterwards.
   */
  reference(payload: Buffer): void {
    this.#closePart();
    this.#parts ??= [];
    this.#parts.push(payload);
    this.#partBytes += payload.length;
  }

  /** Bytes that have not reached the kernel: unflushed frames and the socket's write queue. */
  get waitingBytes(): number {
    return this.#partBytes + this.offset - this.#start + this.#socket.writableLength;
  }

  /** True if some buffered HTTP/2 frames have not been written to the socket yet. */
  get hasUnflushed(): boolean {
    return this.#partBytes > 0 || this.offset > this.#start;
  }

  /**
   * Size of the socket's write queue when it was last measured, in bytes. It is 0 if the queue was below the
   * socket's high-water mark.
   */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Estimated number of bytes that the socket has passed to the kernel so far. It is the total written to the
   * socket, minus the last measured size of the socket's write queue.
   */
  get drainedBytes(): number {
    return this.#flushedBytes - this.#heldBytes;
  }

  get isCongested(): boolean {
    return this.waitingBytes > CONGESTED_BYTES;
  }

  flush(): void {
    const socket = this.#socket;
    if (this.#parts === undefined) {
      if (this.offset === this.#start) return;
      this.#flushedBytes += this.offset - this.#start;
      socket.write(this.chunk.subarray(this.#start, this.offset));
    } else {
      this.#closePart();
      this.#flushedBytes += this.#partBytes;
      socket.cork();
      for (const part of this.#parts) socket.write(part);
      socket.uncork();
      this.#parts = undefined;
      this.#partBytes = 0;
    }
    // If the write queue is empty, the kernel has copied everything and the chunks can be reused.
    const isDrained = socket.writableLength === 0 && !socket.destroyed;
    if (this.#usedChunks !== undefined) {
      if (isDrained) for (const chunk of this.#usedChunks) release(chunk);
      this.#usedChunks = undefined;
    }
    if (isDrained && this.chunk.length > 0) release(this.chunk);
    this.#detachChunk();
    if (!isDrained || this.#heldBytes > 0) this.countHeld();
  }

  /**
   * Measures how many bytes wait in the socket's write queue, and counts them toward the server's memory limit for
   * responses that clients have not read. A queue below the socket's high-water mark counts as empty. Call this also
   * when the socket drains or closes.
   */
  countHeld(): void {
    const { writableLength, writableHighWaterMark, closed } = this.#socket;
    // Below the high-water mark the socket emits no "drain", so those bytes would never be released.
    const held = closed || writableLength < writableHighWaterMark ? 0 : writableLength;
    if (held === this.#heldBytes) return;
    this.budget.add(held - this.#heldBytes);
    this.#heldBytes = held;
  }

  /** Discards the buffered HTTP/2 frames that have not been written to the socket yet. */
  discard(): void {
    this.#parts = undefined;
    this.#usedChunks = undefined;
    this.#partBytes = 0;
    this.#detachChunk();
  }

  #detachChunk(): void {
    this.chunk = noBytes;
    this.offset = 0;
    this.#start = 0;
  }

  #closePart(): void {
    if (this.offset === this.#start) return;
    this.#parts ??= [];
    this.#parts.push(this.chunk.subarray(this.#start, this.offset));
    this.#partBytes += this.offset - this.#start;
    this.#start = this.offset;
  }

  #nextChunk(): void {
    if (this.chunk.length > 0) {
      this.#closePart();
      this.#usedChunks ??= [];
      this.#usedChunks.push(this.chunk);
    }
    this.chunk = freeChunks.pop() ?? Buffer.allocUnsafeSlow(CHUNK_BYTES);
    this.offset = 0;
    this.#start = 0;
  }
}

function release(chunk: Buffer): void {
  if (freeChunks.length < CHUNKS_KEPT_MAX) freeChunks.push(chunk);
}
