/** Memory that many may use, but not all at once: who finds no room waits for it, in the order of asking. */
export class ByteBudget {
  readonly #bytesMax: number;
  readonly #waiting: { readonly bytes: number; readonly begin: () => void }[] = [];
  #takenBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get takenBytes(): number {
    return this.#takenBytes;
  }

  /** Resolves when the bytes are the caller's, until they are given back. More than there can be is given to one alone. */
  async take(bytes: number): Promise<void> {
    if (this.#waiting.length === 0 && this.#hasRoom(bytes)) {
      this.#takenBytes += bytes;
      return;
    }
    await new Promise<void>((begin) => this.#waiting.push({ bytes, begin }));
  }

  give(bytes: number): void {
    this.#takenBytes -= bytes;
    for (
      let next = this.#waiting[0];
      next !== undefined && this.#hasRoom(next.bytes);
      next = this.#waiting[0]
    ) {
      this.#waiting.shift();
      this.#takenBytes += next.bytes;
      next.begin();
    }
  }

  #hasRoom(bytes: number): boolean {
    return this.#takenBytes === 0 || this.#takenBytes + bytes <= this.#bytesMax;
  }
}
