/**
 * Limits the memory that slow HTTP clients can occupy with partly sent request bodies and unread responses.
 * When a limit is exceeded, the oldest large body is dropped and its request is aborted.
 */

import { limits } from "../../../../lib/limits.ts";
import { perMember } from "../../per-member.ts";

const NOTHING = Buffer.alloc(0);

/** An HTTP request or response body that counts against a memory budget. */
interface Holder {
  readonly heldBytes: number;
  onEvicted(): void;
}

/**
 * A limit on the total memory that HTTP request or response bodies in transit may use, across all
 * connections.
 */
export class BodyBudget {
  readonly #bytesMax: number;
  /** The HTTP bodies that currently count against this memory budget, oldest first. */
  readonly #bodies = new Set<Holder>();
  #heldBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Starts receiving an HTTP request body of at most `bytesMax` bytes. If all bodies together exceed their
   * memory limit, this body may be discarded. `onEvicted` is then called.
   */
  begin(bytesMax: number, onEvicted: () => void): PartialBody {
    const body = new PartialBody(this, bytesMax, onEvicted);
    this.#bodies.add(body);
    return body;
  }

  /**
   * Counts an HTTP body of fixed size against the memory budget until the returned function is called. If the
   * body must be dropped before then to free memory, `onEvicted` is called.
   */
  hold(heldBytes: number, onEvicted: () => void): () => void {
    const releaseHolder = (): void => this.release(holder);
    const holder: Holder = {
      heldBytes,
      onEvicted: () => {
        releaseHolder();
        onEvicted();
      },
    };
    this.#bodies.add(holder);
    this.charge(heldBytes);
    return releaseHolder;
  }

  /**
   * Adds `bytes` to the memory counted for HTTP bodies. While the total exceeds the limit, discards the
   * oldest body of at least average size. The last remaining body is never discarded.
   */
  charge(bytes: number): void {
    this.#heldBytes += bytes;
    while (this.#heldBytes > this.#bytesMax && this.#bodies.size > 1) {
      const mean = this.#heldBytes / this.#bodies.size;
      for (const body of this.#bodies) {
        if (body.heldBytes < mean) continue;
        body.onEvicted();
        break;
      }
    }
  }

  release(body: Holder): void {
    if (this.#bodies.delete(body)) this.#heldBytes -= body.heldBytes;
  }
}

/**
 * A request body that is being received. Chunks are copied into one growing buffer, because thousands of tiny
 * chunks would take many times their size in memory.
 */
export class PartialBody {
  readonly #budget: BodyBudget;
  readonly #bytesMax: number;
  readonly #onEvicted: () => void;
  #buffer = NOTHING;
  #length = 0;
  #isEnded = false;
  heldBytes = 0;

  constructor(budget: BodyBudget, bytesMax: number, onEvicted: () => void) {
    this.#budget = budget;
    this.#bytesMax = bytesMax;
    this.#onEvicted = onEvicted;
  }

  get length(): number {
    return this.#length;
  }

  /**
   * Appends newly received bytes to the HTTP request body. The caller must ensure that the body stays within
   * its maximum size.
   */
  add(chunk: Buffer): void {
    if (this.#isEnded) return;
    const length = this.#length + chunk.length;
    if (length > this.heldBytes) this.#grow(Math.min(Math.max(length, 2 * this.#length), this.#bytesMax));
    // Growing the buffer may have exceeded the memory budget and evicted this body.
    if (this.#isEnded) return;
    chunk.copy(this.#buffer, this.#length);
    this.#length = length;
  }

  /**
   * Returns the bytes of the request body received so far, and stops counting them against the memory budget.
   */
  end(): Buffer {
    const arrived = this.#buffer.subarray(0, this.#length);
    this.#isEnded = true;
    this.#budget.release(this);
    this.#buffer = NOTHING;
    this.#length = 0;
    return arrived;
  }

  onEvicted(): void {
    this.end();
    this.#onEvicted();
  }

  #grow(bytes: number): void {
    const more = bytes - this.heldBytes;
    this.heldBytes = bytes;
    this.#budget.charge(more);
    if (this.#isEnded) return;
    const larger = Buffer.allocUnsafeSlow(bytes);
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }
}

/** A member's memory budget for HTTP request bodies that are still being received. */
export const requestBodyBudgetOf = perMember(() => new BodyBudget(limits.httpUnfinishedBytesMax));
/** A member's memory budget for finished HTTP responses and key listings that clients have not read yet. */
export const responseBodyBudgetOf = perMember(() => new BodyBudget(limits.httpUnreadBytesMax));
