import { limits } from "../../../lib/limits.ts";

/** What the answers take that wait for their clients to read, over all connections of this process. */
export class UnreadAnswers {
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

  /** No long answer is made until some of them are read, or let go of. */
  get isFull(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** More than half of what may wait does. */
  get isHalfFull(): boolean {
    return this.#bytes >= this.#bytesMax / 2;
  }

  /** Somebody waits for room. */
  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  /** So much more waits, or less. */
  add(bytes: number): void {
    this.#bytes += bytes;
    if ((this.#waiting.length === 0 && this.#listeners.length === 0) || this.isFull) return;
    const told = this.#waiting.concat(this.#listeners);
    this.#waiting = [];
    this.#listeners = [];
    for (const goOn of told) goOn();
  }

  /** Runs `listener` once, when some are read or let go of. Who waits for that only is in nobody's way: see isAwaited. */
  onRoom(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Resolves when there is room, or was a moment ago. */
  async room(): Promise<void> {
    while (this.isFull) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

export const unreadAnswers = new UnreadAnswers(limits.unreadResponseBytesMax);
