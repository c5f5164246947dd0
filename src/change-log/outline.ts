/** Collects the short descriptions of a file or a block by which a query can rule it out without reading it. */

import { ANY_UNDO } from "../lib/api/change-query.ts";
import { splitOperation } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/bytes.ts";

/** Limits on a description. The summaries of all files are in memory. */
const ITEMS_MAX = 32;
const PREFIX_BYTES_MAX = 48;

/** A few prefixes, of which every added key has one. They get shorter as the keys get more diverse. */
export class KeyOutline {
  #prefixes = new Set<string>();
  #length = PREFIX_BYTES_MAX;
  #last: string | undefined;

  get prefixes(): ByteString[] {
    return [...this.#prefixes] as ByteString[];
  }

  add(key: ByteString): void {
    if (this.#last !== undefined && key.startsWith(this.#last)) return;
    this.#last = key.slice(0, this.#length);
    this.#prefixes.add(this.#last);
    while (this.#prefixes.size > ITEMS_MAX) {
      this.#length--;
      this.#prefixes = new Set(this.prefixes.map((prefix) => prefix.slice(0, this.#length)));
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
      ...parts.flatMap(({ operation }) => operation ?? []),
      ...(parts.some(({ undoes }) => undoes) ? [ANY_UNDO] : []),
    ];
  }

  add(stored: string | undefined): void {
    if (stored && this.#stored.size <= ITEMS_MAX) this.#stored.add(stored);
  }
}
