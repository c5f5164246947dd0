/** The one way in which past changes are read. A read of missing history fails, unless its caller handles that. */

import type { ChangePage, ChangeQuery, Gap } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { Change } from "./change.ts";
import { excludedError, gapError } from "./errors.ts";
import type { KeySet } from "./key-set.ts";
import type { HistoryStore } from "./store.ts";

export type KeySetQuery = Omit<ChangeQuery, "ranges"> & {
  readonly keys: KeySet;
  /** If true, a thinned version is no error, and the caller must not use its empty value. */
  readonly acceptsThinned?: boolean;
};

export interface MissingHandlers {
  /** Called after the changes that precede the gap in the query's order. */
  onGap?(gap: Gap): void;
  /** Called with a prefix that may have keys of the query, and whose changes the change log has left out. */
  onExcluded?(prefix: ByteString): void;
}

/** Collects what a read lacks, for a caller that decides afterwards whether that matters. Other callers use {@link ignoringGaps}. */
export class Missing implements MissingHandlers {
  /** Newest first. */
  readonly gaps: Gap[] = [];
  readonly excluded = new Set<ByteString>();

  readonly onGap = (gap: Gap): void => {
    if (!this.gaps.some(({ from, to }) => from === gap.from && to === gap.to)) this.gaps.push(gap);
    this.gaps.sort((left, right) => right.to - left.to);
  };

  readonly onExcluded = (prefix: ByteString): void => {
    this.excluded.add(prefix);
  };

  /** The error with which the read would have failed. */
  get error(): Error | undefined {
    const [prefix] = this.excluded;
    if (this.gaps.length > 0) return gapError(this.gaps);
    return prefix === undefined ? undefined : excludedError(prefix);
  }
}

/**
 * Returns the handlers for a read that passes over gaps and excluded prefixes, and reports neither.
 * @param _reason - Why that is safe, for whoever reads the call. Say who else reports the gap, or what the result is without its changes.
 */
export function ignoringGaps(_reason: string): MissingHandlers {
  return { onGap: () => undefined, onExcluded: () => undefined };
}

/**
 * Yields the pages of a query, newest first unless it says otherwise.
 * @throws UndoError for a gap or an excluded prefix that has no handler, and for a thinned value that the query does not accept.
 */
export async function* readChanges(
  store: Pick<HistoryStore, "changePages">,
  { keys, acceptsThinned, ...query }: KeySetQuery,
  { onGap, onExcluded }: MissingHandlers = {},
): AsyncGenerator<Omit<ChangePage<Change>, "gap" | "excluded">, void> {
  if (query.from > query.to || keys.ranges.length === 0) return;
  for await (const { gap, excluded, ...page } of store.changePages({ ...query, ranges: keys.ranges })) {
    for (const prefix of excluded.filter((each) => !keys.leavesOut(each))) {
      if (onExcluded === undefined) throw excludedError(prefix);
      onExcluded(prefix);
    }
    const changes = page.changes.filter(({ key }) => keys.has(key));
    if (!query.keysOnly && !acceptsThinned) for (const change of changes) assertHasValues(change);
    yield { ...page, changes };
    if (gap === undefined) continue;
    if (onGap === undefined) throw gapError([gap]);
    onGap(gap);
  }
}

function assertHasValues({ key, revision, before, after }: Change): void {
  if (!before?.isThinned && !after?.isThinned) return;
  const from = before?.isThinned ? revision : revision + 1;
  const thinned = { keys: [key], keyCount: 1 };
  throw gapError([{ from, to: from, fromTimeMs: 0, toTimeMs: 0, isStart: false, thinned }]);
}
