/**
 * Limits the memory that clients can tie up by sending requests and not reading the responses. The gRPC and
 * HTTP servers share the limit.
 */

import { limits } from "../../../lib/limits.ts";
import { perMember } from "../per-member.ts";

/** Memory budget for responses that clients have not read yet, shared by all connections of a member. */
export class ResponseBudget {
  readonly #bytesMax: number;
  #bytes = 0;
  #resumedCount = 0;
  #waiting: (() => void)[] = [];
  #listeners: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Whether responses that clients have not read yet have used up their memory budget. If so, large
   * responses, such as those of Range, Txn and Watch, wait for memory before they are encoded.
   */
  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** Whether responses that clients have not read yet use at least half of their memory budget. */
  get isHalfFull(): boolean {
    return this.#bytes >= this.#bytesMax / 2;
  }

  /** Whether any caller of `waitForCapacity` is still waiting for memory to build a response. */
  get hasWaiters(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Number of times that a response has had to wait for memory and was then resumed. If it has grown between
   * two readings, memory was short at some point in between.
   */
  get resumedCount(): number {
    return this.#resumedCount;
  }

  /**
   * Adds `bytes` to the memory counted for responses that clients have not read yet. A negative value
   * releases memory. If the total is below the limit, everything that is waiting for memory is resumed.
   */
  add(bytes: number): void {
    this.#bytes += bytes;
    if ((this.#waiting.length === 0 && this.#listeners.length === 0) || this.isFull) return;
    const callbacks = this.#waiting.concat(this.#listeners);
    this.#resumedCount += this.#waiting.length;
    this.#waiting = [];
    this.#listeners = [];
    for (const callback of callbacks) callback();
  }

  /**
   * Registers a one-time callback that runs when the memory used by unread responses next changes and is then
   * below its limit.
   */
  onCapacity(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /**
   * Resolves when the memory used by unread responses is below its limit. Nothing is reserved, so another
   * caller may use up that memory first.
   */
  async waitForCapacity(): Promise<void> {
    while (this.isFull) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

export const responseBudgetOf = perMember(() => new ResponseBudget(limits.unreadResponseBytesMax));
