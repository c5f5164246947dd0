import { limits } from "../../../lib/limits.ts";

/** Memory budget for responses that clients have not read yet, shared by all connections of the process. */
export class ResponseBudget {
  readonly #bytesMax: number;
  #bytes = 0;
  #waiting: (() => void)[] = [];
  #listeners: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the budget is exhausted. No large response is encoded until some bytes are read or dropped. */
  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** Whether at least half of the budget is in use. */
  get isHalfFull(): boolean {
    return this.#bytes >= this.#bytesMax / 2;
  }

  /** Whether any caller is blocked in `waitForCapacity`. */
  get hasWaiters(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Adds `bytes` (negative to release) to the usage, and wakes all waiters if the budget is not exhausted.
   */
  add(bytes: number): void {
    this.#bytes += bytes;
    if ((this.#waiting.length === 0 && this.#listeners.length === 0) || this.isFull) return;
    const callbacks = this.#waiting.concat(this.#listeners);
    this.#waiting = [];
    this.#listeners = [];
    for (const callback of callbacks) callback();
  }

  /**
   * Runs `listener` once, at the next change that leaves capacity free. Unlike `waitForCapacity`, this does
   * not count for `hasWaiters`.
   */
  onCapacity(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /**
   * Resolves when the budget is not exhausted. Another waiter may use up the capacity before the caller
   * continues.
   */
  async waitForCapacity(): Promise<void> {
    while (this.isFull) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

export const responseBudget = new ResponseBudget(limits.unreadResponseBytesMax);
