import { limits } from "../../../../lib/limits.ts";

/** What takes part of the memory that bodies may take. */
interface Holder {
  readonly keptBytes: number;
  refuse(): void;
}

/**
 * Bodies that have not arrived whole, of all connections together: here, or, of answers, at their clients. Who sends or reads slowly
 * keeps memory for long.
 */
export class UnfinishedBodies {
  readonly #bytesMax: number;
  /** The oldest first. */
  readonly #bodies = new Set<Holder>();
  #keptBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** `bytesMax`: of this one. `refuse` is called, perhaps while another one grows, when it has to give way, and has ended. */
  begin(bytesMax: number, refuse: () => void): UnfinishedBody {
    const body = new UnfinishedBody(this, bytesMax, refuse);
    this.#bodies.add(body);
    return body;
  }

  /** One of so many bytes is there until the returned function is called, or `refuse`, because it has to give way. */
  hold(keptBytes: number, refuse: () => void): () => void {
    const letGo = (): void => this.ended(holder);
    const holder: Holder = {
      keptBytes,
      refuse: () => {
        letGo();
        refuse();
      },
    };
    this.#bodies.add(holder);
    this.grows(keptBytes);
    return letGo;
  }

  /**
   * A body is about to keep so much more. Where that is too much the oldest goes, of those that keep as much as the mean or
   * more: neither a quick one nor a small one is among them while there are slow ones. One that is alone may be of any size.
   */
  grows(bytes: number): void {
    this.#keptBytes += bytes;
    while (this.#keptBytes > this.#bytesMax && this.#bodies.size > 1) {
      const mean = this.#keptBytes / this.#bodies.size;
      for (const body of this.#bodies) {
        if (body.keptBytes < mean) continue;
        body.refuse();
        break;
      }
    }
  }

  ended(body: Holder): void {
    if (this.#bodies.delete(body)) this.#keptBytes -= body.keptBytes;
  }
}

/** Gathers in one buffer that grows: thousands of chunks of a few bytes would take many times their size. */
export class UnfinishedBody {
  readonly #all: UnfinishedBodies;
  readonly #bytesMax: number;
  readonly #onRefused: () => void;
  #buffer = Buffer.alloc(0);
  #length = 0;
  #isEnded = false;
  keptBytes = 0;

  constructor(all: UnfinishedBodies, bytesMax: number, onRefused: () => void) {
    this.#all = all;
    this.#bytesMax = bytesMax;
    this.#onRefused = onRefused;
  }

  get length(): number {
    return this.#length;
  }

  /** With it the body is no longer than it may be. */
  add(chunk: Buffer): void {
    if (this.#isEnded) return;
    const length = this.#length + chunk.length;
    if (length > this.keptBytes) this.#grow(Math.min(Math.max(length, 2 * this.#length), this.#bytesMax));
    // It may have been the one to give way.
    if (this.#isEnded) return;
    chunk.copy(this.#buffer, this.#length);
    this.#length = length;
  }

  /** What has arrived; it is the caller's now. */
  end(): Buffer {
    const arrived = this.#buffer.subarray(0, this.#length);
    this.#isEnded = true;
    this.#all.ended(this);
    this.#buffer = Buffer.alloc(0);
    this.#length = 0;
    return arrived;
  }

  refuse(): void {
    this.end();
    this.#onRefused();
  }

  #grow(bytes: number): void {
    const more = bytes - this.keptBytes;
    this.keptBytes = bytes;
    this.#all.grows(more);
    if (this.#isEnded) return;
    const larger = Buffer.allocUnsafeSlow(bytes);
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }
}

/** Of the process: of requests, and of answers. */
export const unfinishedBodies = new UnfinishedBodies(limits.httpUnfinishedBytesMax);
export const unreadBodies = new UnfinishedBodies(limits.httpUnreadBytesMax);
