/** Collects the short descriptions of a file or a block by which a query can rule it out without reading it. */

import { ANY_UNDO } from "../../lib/api/change-query.ts";
import { splitOperation, storedOperation } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";

/** Limits on a description. The summaries of all files are in memory. */
const ITEMS_MAX = 32;
const PREFIX_BYTES_MAX = 48;

/** A few prefixes, of which every added key has one. They get shorter as the keys get more diverse. */
export class KeyOutline {
  /** A Set would intern the short keys, which are their own prefixes. `server/storage/key-table.ts` explains the cost. */
  #prefixes: string[] = [];
  #length = PREFIX_BYTES_MAX;
  #last: string | undefined;

  get prefixes(): ByteString[] {
    return [...this.#prefixes] as ByteString[];
  }

  add(key: ByteString): void {
    if (this.#last !== undefined && key.startsWith(this.#last)) return;
    this.#last = key.slice(0, this.#length);
    if (!this.#prefixes.includes(this.#last)) this.#prefixes.push(this.#last);
    while (this.#prefixes.length > ITEMS_MAX) {
      this.#length--;
      const shortened = this.#prefixes.map((prefix) => prefix.slice(0, this.#length));
      this.#prefixes = shortened.filter((prefix, index) => shortened.indexOf(prefix) === index);
    }
  }
}

export class OperationOutline {
  readonly #stored = new Set<string>();

  /** The IDs of the added operations, with `ANY_UNDO` if one is an undo. Undefined if there are too many to list. */
  get ids(): string[] | undefined {
    if (this.#stored.size > ITEMS_MAX) return undefined;
    const parts = [...this.#stored].map((stored) => splitOperation(stored));
    return [
      ...parts.flatMap(({ operation }) => (operation ? storedOperation(operation) : [])),
      ...(parts.some(({ undoes }) => undoes) ? [ANY_UNDO] : []),
    ];
  }

  add(stored: string | undefined): void {
    if (stored && this.#stored.size <= ITEMS_MAX) this.#stored.add(stored);
  }
}
