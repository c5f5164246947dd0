/** A cache for keys that clients choose. Its limit is in bytes, because clients also choose the length of the keys. */

/** Estimated memory of an entry apart from its key, in bytes. Values must be small. */
const ENTRY_BYTES = 192;

/** Maps strings to small values. When the cache is full, the oldest entries are evicted. */
export class BoundedCache<V> {
  readonly #entries = new Map<string, V>();
  readonly bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Estimated memory of all entries, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  get(key: string): V | undefined {
    return this.#entries.get(key);
  }

  set(key: string, value: V): void {
    this.delete(key);
    // The key is copied, because a substring keeps the whole of its original string in memory.
    this.#entries.set(structuredClone(key), value);
    this.#bytes += bytesOf(key);
    if (this.#bytes <= this.bytesMax) return;
    // Finding the oldest entry of a Map is slow after many deletions, so several entries are evicted together.
    for (const oldest of this.#entries.keys()) {
      this.delete(oldest);
      if (this.#bytes <= this.bytesMax * (7 / 8)) return;
    }
  }

  delete(key: string): void {
    if (this.#entries.delete(key)) this.#bytes -= bytesOf(key);
  }

  deleteIf(isStale: (value: V) => boolean): void {
    for (const [key, value] of this.#entries) if (isStale(value)) this.delete(key);
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }
}

function bytesOf(key: string): number {
  return ENTRY_BYTES + 2 * key.length;
}
