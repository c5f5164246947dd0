/**
 * The last step in the output of an HTTP/2 connection. It batches frames so that many responses share one
 * socket write.
 */

import type { Duplex } from "node:stream";
import { isReusable, releaseForReuse } from "../../../util/reusable-buffers.ts";
import type { ClientAccount } from "../../memory/client-account.ts";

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
  /** Size of the unflushed payloads that do not count as unread yet. */
  #referencedBytes = 0;
  /** Size of the messages whose last bytes are among the unflushed frames. They stay in memory until these are sent. */
  #finishedBytes = 0;
  /** Those of the messages whose memory can then be reused. */
  #reusable: Buffer[] | undefined;
  readonly #onWritten: () => void;

  readonly account: ClientAccount;

  /** `onWritten` is called when a write that had to wait for the client has completed. */
  constructor(socket: Duplex, account: ClientAccount, onWritten: () => void) {
    this.account = account;
    this.#socket = socket;
    this.#onWritten = onWritten;
  }

  /** Stops counting a queued message as unread, as soon as the socket no longer refers to any part of it. */
  releaseWhenWritten(bytes: number): void {
    if (this.hasUnflushed) this.#finishedBytes += bytes;
    else this.#releaseAfterQueue(bytes);
  }

  /** Call this after adding the last frame of a message. */
  reuseWhenWritten(message: Buffer): void {
    if (!isReusable(message)) return;
    this.#reusable ??= [];
    this.#reusable.push(message);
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
   * modified afterwards. `isCounted` is true if it is part of a queued message, which already counts as unread.
   */
  reference(payload: Buffer, isCounted = false): void {
    if (!isCounted) this.#referencedBytes += payload.length;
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

  get isCongested(): boolean {
    return this.waitingBytes > CONGESTED_BYTES;
  }

  flush(): void {
    const socket = this.#socket;
    const wasBackedUp = socket.writableLength > 0;
    const chunkCount = (this.#usedChunks?.length ?? 0) + (this.chunk.length > 0 ? 1 : 0);
    const referencedBytes = this.#referencedBytes;
    this.#referencedBytes = 0;
    if (this.#parts === undefined) {
      if (this.offset === this.#start) return;
      socket.write(this.chunk.subarray(this.#start, this.offset));
    } else {
      this.#closePart();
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
    // A queued write keeps whole chunks in memory, however few bytes it has. A single small write is not counted,
    // because over TLS every write is briefly queued.
    const isHeld = !isDrained && (wasBackedUp || chunkCount > 1 || referencedBytes > 0);
    const heldBytes = isHeld ? chunkCount * CHUNK_BYTES + referencedBytes : 0;
    this.account.addUnread(heldBytes);
    const releasedBytes = heldBytes + this.#finishedBytes;
    this.#finishedBytes = 0;
    this.#releaseAfterQueue(releasedBytes);
    if (this.#reusable !== undefined) this.#reuseAfterQueue(this.#reusable);
  }

  #reuseAfterQueue(messages: readonly Buffer[]): void {
    const socket = this.#socket;
    this.#reusable = undefined;
    if (!socket.writable) return;
    socket.write(noBytes, (error) => {
      if (!error && !socket.destroyed) for (const message of messages) releaseForReuse(message);
    });
  }

  #releaseAfterQueue(bytes: number): void {
    const socket = this.#socket;
    if (bytes === 0) return;
    if (socket.writableLength === 0 || !socket.writable) {
      this.account.addUnread(-bytes);
      return;
    }
    socket.write(noBytes, () => {
      this.account.addUnread(-bytes);
      this.#onWritten();
    });
  }

  /** Discards the buffered HTTP/2 frames that have not been written to the socket yet. */
  discard(): void {
    this.#reusable = undefined;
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
