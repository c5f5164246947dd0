/**
 * Keeps a program that writes a key every minute from burying what people did. Each of its writes is a change set of its own, so
 * a list for a person shows only the first few.
 */

import { type ChangeSet, changeCountOf, originOf } from "./change-set.ts";

/** Number of small sets that are shown for one author and note. */
const SHOWN_SETS_MAX = 5;
/** Number of changes up to which a set counts as small. */
const SMALL_CHANGES_MAX = 3;

export class RepetitionFilter {
  /** The number of hidden sets of each author, by the name that selects that author. */
  readonly hiddenCounts = new Map<string, number>();
  readonly #smallCounts = new Map<string, number>();

  /** Returns whether to show a set. Pass each set once, newest first. */
  shows(set: ChangeSet): boolean {
    const author = set.stamp.unverifiedName ?? set.stamp.author;
    // Without an author, no filter could bring the hidden sets back.
    if (author === undefined || changeCountOf(set) > SMALL_CHANGES_MAX) return true;
    const origin = originOf(set.stamp);
    const count = (this.#smallCounts.get(origin) ?? 0) + 1;
    this.#smallCounts.set(origin, count);
    if (count <= SHOWN_SETS_MAX) return true;
    this.hiddenCounts.set(author, (this.hiddenCounts.get(author) ?? 0) + 1);
    return false;
  }
}
