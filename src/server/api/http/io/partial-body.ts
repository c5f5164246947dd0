/** Buffers an HTTP request body, or one message of it, within the member's memory for requests. */

import { type ClientAccount, SMALL_REQUEST_BYTES } from "../../memory/client-account.ts";
import type { Hold, MemoryPool } from "../../memory/memory-pool.ts";

const NOTHING = Buffer.alloc(0);

/**
 * A request body that is being received. Chunks are copied into one growing buffer, because thousands of tiny
 * chunks would take many times their size in memory.
 */
export class PartialBody {
  readonly #pool: MemoryPool;
  readonly #hold: Hold;
  readonly #bytesMax: number;
  #buffer = NOTHING;
  #length = 0;
  #isEnded = false;

  /** `onDropped` is called if the body is discarded because the memory for requests is used up. */
  constructor(account: ClientAccount, bytesMax: number, onDropped: () => void) {
    this.#pool = account.pools.requests;
    this.#bytesMax = bytesMax;
    this.#hold = this.#pool.open(account, () => {
      this.end();
      onDropped();
    });
  }

  get length(): number {
    return this.#length;
  }

  /** Appends newly received bytes. The caller must ensure that the body stays within its maximum size. */
  add(chunk: Buffer): void {
    if (this.#isEnded) return;
    this.#pool.recordArrival(this.#hold, chunk.length);
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const bytes = Math.min(Math.max(length, 2 * this.#length), this.#bytesMax);
      if (bytes > SMALL_REQUEST_BYTES && !this.#pool.tryGrowTo(this.#hold, bytes)) {
        this.#hold.onDrop();
        return;
      }
      const larger = Buffer.allocUnsafeSlow(bytes);
      this.#buffer.copy(larger, 0, 0, this.#length);
      this.#buffer = larger;
    }
    chunk.copy(this.#buffer, this.#length);
    this.#length = length;
  }

  /** Returns the bytes received so far, and stops counting them. */
  end(): Buffer {
    const arrived = this.#buffer.subarray(0, this.#length);
    this.#isEnded = true;
    this.#pool.release(this.#hold);
    this.#buffer = NOTHING;
    this.#length = 0;
    return arrived;
  }
}
