/**
 * A set whose first change may still be unread.
 *
 * A guessed set ends before the run of consecutive deletions that includes a key which it has written, so that undoing the
 * deletions brings back the values that they removed. Changes are read newest first, so that write is seen after the deletions.
 * An open set therefore keeps one tally for each place at which it may have to be divided.
 */

import type { Change } from "../../history/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { Tally } from "./tally.ts";

/** Number of deleted keys that are remembered exactly. Of any further ones, only the lowest and the highest are. */
const DELETED_KEYS_MAX = 100_000;

export class OpenSet {
  /** Newest first. Each tally but the last begins with the first revision of a run of deletions. */
  readonly tallies: Tally[] = [];
  /** The revision of each key's oldest deletion so far, in descending order. */
  readonly #deletions = new Map<ByteString, number>();
  #overflow: { lowest: ByteString; highest: ByteString; revision: number } | undefined;
  /** Whether the oldest complete revision has a deletion. */
  #isInRun = false;
  /** Whether the current revision has a deletion, and the first later deletion of a key that it writes. */
  #hasDeletion = false;
  #cutRevision = Number.POSITIVE_INFINITY;

  /** Notes a change of the current revision. The changes of an operation need not be noted, because it is never divided. */
  note({ key, revision, after }: Change): void {
    if (after === undefined) this.#addDeletion(key, revision);
    else {
      const deletion = this.#deletionOf(key);
      if (deletion > revision) this.#cutRevision = Math.min(this.#cutRevision, deletion);
    }
  }

  /**
   * Ends the current revision, before its changes are counted.
   * @returns The tallies that have become a set of their own, and the tally to which the revision adds, unless it starts a new one.
   */
  endRevision(): { readonly later: Tally[]; readonly continued: Tally | undefined } {
    const later = this.#cutRevision < Number.POSITIVE_INFINITY ? this.#cut(this.#cutRevision) : [];
    const hasPassedRun = this.#isInRun && !this.#hasDeletion;
    this.#isInRun = this.#hasDeletion;
    this.#hasDeletion = false;
    this.#cutRevision = Number.POSITIVE_INFINITY;
    return { later, continued: hasPassedRun ? undefined : this.tallies.at(-1) };
  }

  #addDeletion(key: ByteString, revision: number): void {
    this.#hasDeletion = true;
    if (this.#deletions.delete(key) || this.#deletions.size < DELETED_KEYS_MAX) {
      this.#deletions.set(key, revision);
      return;
    }
    const { lowest = key, highest = key } = this.#overflow ?? {};
    this.#overflow = {
      lowest: key < lowest ? key : lowest,
      highest: key > highest ? key : highest,
      revision,
    };
  }

  /** Returns 0 if the set does not delete the key. */
  #deletionOf(key: ByteString): number {
    const overflow = this.#overflow;
    const mayBeForgotten = overflow !== undefined && overflow.lowest <= key && key <= overflow.highest;
    return this.#deletions.get(key) ?? (mayBeForgotten ? overflow.revision : 0);
  }

  /** Removes the tally that has a revision, and the later ones. */
  #cut(revision: number): Tally[] {
    const later = this.tallies.splice(0, this.tallies.findLastIndex(({ to }) => to >= revision) + 1);
    const from = later.at(-1)?.from ?? revision;
    for (const [key, deletion] of this.#deletions) {
      if (deletion < from) break;
      this.#deletions.delete(key);
    }
    if (this.#overflow !== undefined && this.#overflow.revision >= from) this.#overflow = undefined;
    return later;
  }
}
