/**
 * Backpressure for streaming gRPC calls. It tells a handler, such as that of Watch, when to stop sending to a
 * slow client and when to resume.
 */

import { sendQueueLimits } from "./transport.ts";

/**
 * Counts the queued response messages of one stream, and signals backpressure to its handler (see
 * `ServerStream.send`).
 */
export class SendBacklog {
  bytes = 0;
  messages = 0;
  /** Called when a stream's send queue, after being reported as full, has shrunk to half of its limits. */
  onDrain: (() => void) | undefined;
  #isFull = false;

  add(messageBytes: number): void {
    this.bytes += messageBytes;
    this.messages++;
  }

  /**
   * Returns whether the stream's send queue is below its byte and message limits. If it is not, `onDrain` is
   * called once the queue has shrunk to half of them.
   */
  hasCapacity(): boolean {
    if (this.bytes < sendQueueLimits.bytesMax && this.messages < sendQueueLimits.messagesMax) return true;
    this.#isFull = true;
    return false;
  }

  /**
   * Records that a message has left the send queue of a gRPC stream. If the queue was full and is now at most
   * half full, calls `onDrain` to resume sending.
   * @param isOver - True if the stream has ended. `onDrain` is then not called.
   */
  remove(messageBytes: number, isOver: boolean): void {
    this.bytes -= messageBytes;
    this.messages--;
    if (!this.#isFull || isOver) return;
    if (this.bytes > sendQueueLimits.bytesMax / 2) return;
    if (this.messages > sendQueueLimits.messagesMax / 2) return;
    this.#isFull = false;
    this.onDrain?.();
  }
}
