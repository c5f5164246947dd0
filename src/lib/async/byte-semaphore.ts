/** A counting semaphore for memory. Callers that would exceed the limit wait in first-in, first-out order. */
export class ByteSemaphore {
  readonly #bytesMax: number;
  readonly #waiting: { readonly bytes: number; readonly begin: () => void }[] = [];
  #acquiredBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get acquiredBytes(): number {
    return this.#acquiredBytes;
  }

  /**
   * Reserves the given number of bytes of memory, waiting if that would exceed the semaphore's limit. The
   * caller must release them later. A request larger than the whole limit is granted when nothing else is
   * reserved.
   */
  async acquire(bytes: number): Promise<void> {
    if (this.#waiting.length === 0 && this.#fits(bytes)) {
      this.#acquiredBytes += bytes;
      return;
    }
    await new Promise<void>((begin) => this.#waiting.push({ bytes, begin }));
  }

  release(bytes: number): void {
    this.#acquiredBytes -= bytes;
    for (let next = this.#waiting[0]; next !== undefined && this.#fits(next.bytes); next = this.#waiting[0]) {
      this.#waiting.shift();
      this.#acquiredBytes += next.bytes;
      next.begin();
    }
  }

  #fits(bytes: number): boolean {
    return this.#acquiredBytes === 0 || this.#acquiredBytes + bytes <= this.#bytesMax;
  }
}
