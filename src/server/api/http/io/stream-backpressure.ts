/**
 * Applies backpressure to streaming HTTP responses and disconnects clients that stop reading while memory is
 * short.
 */

import type { Socket } from "node:net";
import type { Writable } from "node:stream";
import type { Clock, Timer } from "../../../../lib/clock.ts";
import { responseBudgetOf } from "../../transport/response-budget.ts";

/**
 * Interval between checks of how fast a client reads a streaming HTTP response. A client is too slow if it
 * reads less than a tenth of its pending data in one interval. Such a client is disconnected only if the server
 * has been short of memory for unread responses.
 */
const CHECK_INTERVAL_MS = 10_000;

/** The destination of a streaming call's responses: an HTTP response or a WebSocket. */
export type ResponseBody = Writable & { readonly socket: Socket | null };

/**
 * Tracks the data that has been written to a streaming HTTP response but not yet read by the client.
 *
 * This data counts toward the same memory limit as unread gRPC responses. While that limit is reached,
 * clients that read little or nothing are disconnected.
 */
export class StreamBackpressure {
  readonly #res: ResponseBody;
  readonly #clock: Clock;
  readonly #onStalled: () => void;
  #bytes = 0;
  #messages = 0;
  /**
   * Size of the unsent response data, in bytes, against which the client's reading speed is measured. The
   * client counts as stalled if it reads less than a tenth of this amount between two periodic checks.
   */
  #baselineBytes = 0;
  /**
   * Response bytes that have been fully written to the socket since the client's reading speed was last
   * checked.
   */
  #flushedBytes = 0;
  #checkTimer: Timer | undefined;

  /**
   * Starts tracking a streaming response. `onStalled` is called just before the connection is closed because
   * the client is not reading.
   */
  constructor(res: ResponseBody, clock: Clock, onStalled: () => void) {
    this.#res = res;
    this.#clock = clock;
    this.#onStalled = onStalled;
    res.on("drain", () => this.#reset());
    res.once("close", () => this.#reset());
  }

  get bytes(): number {
    return this.#bytes;
  }

  get messages(): number {
    return this.#messages;
  }

  /** Writes a message. Returns false if the caller should wait for the response's "drain" event. */
  write(message: Buffer): boolean {
    const onFlushed = (): void => {
      this.#flushedBytes += message.length;
    };
    if (this.#res.write(message, onFlushed)) return true;
    if (this.#res.destroyed) return false;
    this.#count(this.#res.writableLength);
    this.#messages++;
    if (this.#checkTimer === undefined) {
      this.#baselineBytes = 0;
      this.#flushedBytes = 0;
    }
    this.#baselineBytes = Math.max(this.#baselineBytes, unsentBytes(this.#res));
    this.#checkTimer ??= this.#scheduleCheck();
    return false;
  }

  #reset(): void {
    this.#count(0);
    this.#messages = 0;
    this.#checkTimer?.cancel();
    this.#checkTimer = undefined;
  }

  #count(bytes: number): void {
    responseBudgetOf(this.#clock).add(bytes - this.#bytes);
    this.#bytes = bytes;
  }

  #scheduleCheck(): Timer {
    const budget = responseBudgetOf(this.#clock);
    const { resumedCount } = budget;
    return this.#clock.after(CHECK_INTERVAL_MS, () => {
      const bytes = unsentBytes(this.#res);
      const isReading =
        Math.max(this.#flushedBytes, this.#baselineBytes - bytes) >= 0.1 * this.#baselineBytes;
      this.#baselineBytes = bytes;
      this.#flushedBytes = 0;
      const isMemoryShort = budget.isFull || budget.resumedCount > resumedCount;
      if (isReading || !isMemoryShort) {
        this.#checkTimer = this.#scheduleCheck();
        return;
      }
      this.#onStalled();
      this.#res.destroy();
    });
  }
}

/**
 * Returns the number of bytes of an HTTP response that the kernel has not yet accepted.
 *
 * Uses `writeQueueSize` of Node's native socket handle, which reflects partial writes. Falls back to
 * `writableLength` if there is no such handle, as for requests proxied from HTTP/2.
 */
function unsentBytes(res: ResponseBody): number {
  const socket = res.socket as { readonly _handle?: { readonly writeQueueSize?: number } } | null;
  return socket?._handle?.writeQueueSize || res.writableLength;
}
