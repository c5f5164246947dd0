/**
 * Reads the chosen changes of an undo. A job that loops can have written gigabytes to a few keys, and the plan needs only the
 * values at the ends of its runs. After many such values, a search without values therefore finds those ends.
 */

import {
  type Change,
  type HistoryStore,
  ignoringGaps,
  type KeySetQuery,
  type MissingHandlers,
  overwriteCountOf,
  readChanges,
  type Version,
} from "../history/index.ts";
import type { Span } from "../lib/api/change-query.ts";
import { type ByteString, EMPTY } from "../lib/text/byte-string.ts";

/** Size of the values that are worth a further query to avoid. */
const SKIPPED_BYTES_MIN = 8 * 1024 * 1024;

type Store = Pick<HistoryStore, "changePages">;

/**
 * Yields all changes of a query with their previous versions, newest first. A change that is not chosen, or that lies between two
 * chosen ones of its run, may have versions that are marked as thinned.
 */
export async function* readChosen(
  store: Store,
  selected: KeySetQuery,
  isChosen: (change: Change) => boolean,
  missing: MissingHandlers,
): AsyncGenerator<readonly Change[], void> {
  const query = { ...selected, hasPrevious: true, acceptsThinned: true };
  let [count, overwrittenBytes, to] = [0, 0, 0];
  for await (const { changes, endsWithinRevision } of readChanges(store, query, missing)) {
    yield changes;
    count += changes.length;
    for (const { after } of changes.filter(continuesRun)) overwrittenBytes += after?.value.length ?? 0;
    const last = changes.at(-1);
    if (overwrittenBytes < SKIPPED_BYTES_MIN || query.skipsRoutine || endsWithinRevision || !last) continue;
    to = last.revision - 1;
    break;
  }
  for (const span of await findInnerSpans(store, { ...query, to }, isChosen, count)) {
    for await (const page of readChanges(store, { ...query, from: span.to + 1, to }, missing))
      yield page.changes;
    for await (const page of readChanges(store, { ...query, ...span, keysOnly: true }, missing))
      yield page.changes.map((each) => ({
        ...each,
        before: thinned(each.before),
        after: thinned(each.after),
      }));
    to = span.from - 1;
  }
  for await (const page of readChanges(store, { ...query, to }, missing)) yield page.changes;
}

/** Returns the spans of at least `countMin` changes whose values the plan does not need, newest first. */
async function findInnerSpans(
  store: Store,
  query: KeySetQuery,
  isChosen: (change: Change) => boolean,
  countMin: number,
): Promise<Span[]> {
  type Place = { readonly index: number; readonly revision: number; readonly previous: number | undefined };
  const ends: Place[] = [];
  /** The oldest chosen change so far of each key, if it continues a run. */
  const open = new Map<ByteString, Place>();
  let index = 0;
  const onMissing = ignoringGaps("the caller reads the same revisions, and reports their gaps");
  for await (const { changes } of readChanges(store, { ...query, keysOnly: true }, onMissing)) {
    for (const change of changes.filter(isChosen)) {
      const place = { index: index++, revision: change.revision, previous: change.before?.modRevision };
      const later = open.get(change.key);
      if (later?.previous !== change.revision) ends.push(place, later ?? place);
      if (continuesRun(change)) open.set(change.key, place);
      else if (open.delete(change.key)) ends.push(place);
    }
  }
  const ordered = [...new Set([...ends, ...open.values()])].sort((left, right) => left.index - right.index);
  return ordered.flatMap((newer, at) => {
    const older = ordered[at + 1] ?? newer;
    const span = { from: older.revision + 1, to: newer.revision - 1 };
    return older.index - newer.index > countMin && span.from <= span.to ? [span] : [];
  });
}

function continuesRun({ streak }: Change): boolean {
  return overwriteCountOf(streak) > 0;
}

function thinned(version: Version | undefined): Version | undefined {
  return version && { ...version, value: EMPTY, isThinned: true };
}
