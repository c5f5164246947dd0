/** A counting semaphore for memory. Callers that would exceed the limit wait in first-in, first-out order. */

import { type Cancellable, type Waiter, WaitList } from "./wait-list.ts";

const neverCancelled: Cancellable = { isCancelled: false };

export class ByteSemaphore {
  readonly bytesMax: number;
  readonly #waiting = new WaitList<Waiter & { readonly bytes: number }>();
  #acquiredBytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get acquiredBytes(): number {
    return this.#acquiredBytes;
  }

  /**
   * Reserves the given number of bytes of memory, waiting if that would exceed the semaphore's limit. The
   * caller must release them later. A request larger than the whole limit is granted when nothing else is
   * reserved. Resolves with false, and reserves nothing, if `call` is cancelled while it waits.
   */
  async acquire(bytes: number, call = neverCancelled): Promise<boolean> {
    this.#grant();
    if (this.#waiting.first === undefined && this.#fits(bytes)) {
      this.#acquiredBytes += bytes;
      return true;
    }
    return await new Promise<boolean>((resume) => this.#waiting.add({ bytes, call, resume }));
  }

  release(bytes: number): void {
    this.#acquiredBytes -= bytes;
    this.#grant();
  }

  #grant(): void {
    for (let next = this.#waiting.first; next && this.#fits(next.bytes); next = this.#waiting.first) {
      this.#waiting.takeFirst();
      this.#acquiredBytes += next.bytes;
      next.resume(true);
    }
  }

  #fits(bytes: number): boolean {
    return this.#acquiredBytes === 0 || this.#acquiredBytes + bytes <= this.bytesMax;
  }
}
