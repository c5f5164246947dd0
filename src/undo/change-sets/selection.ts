/** Turns the filters of a user into a query and a test. Lists and plans both start from the result, so they cannot disagree. */

import {
  type Change,
  type ClusterPoint,
  type HistoryStore,
  intersection,
  type KeyFilter,
  type KeySet,
  type KeySetQuery,
  keySetOf,
  limitedTo,
  UndoError,
} from "../../history/index.ts";
import { originTestOf } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { isEveryKey, OPEN_END } from "../../lib/text/byte-string.ts";
import type { Scope } from "./id.ts";

/** A change must pass every condition that is set. */
export interface Filter extends KeyFilter {
  readonly isDeletionsOnly?: boolean | undefined;
  readonly since?: Date | undefined;
  readonly until?: Date | undefined;
  readonly revisions?: { readonly from: number; readonly to?: number | undefined } | undefined;
  readonly authors?: readonly string[] | undefined;
  /** Whole words of the note. */
  readonly note?: string | undefined;
  /** If true, the authors and the note match regardless of case, spacing and order. Only the web console's store supports it. */
  readonly isLoose?: boolean | undefined;
}

export interface Selection {
  readonly filter: Filter;
  /** The present, when the selection was made. */
  readonly point: ClusterPoint;
  /** Reads the selected changes, and possibly others. */
  readonly query: KeySetQuery;
  /** What the IDs of the sets among these changes have to carry. */
  readonly scope: Scope;
  /** False if the selection reaches back to the start of the history, wherever that is. */
  readonly hasStart: boolean;
  /** True if `includes` can leave out a revision between two that it accepts, whatever its author. */
  readonly hasHoles?: boolean;
  includes(change: Change): boolean;
}

/**
 * Returns the selection of everything that passes a filter. Without a prefix, it covers the keys that the user may read.
 * @param startKey - A key that the user may read, if the filter does not show one. Only etcd needs it.
 */
export async function selectAll(
  store: HistoryStore,
  filter: Filter,
  startKey = OPEN_END,
): Promise<Selection> {
  const { since, until, revisions, authors, note, isLoose, isDeletionsOnly } = filter;
  const keys = await readableKeys(store, filter);
  const point = await store.now(keys.ranges.find(({ key }) => key !== OPEN_END)?.key ?? startKey);
  // A time that cannot be converted leaves that end of the period open, and the stamps decide instead.
  const before = since && (await store.revisionAt(since.getTime() - 1));
  const last = until && (await store.revisionAt(until.getTime()));
  const query: KeySetQuery = {
    keys,
    from: Math.max(revisions?.from ?? 1, (before ?? 0) + 1),
    to: Math.min(point.revision, revisions?.to ?? point.revision, last ?? point.revision),
    sinceMs: before === undefined ? since?.getTime() : undefined,
    untilMs: last === undefined ? until?.getTime() : undefined,
    authors,
    note,
    ...(isLoose && { isLoose }),
    only: isDeletionsOnly ? "delete" : undefined,
  };
  const scope = { ...filter, isByNote: note !== undefined };
  return {
    filter,
    point,
    query,
    scope,
    hasStart: (since ?? revisions) !== undefined,
    includes: testOf(query),
  };
}

/** Returns the changes of a selection that also pass further conditions. The selection's own authors stay in the query. */
export function narrowed(
  selection: Selection,
  part: Pick<KeySetQuery, "from" | "to"> & Partial<KeySetQuery>,
  includes: (change: Change) => boolean = () => true,
): Selection {
  const { keys, from, to, authors = part.authors, only = part.only } = selection.query;
  const query = {
    ...selection.query,
    ...part,
    keys: part.keys ? intersection(keys, part.keys) : keys,
    from: Math.max(from, part.from),
    to: Math.min(to, part.to),
    authors,
    only,
  };
  const test = testOf(query);
  return { ...selection, query, hasStart: true, includes: (change) => test(change) && includes(change) };
}

/** Narrows a set that spans all keys to the user's permissions. A prefix that the user may not read stays an error. */
export async function readableKeys(store: HistoryStore, filter: KeyFilter): Promise<KeySet> {
  const keys = keySetOf(filter);
  if (!keys.ranges.some(({ key, rangeEnd }) => isEveryKey(key, rangeEnd))) return keys;
  const readable = await store.readableRanges();
  return readable.length === 0 ? keys : limitedTo(keys, readable);
}

/** Returns whether a change lacks the author or the time that a query compares. A server returns it, but it is not selected. */
export function lacksStamp({ sinceMs, untilMs, authors }: Partial<KeySetQuery>, stamp: JsonStamp): boolean {
  return (
    ((sinceMs ?? untilMs) !== undefined && stamp.time === undefined) ||
    (authors !== undefined && stamp.authorKind === undefined)
  );
}

export function assertExists(revision: number, { revision: latest }: ClusterPoint): void {
  if (revision > latest)
    throw new UndoError({ kind: "futureRevision", latest }, `revision ${revision} does not exist yet`);
}

/** Returns the test for all conditions of a query. The server has decided whether the user may select by an unverified name. */
export function testOf(
  query: KeySetQuery,
): (change: Pick<Change, "key" | "revision" | "stamp"> & { readonly after: unknown }) => boolean {
  const { keys, from, to, only, sinceMs, untilMs } = query;
  const hasOrigin = originTestOf(query);
  const isInPeriod = (timeMs: number) => timeMs >= (sinceMs ?? timeMs) && timeMs <= (untilMs ?? timeMs);
  return ({ key, revision, after, stamp }) =>
    revision >= from &&
    revision <= to &&
    (only !== "delete" || after === undefined) &&
    !lacksStamp(query, stamp) &&
    ((sinceMs ?? untilMs) === undefined || isInPeriod(Date.parse(stamp.time ?? ""))) &&
    hasOrigin(stamp) &&
    keys.has(key);
}
