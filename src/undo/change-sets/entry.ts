/**
 * Finds the changes that an entry of a list described. The ID gives their span and scope, and the first revision gives their
 * origin. The check value then proves that the result is what the list has shown.
 */

import {
  type Change,
  type HistoryStore,
  ignoringGaps,
  isRoutine,
  isUnchanged,
  type KeySetQuery,
  Missing,
  type MissingHandlers,
  ROUTINE_OVERWRITES,
  RUN_PAUSE_MS_MAX,
  readChanges,
  runIdOf,
  UndoError,
} from "../../history/index.ts";
import { locate } from "../../kubernetes/index.ts";
import { NO_OPERATION } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { isErasedObject } from "./cascades/object-state.ts";
import { checkOf, checkText, isUnlabelled, joinsSet, originOf } from "./change-set.ts";
import type { ChangeId } from "./id.ts";
import { readableKeys } from "./selection.ts";

type EntryId = Extract<ChangeId, { kind: "entry" }>;
type Test = (change: Change) => boolean;

/** What a list reads of each change. Only the previous version shows whether a key had a lease, and who wrote it. */
export const listDetail = { keysOnly: true, hasPrevious: true, isPreviousOptional: true };
const detail = { ...listDetail, isOldestFirst: true };

/** @throws UndoError if the changes can no longer be read, or are not those of the list. */
export async function resolveEntry(
  store: HistoryStore,
  id: EntryId,
  latest: number,
  keysOnly = true,
): Promise<{ readonly query: KeySetQuery; readonly includes: Test }> {
  const { from, to, scope } = id;
  if (to > latest) throw wrongIdError(id);
  const missing = new Missing();
  const span: KeySetQuery = {
    keys: await readableKeys(store, scope),
    from,
    to,
    only: scope.isDeletionsOnly ? "delete" : undefined,
  };
  const stamp = (await firstChangeOf(store, { ...span, to: from }, missing))?.stamp;
  if (stamp === undefined) throw missing.error ?? wrongIdError(id);

  const query = { ...span, ...originFilterOf(stamp) };
  const origin = originOf(stamp, scope.isByNote);
  const joined = new Set([from]);
  const isCandidate: Test = (change) =>
    originOf(change.stamp, scope.isByNote) === origin && !isUnchanged(change);
  const isMember: Test = (change) =>
    joined.has(change.revision) && !isRoutine(change) && !isUnchanged(change);
  const sums = new Map<number, number>();
  let routineSum = 0;
  let mayHaveObjects = false;
  for await (const { changes } of readChanges(
    store,
    { ...query, ...detail, keysOnly, skipsRoutine: from < to, acceptsThinned: true },
    missing,
  )) {
    for (const change of changes.filter(isCandidate)) {
      if (isRoutine(change)) routineSum = (routineSum + checkOf(change)) | 0;
      else addTo(sums, change.revision, change);
      const isErasedWrite =
        !keysOnly && isUnlabelled(change.stamp) && isErasedObject(change.key, change.after ?? change.before);
      if (!isRoutine(change) && joinsSet(change) && !isErasedWrite) joined.add(change.revision);
      mayHaveObjects ||= locate(change.key) !== undefined;
    }
  }
  const sum = [...joined].reduce((total, revision) => (total + (sums.get(revision) ?? 0)) | 0, 0);
  const matches = (difference: number) => checkText(sum + difference, stamp) === id.check;
  if (matches(0)) return { query, includes: isMember };
  // One version of a busy key is listed if the user names that key.
  if (from === to && matches(routineSum)) return { query, includes: isCandidate };
  // Only the values show which of the author's writes the list has left to Kubernetes.
  if (keysOnly && mayHaveObjects) return resolveEntry(store, id, latest, false);
  const folded = stamp.operation
    ? undefined
    : await findFoldedRuns(store, { ...span, to: latest }, to, isMember, matches);
  if (folded === undefined) throw missing.error ?? wrongIdError(id);
  return { query, includes: (change) => isMember(change) && !folded.has(runIdOf(change)) };
}

/** Returns the conditions with which a server leaves out most changes of other origins. */
export function originFilterOf({ authorKind, author = "server", operation = NO_OPERATION }: JsonStamp) {
  return authorKind && { authors: [author], operation };
}

export async function firstChangeOf(
  store: HistoryStore,
  query: KeySetQuery,
  missing: MissingHandlers,
): Promise<Change | undefined> {
  for await (const { changes } of readChanges(
    store,
    { ...query, keysOnly: true, isOldestFirst: true, expectedCount: 1 },
    missing,
  ))
    if (changes.length > 0) return changes[0];
  return undefined;
}

export function wrongIdError({ text }: ChangeId): UndoError {
  const message = `the ID ${text} does not match the changes here: it is mistyped, is from another cluster or namespace, was discarded by a restore, or was listed with other permissions`;
  return new UndoError({ kind: "wrongId" }, message);
}

/**
 * Returns the runs that the list had folded. A list folds the first writes of a run only if the key had become busy by then. The
 * runs are therefore removed from the set in the order in which they became busy, until the check value matches.
 */
async function findFoldedRuns(
  store: HistoryStore,
  query: KeySetQuery,
  lastRevision: number,
  isMember: Test,
  matches: (difference: number) => boolean,
): Promise<Set<string> | undefined> {
  const sums = new Map<string, number>();
  const folded = new Set<string>();
  let difference = 0;
  let endMs = 0;
  const onMissing = ignoringGaps("a gap can only make the check fail");
  for await (const { changes } of readChanges(
    store,
    { ...query, ...detail, skipsRoutine: true, expectedCount: 100 },
    onMissing,
  )) {
    for (const change of changes) {
      const [run, timeMs] = [runIdOf(change), Date.parse(change.stamp.time ?? "")];
      if (change.revision <= lastRevision) endMs = timeMs + ROUTINE_OVERWRITES * RUN_PAUSE_MS_MAX;
      else if (!(timeMs <= endMs)) return undefined;
      if (isMember(change)) addTo(sums, run, change);
      if (!isRoutine(change) || !sums.has(run) || folded.has(run)) continue;
      folded.add(run);
      difference = (difference - (sums.get(run) ?? 0)) | 0;
      if (matches(difference)) return folded;
    }
  }
  return undefined;
}

function addTo<Key>(sums: Map<Key, number>, key: Key, change: Change): void {
  sums.set(key, ((sums.get(key) ?? 0) + checkOf(change)) | 0);
}
