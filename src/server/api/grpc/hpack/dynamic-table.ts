/**
 * The table in which the decoder of HPACK, HTTP/2's header compression, remembers header fields that a client
 * can later refer to by index.
 */

import { ENTRY_OVERHEAD_BYTES } from "./static-table.ts";

/** The result of a lookup in the HPACK dynamic table if the requested entry does not exist. */
export const NO_SLOT = -1;

/**
 * The HPACK dynamic table (RFC 7541 section 2.3.2): a FIFO queue of header fields with a size limit in bytes.
 *
 * It is stored in a ring buffer of fixed length. Every entry counts at least 32 bytes, which bounds the
 * number of entries.
 */
export class DynamicTable {
  readonly #names: string[];
  readonly #values: string[];
  readonly #sizes: Int32Array;
  readonly #mask: number;
  #bytesMax: number;
  #sizeBytes = 0;
  #count = 0;
  /** Position in the ring buffer at which the next entry of the HPACK dynamic table will be stored. */
  #head = 0;

  /**
   * Creates an empty HPACK dynamic table. `bytesMax` is its initial size limit, which can later be raised to
   * at most `capacityBytes`.
   */
  constructor(capacityBytes: number, bytesMax: number) {
    let slots = 1;
    while (slots * ENTRY_OVERHEAD_BYTES < capacityBytes) slots *= 2;
    this.#names = new Array<string>(slots).fill("");
    this.#values = new Array<string>(slots).fill("");
    this.#sizes = new Int32Array(slots);
    this.#mask = slots - 1;
    this.#bytesMax = bytesMax;
  }

  get count(): number {
    return this.#count;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /**
   * Returns the ring buffer position of an HPACK dynamic table entry. `age` is 0 for the newest entry, 1 for
   * the one before it, and so on. The position is valid until the table changes.
   */
  slotOf(age: number): number {
    return age < this.#count ? (this.#head - 1 - age) & this.#mask : NO_SLOT;
  }

  nameAt(slot: number): string {
    return this.#names[slot]!;
  }

  valueAt(slot: number): string {
    return this.#values[slot]!;
  }

  sizeAt(slot: number): number {
    return this.#sizes[slot]!;
  }

  /**
   * Adds an entry, evicting the oldest entries as needed. An entry larger than the table empties it (RFC 7541
   * section 4.4).
   */
  insert(name: string, value: string): void {
    const sizeBytes = name.length + value.length + ENTRY_OVERHEAD_BYTES;
    this.#evictTo(this.#bytesMax - sizeBytes);
    if (sizeBytes > this.#bytesMax) return;
    this.#names[this.#head] = name;
    this.#values[this.#head] = value;
    this.#sizes[this.#head] = sizeBytes;
    this.#head = (this.#head + 1) & this.#mask;
    this.#count++;
    this.#sizeBytes += sizeBytes;
  }

  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax;
    this.#evictTo(bytesMax);
  }

  #evictTo(bytesMax: number): void {
    while (this.#sizeBytes > bytesMax && this.#count > 0) {
      const slot = (this.#head - this.#count) & this.#mask;
      this.#sizeBytes -= this.#sizes[slot]!;
      // The slot may stay unused for a long time and must not keep the strings alive.
      this.#names[slot] = "";
      this.#values[slot] = "";
      this.#count--;
    }
  }
}
