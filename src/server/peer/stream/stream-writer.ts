/** Queues and writes the outgoing messages on the long-lived connection to another member. */

import type { Duplex } from "node:stream";
import { boundaryOf } from "../../../lib/exceptions/connection-boundary.ts";
import type { Message } from "../../raft/index.ts";
import type { PeerLimits } from "../limits.ts";
import { encodeFrame, FRAME_HEADER_BYTES } from "./frame.ts";
import { messageBytes } from "./raft-messages.ts";

export interface StreamWriterOptions {
  readonly limits: PeerLimits;
  readonly queueBytesMax: number;
  /** Called with the size of each frame that is written to the socket. */
  readonly onSent: (bytes: number) => void;
  /** Called when a message is dropped because it exceeds the frame size or entry limit by itself. */
  readonly onOversized: (message: Message) => void;
}

/**
 * Writes Raft messages to the connection to another member. Messages that are queued together are sent in one
 * frame if they fit. While the socket is full, messages wait in a queue of limited size and length.
 */
export class StreamWriter {
  readonly #socket: Duplex;
  readonly #options: StreamWriterOptions;
  #queue: Message[] = [];
  #queuedBytes = 0;
  #ping = 0;
  /**
   * The sequence number of the peer's latest ping, which the next outgoing frame echoes. Undefined if no
   * reply is due.
   */
  #pong: number | undefined;
  #isBlocked = false;
  #isFlushDue = false;
  #isEnding = false;

  constructor(socket: Duplex, options: StreamWriterOptions) {
    this.#socket = socket;
    this.#options = options;
    socket.on("drain", () => {
      this.#isBlocked = false;
      const boundary = boundaryOf(this.#socket);
      if (boundary === undefined) this.#flush();
      else boundary.run(() => this.#flush());
    });
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  get queuedMessages(): number {
    return this.#queue.length;
  }

  /**
   * Queues a Raft message for sending to the peer. Returns false if the queue is full or the connection is
   * closing. An empty queue accepts a message of any size.
   */
  enqueue(message: Message): boolean {
    const bytes = messageBytes(message);
    const { queueBytesMax, limits } = this.#options;
    if (this.#queue.length >= limits.queueMessagesMax || this.#isEnding) return false;
    if (this.#queue.length > 0 && this.#queuedBytes + bytes > queueBytesMax) return false;
    this.#queue.push(message);
    this.#queuedBytes += bytes;
    this.#flushSoon();
    return true;
  }

  /** Sends a ping with the next frame. The peer echoes `number` in its pong. */
  ping(number: number): void {
    this.#ping = number;
    this.#flushSoon();
  }

  /**
   * Queues a pong that echoes the number of the peer's latest ping. If an earlier pong has not been sent yet,
   * this one replaces it.
   */
  acknowledge(pong: number): void {
    this.#pong = pong;
    this.#flushSoon();
  }

  /** Ends the stream once all queued messages are written. */
  end(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#flush();
  }

  /**
   * Schedules a flush as a microtask, so that messages queued by the current callback share a frame without
   * waiting for another event-loop iteration.
   */
  #flushSoon(): void {
    if (this.#isFlushDue || this.#isBlocked) return;
    this.#isFlushDue = true;
    queueMicrotask(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (!this.#isBlocked && !this.#socket.destroyed && this.#hasPendingData) this.#writeFrame();
    if (this.#isEnding && this.#queue.length === 0 && !this.#socket.writableEnded) this.#socket.end();
  }

  get #hasPendingData(): boolean {
    return this.#queue.length > 0 || this.#ping > 0 || this.#pong !== undefined;
  }

  #writeFrame(): void {
    const { limits, onSent, onOversized } = this.#options;
    const messages = this.#takeBatch();
    const [first] = messages;
    // Only the first message needs checking, because a batch of several messages always stays within the
    // limits.
    if (first !== undefined && first.entries.length > limits.entriesPerFrameMax) {
      onOversized(first);
      return;
    }
    const frame = encodeFrame({ messages, ping: this.#ping, pong: this.#pong ?? 0 });
    if (first !== undefined && frame.length - FRAME_HEADER_BYTES > limits.frameBytesMax) {
      onOversized(first);
      return;
    }
    this.#ping = 0;
    this.#pong = undefined;
    this.#isBlocked = !this.#socket.write(frame);
    onSent(frame.length);
  }

  /**
   * Removes and returns the messages for the next frame: as many as fit within the target size and the limits
   * on messages and entries, but at least one unless the queue is empty.
   */
  #takeBatch(): readonly Message[] {
    const { frameBytesTarget, messagesPerFrameMax, entriesPerFrameMax } = this.#options.limits;
    let count = 0;
    let bytes = 0;
    let entries = 0;
    while (count < this.#queue.length && count < messagesPerFrameMax) {
      const message = this.#queue[count] as Message;
      const size = messageBytes(message);
      entries += message.entries.length;
      if (count > 0 && (bytes + size > frameBytesTarget || entries > entriesPerFrameMax)) break;
      bytes += size;
      count++;
    }
    this.#queuedBytes -= bytes;
    if (count < this.#queue.length) return this.#queue.splice(0, count);
    const messages = this.#queue;
    this.#queue = [];
    return messages;
  }
}
