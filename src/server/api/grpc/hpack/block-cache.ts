/**
 * An optimization for the decoder of HPACK, HTTP/2's header compression. It avoids decoding the same request
 * headers again for every gRPC call.
 */

const SLOTS = 8;
const BLOCK_BYTES_MAX = 64;

/**
 * Caches the decoded form of the last few small HTTP/2 header blocks, because repeated gRPC calls usually
 * send identical header bytes.
 *
 * The HPACK decoder must clear this cache whenever its dynamic table changes, since the same bytes may then
 * mean different headers.
 */
export class BlockCache<Result> {
  readonly #bytes = new Uint8Array(SLOTS * BLOCK_BYTES_MAX);
  readonly #lengths = new Uint8Array(SLOTS);
  readonly #results: Result[] = [];
  /** Number of decoded header blocks in the cache. They occupy the array indexes from 0 upward. */
  #count = 0;
  /** Position in the cache's arrays where the next decoded HTTP/2 header block will be stored. */
  #next = 0;
  /** Position of the most recent hit in the cache of decoded HTTP/2 headers. The next lookup starts there. */
  #recent = 0;

  find(source: Buffer, start: number, end: number): Result | undefined {
    const count = this.#count;
    if (count === 0) return undefined;
    const length = end - start;
    let slot = this.#recent;
    for (let seen = 0; seen < count; seen++) {
      if (this.#lengths[slot] === length && this.#isAt(slot * BLOCK_BYTES_MAX, source, start, length)) {
        this.#recent = slot;
        return this.#results[slot];
      }
      if (++slot >= count) slot = 0;
    }
    return undefined;
  }

  /**
   * Caches the decoded form of an HTTP/2 header block that is not cached yet. If the cache is full, the
   * oldest entry is replaced. Long header blocks are not cached.
   */
  add(source: Buffer, start: number, end: number, result: Result): void {
    const length = end - start;
    if (length > BLOCK_BYTES_MAX) return;
    const slot = this.#next;
    this.#next = (slot + 1) % SLOTS;
    this.#count = Math.max(this.#count, slot + 1);
    for (let i = 0; i < length; i++) this.#bytes[slot * BLOCK_BYTES_MAX + i] = source[start + i]!;
    this.#lengths[slot] = length;
    this.#results[slot] = result;
  }

  clear(): void {
    if (this.#count === 0) return;
    this.#count = 0;
    this.#next = 0;
    this.#recent = 0;
    this.#results.length = 0;
  }

  #isAt(at: number, source: Buffer, start: number, length: number): boolean {
    // Compare from the end, because the blocks of one client tend to share a prefix.
    for (let i = length - 1; i >= 0; i--) {
      if (this.#bytes[at + i] !== source[start + i]) return false;
    }
    return true;
  }
}
