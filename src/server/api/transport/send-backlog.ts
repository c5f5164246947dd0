import { sendQueueLimits } from "./transport.ts";

/**
 * Counts the queued response messages of one stream, and signals backpressure to its handler (see
 * `ServerStream.send`).
 */
export class SendBacklog {
  bytes = 0;
  messages = 0;
  /** Called when the backlog has fallen to half of its limits after `hasCapacity` returned false. */
  onDrain: (() => void) | undefined;
  #isFull = false;

  add(messageBytes: number): void {
    this.bytes += messageBytes;
    this.messages++;
  }

  /**
   * Returns whether the backlog is below its limits. After a false result, `onDrain` is called when it has
   * drained.
   */
  hasCapacity(): boolean {
    if (this.bytes < sendQueueLimits.bytesMax && this.messages < sendQueueLimits.messagesMax) return true;
    this.#isFull = true;
    return false;
  }

  /** Removes a sent message from the count. If `isOver`, the stream has ended and `onDrain` is not called. */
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
