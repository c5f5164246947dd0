/** Turns what a user has chosen into selections. A filter only ever narrows an ID. */

import {
  type Change,
  coverOf,
  type HistoryStore,
  ignoringGaps,
  isOperationOf,
  Missing,
  namesIn,
  overwriteCountOf,
  readChanges,
  runIdOf,
  typeOf,
  UndoError,
} from "../../history/index.ts";
import { compare } from "../../lib/text/byte-string.ts";
import type { BusyRun } from "./busy-runs.ts";
import { type Deletion, selectListedDeletion, selectNamespace } from "./cascades/select-deletion.ts";
import { originOf } from "./change-set.ts";
import { resolveEntry, wrongIdError } from "./entry.ts";
import type { ChangeId, Scope } from "./id.ts";
import { readToStart } from "./partial-entry.ts";
import {
  assertExists,
  type Filter,
  narrowed,
  readableKeys,
  type Selection,
  selectAll,
  testOf,
} from "./selection.ts";
import { hullOf } from "./undone.ts";

/** Maximum number of notes that are offered to choose from. */
const NOTES_MAX = 20;

/** Without IDs, runs or a namespace, everything that passes the filter is chosen. */
export interface Choice {
  readonly filter: Filter;
  readonly ids?: readonly ChangeId[] | undefined;
  readonly runs?: readonly BusyRun[] | undefined;
  /** The Kubernetes namespace whose latest deletion is chosen, or whose objects in the filter's revisions. */
  readonly namespace?: string | undefined;
  /** True if the user has chosen the IDs from a list, and so means only the keys that the list could show. */
  readonly isListed?: boolean | undefined;
}

/** One part of a choice. Its kind is all that the later stages know about the form of an ID. */
export type Part = Selection & {
  /** The ID, if the part was chosen by one. */
  readonly idText?: string;
} & (
    | {
        readonly kind: "period";
        /** The Kubernetes namespace to which the period is limited, which its filter does not show. */
        readonly namespace?: string;
      }
    /** Open revisions reach to the present. */
    | { readonly kind: "revisions"; readonly isSingle: boolean; readonly isOpen: boolean }
    /** An entry of a list. Its check value has proved that none of its changes is missing. */
    | { readonly kind: "entry" }
    /** An empty operation is known to have written nothing. Other authors have sent its ID too. */
    | { readonly kind: "operation"; readonly isEmpty: boolean; readonly hasOtherAuthors: boolean }
    /** The routine writes of whole runs need not be read. A run's creation of its key is not included, so that the key stays. */
    | { readonly kind: "runs"; readonly isWhole: boolean; isInRun(change: Change): boolean }
    | Deletion
  );

export type Parts = readonly [Part, ...Part[]];

/** @throws UndoError if an ID does not select what it did when it was printed. */
export async function resolveChoice(
  store: HistoryStore,
  { filter, ids = [], runs = [], namespace, isListed = false }: Choice,
): Promise<Parts> {
  const [startKey] = ids.flatMap((id) => ("scope" in id && id.scope.prefixes) || []);
  const all = await selectAll(store, filter, startKey);
  assertExists(filter.revisions?.from ?? 1, all.point);
  if (namespace !== undefined) return [await selectNamespace(store, all, namespace)];
  const parts: Part[] = [];
  for (const id of ids) parts.push({ ...(await resolveId(store, all, id, isListed)), idText: id.text });
  if (runs.length > 0) parts.push(await resolveRuns(store, all, runs));
  const [first, ...others] = parts;
  return [first ?? { ...all, kind: "period" }, ...others];
}

/** Returns one selection with all parts of a choice, for a list. */
export async function selectChoice(store: HistoryStore, choice: Choice): Promise<Selection> {
  const parts = await resolveChoice(store, choice);
  if (parts.length === 1) return parts[0];
  const span = hullOf(parts.map(({ query }) => query));
  const includes = (change: Change) => parts.some((part) => part.includes(change));
  const hasHoles = parts.some(({ kind }) => kind === "revisions");
  return { ...narrowed(await selectAll(store, choice.filter), span, includes), hasHoles };
}

/**
 * Returns the one note that the words of a filter select: the note that equals them, or else the only one that contains them.
 * @param ordinaryNotes - The notes of the changes that no undo has written.
 * @throws UndoError if the user has to choose.
 */
export function chooseNote(
  words: string,
  notes: ReadonlySet<string>,
  ordinaryNotes: ReadonlySet<string>,
): string {
  // An undo is often labelled with the mistake's ticket alone. Preferring that note would bring the mistake back.
  if (notes.has(words) && !ordinaryNotes.has(words) && ordinaryNotes.size > 0)
    throw new UndoError(
      { kind: "severalNotes", notes: [...ordinaryNotes].slice(0, NOTES_MAX) },
      `the note ${JSON.stringify(words)} belongs to an earlier undo, and other notes contain it`,
    );
  const [only = words] = notes;
  if (notes.has(words) || notes.size <= 1) return notes.has(words) ? words : only;
  throw new UndoError(
    { kind: "severalNotes", notes: [...notes].slice(0, NOTES_MAX) },
    `${notes.size} different notes contain ${JSON.stringify(words)}`,
  );
}

async function resolveId(
  store: HistoryStore,
  all: Selection,
  id: ChangeId,
  isListed: boolean,
): Promise<Part> {
  if (id.kind === "partialEntry") return resolveId(store, all, await readToStart(store, id), isListed);
  if (id.kind === "revisions") {
    assertExists(id.from, all.point);
    const span = { from: id.from, to: id.to ?? all.point.revision };
    return {
      ...narrowed(all, span),
      kind: "revisions",
      isSingle: id.from === id.to,
      isOpen: id.to === undefined,
    };
  }
  const scope = joinScopes(all.scope, id.scope);
  if (id.kind === "operation") return { ...(await resolveOperation(store, all, id, isListed)), scope };
  if (id.scope.object !== undefined) return selectListedDeletion(store, all, id, id.scope.object);
  const { query, includes } = await resolveEntry(store, id, all.point.revision);
  return { ...narrowed(all, query, includes), scope, kind: "entry" };
}

/** An operation belongs to its first writer in the ID's scope, because others can see its ID only after that write. */
async function resolveOperation(
  store: HistoryStore,
  all: Selection,
  id: Extract<ChangeId, { kind: "operation" }>,
  isListed: boolean,
): Promise<Part> {
  const { operation, from, to = all.point.revision, scope } = id;
  if (to > all.point.revision || !all.point.timelineId) throw wrongIdError(id);
  const query = { keys: await readableKeys(store, {}), from, to, operation };
  const part = {
    ...query,
    keys: await readableKeys(store, scope),
    ...(scope.isDeletionsOnly && { only: "delete" as const }),
  };
  const isInScope = testOf(part);
  const missing = new Missing();
  const origins = new Set<string>();
  let owner: string | undefined;
  let hasOtherKeys = false;
  for await (const page of readChanges(store, { ...query, keysOnly: true, isOldestFirst: true }, missing)) {
    for (const stamp of new Set(page.changes.map((change) => change.stamp))) origins.add(originOf(stamp));
    const first = owner === undefined ? page.changes.find(isInScope) : undefined;
    if (first !== undefined) owner = originOf(first.stamp, scope.isByNote);
    hasOtherKeys ||= page.hasOtherKeys === true;
  }
  if (hasOtherKeys && !isListed && namesIn(all.filter).length + namesIn(scope).length === 0)
    throw new UndoError(
      { kind: "otherKeys" },
      `the operation ${operation} has changed keys that you may not read, or that are outside your namespace`,
    );
  const isEmpty = owner === undefined && !hasOtherKeys;
  if (isEmpty && missing.error) throw missing.error;
  if (isEmpty && (id.to !== undefined || !isOperationOf(operation, all.point.timelineId)))
    throw wrongIdError(id);
  return {
    ...narrowed(all, part, ({ stamp }) => originOf(stamp, scope.isByNote) === owner),
    kind: "operation",
    isEmpty,
    hasOtherAuthors: origins.size > 1,
  };
}

/** Selects runs from their first writes, as far as the filter's period reaches, up to the last writes that the list has seen. */
async function resolveRuns(store: HistoryStore, all: Selection, runs: readonly BusyRun[]): Promise<Part> {
  const ends = new Map(runs.map(({ id, to }) => [id, to]));
  const keys = coverOf([...new Set(runs.map(({ key }) => key))].sort(compare).map((key) => ({ key })));
  const partial = new Set(runs.filter(({ isPartial }) => isPartial).map(({ id }) => id));
  let { from, to } = hullOf(runs);
  const { query } = narrowed(all, {
    keys,
    from: 1,
    to: partial.size > 0 ? to : 0,
    keysOnly: true,
    skipsRoutine: true,
  });
  const onMissing = ignoringGaps("the plan reads the same revisions, and reports their gaps");
  for await (const { changes } of readChanges(store, query, onMissing)) {
    for (const change of changes)
      if (overwriteCountOf(change.streak) === 0 && partial.delete(runIdOf(change)))
        from = Math.min(from, change.revision);
    if (partial.size === 0) break;
  }
  const isWhole = partial.size === 0 && all.filter.authors === undefined;
  const part = { keys, from: partial.size === 0 ? from : 1, to, skipsRoutine: isWhole };
  const selection = narrowed(all, part, (change) => change.revision <= (ends.get(runIdOf(change)) ?? 0));
  return {
    ...selection,
    includes: (change) => selection.includes(change) && typeOf(change) !== "created",
    kind: "runs",
    isWhole,
    isInRun: selection.includes,
  };
}

/** Returns the scope of a list that has both a filter and an ID. */
function joinScopes(given: Scope, listed: Scope): Scope {
  const within = (inner: Scope, { prefixes: outer = [] }: Scope) =>
    (inner.prefixes ?? []).filter(
      (prefix) => outer.length === 0 || outer.some((start) => prefix.startsWith(start)),
    );
  return {
    prefixes: [...new Set([...within(given, listed), ...within(listed, given)])],
    match: given.match?.length ? given.match : listed.match,
    exclude: [...new Set([...(given.exclude ?? []), ...(listed.exclude ?? [])])],
    isDeletionsOnly: given.isDeletionsOnly || listed.isDeletionsOnly,
    isByNote: given.isByNote || listed.isByNote,
  };
}
