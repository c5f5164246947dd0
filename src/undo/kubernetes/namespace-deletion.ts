/** Finds the deletions of a Kubernetes namespace in the changes of its Namespace object, and selects the keys to restore. */

import type { Gap, Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { Change, Version } from "../change.ts";
import { checkText } from "../change-set.ts";
import { wrongIdError } from "../entry.ts";
import { gapText, UndoError } from "../errors.ts";
import { hashOf } from "../hash.ts";
import type { ChangeId } from "../id.ts";
import type { KeyPast } from "../key-past.ts";
import { intersection, type KeySet, keySetOf, onlyKey } from "../key-set.ts";
import {
  isOutsideNamespace,
  isRestorableObject,
  isRestoredWithNamespace,
  KUBERNETES_PREFIX,
  NAMESPACES_PREFIX,
} from "../kubernetes-key.ts";
import { Missing, readChanges } from "../read-changes.ts";
import { type Selection, testOf } from "../selection.ts";
import type { HistoryStore } from "../store.ts";
import { hasDeletionTimestamp } from "./namespace-value.ts";

export interface NamespaceDeletion extends Span {
  readonly namespace: string;
  /** The stamp of the change that set `deletionTimestamp`. */
  readonly stamp: Change["stamp"];
  /** True if the deletion has not ended. `to` is then the end of the searched revisions. */
  readonly isTerminating: boolean;
  /** For the latest deletion, the later revisions that cannot be read. They may contain another deletion. */
  readonly laterGaps?: readonly Gap[];
}

/** How long before the deletion of a namespace the deletion of one of its objects may belong to the same mistake. */
export const EARLIER_MINUTES = 10;

type DeletionSelection = Selection & { readonly deletion: NamespaceDeletion };

export const keyOfNamespace = (namespace: string) => (NAMESPACES_PREFIX + namespace) as ByteString;

/** Returns the keys that undoing the deletion of a namespace restores. */
export function keysOfNamespace(namespace: string): KeySet {
  return {
    ranges: keySetOf({ prefixes: [KUBERNETES_PREFIX as ByteString] }).ranges,
    has: (key) => isRestoredWithNamespace(key, namespace),
    leavesOut: (prefix) => isOutsideNamespace(prefix, namespace),
  };
}

/** Returns the check value in the ID of a deletion. It covers only the start, because the deletion may still be going on. */
export function checkOfDeletion({ namespace, from, stamp }: NamespaceDeletion): string {
  return checkText(hashOf(`${from} ${namespace}`), stamp);
}

/**
 * Yields the deletions of a namespace in some revisions, newest first. A deletion ends when the Namespace is removed or restored.
 *
 * @param gaps - Receives the revisions that cannot be read.
 * @throws UndoError if the Namespace cannot be decoded, or the start of a deletion cannot be read.
 */
export async function* deletionsOf(
  store: HistoryStore,
  namespace: string,
  span: Span,
  gaps: Gap[] = [],
): AsyncGenerator<NamespaceDeletion, void> {
  let end: number | undefined;
  /** Whether the search is between the end and the start of a deletion. */
  let isWithin = false;
  for await (const { revision, before, after, stamp } of changesOf(
    store,
    keyOfNamespace(namespace),
    span,
    gaps,
  )) {
    const [was, is] = [isTerminating(namespace, before), isTerminating(namespace, after)];
    if (isWithin && !is) break;
    // A removal is a part of the deletion, but a write that restores or creates the Namespace is not.
    if (!is) end = after === undefined ? revision : revision - 1;
    if (is && !was)
      yield { namespace, stamp, from: revision, to: end ?? span.to, isTerminating: end === undefined };
    isWithin = was;
  }
  if (!isWithin) return;
  const message = `the deletion of the namespace ${namespace} began in changes that can no longer be read${gapsText(gaps)}`;
  throw new UndoError({ kind: "noNamespaceDeletion", namespace, gaps }, message);
}

/**
 * Selects the latest deletion, unless the user has given its revisions because the Namespace objects are encrypted.
 * @throws UndoError if the readable history has no deletion of the namespace, and like {@link deletionsOf}.
 */
export async function selectLatestDeletion(
  store: HistoryStore,
  all: Selection,
  namespace: string,
): Promise<DeletionSelection> {
  const { revisions, isDeletionsOnly } = all.filter;
  if (revisions !== undefined) {
    const { from, to } = all.query;
    return selectDeletion(
      all,
      { namespace, from, to, stamp: {}, isTerminating: revisions.to === undefined },
      isDeletionsOnly,
    );
  }
  const gaps: Gap[] = [];
  for await (const deletion of deletionsOf(store, namespace, all.query, gaps))
    return selectDeletion(all, { ...deletion, laterGaps: gaps });
  const period =
    gaps.length === 0
      ? "since the cluster was created"
      : `in the changes that can still be read${gapsText(gaps)}`;
  throw new UndoError(
    { kind: "noNamespaceDeletion", namespace, gaps },
    `found no deletion of the namespace ${namespace} ${period}`,
  );
}

/** Selects the deletion that an ID names. It may have continued since the ID was printed. */
export async function selectListedDeletion(
  store: HistoryStore,
  all: Selection,
  id: Extract<ChangeId, { kind: "entry" }>,
  namespace: string,
): Promise<DeletionSelection> {
  const missing = new Missing();
  const exclude = [...(all.filter.exclude ?? []), ...(id.scope.exclude ?? [])];
  for await (const deletion of deletionsOf(
    store,
    namespace,
    { from: id.from, to: all.point.revision },
    missing.gaps,
  ))
    if (checkOfDeletion(deletion) === id.check)
      return selectDeletion({ ...all, filter: { ...all.filter, exclude } }, deletion);
  throw missing.error ?? wrongIdError(id);
}

function selectDeletion(
  all: Selection,
  deletion: NamespaceDeletion,
  isDeletionsOnly = false,
): DeletionSelection {
  const { namespace, from, to } = deletion;
  // The filter may only have served to find the set in a list. It must not restore an empty namespace.
  const isWhole = all.query.keys.has(keyOfNamespace(namespace));
  const within = keySetOf(isWhole ? { exclude: all.filter.exclude } : all.filter);
  const query = { keys: intersection(keysOfNamespace(namespace), within), from, to };
  const test = testOf(query);
  return {
    ...all,
    query,
    deletion,
    hasStart: true,
    includes: (change) => test(change) && (!isDeletionsOnly || isDeletionStep(change.after)),
  };
}

/**
 * Yields the changes that lead from the mark of each removed object to its removal, so that they are undone too. Kubernetes would
 * delete a marked version again.
 */
export async function* deletionStepsOf(
  store: HistoryStore,
  pasts: Iterable<KeyPast>,
  { onGap }: Missing,
): AsyncGenerator<Change, void> {
  const marked: [key: ByteString, revision: number][] = [];
  for (const past of pasts) {
    const { before } = past.startOf(false);
    if (
      past.result === undefined &&
      before &&
      isRestorableObject(past.key) &&
      hasDeletionTimestamp(before.value)
    )
      marked.push([past.key, before.modRevision]);
  }
  for (const [key, to] of marked) {
    const gaps: Gap[] = [];
    for await (const change of changesOf(store, key, { from: 1, to }, gaps)) {
      if (gaps.length > 0) break;
      yield change;
      if (change.before === undefined || !hasDeletionTimestamp(change.before.value)) break;
    }
    for (const gap of gaps.slice(0, 1)) onGap(gap);
  }
}

/**
 * Returns what the user has to do before and after the undo. The garbage collector of kube-controller-manager remembers deleted
 * owners, and deletes the dependents of such an owner even if the owner exists again.
 */
export function stepsFor({ namespace, from, stamp, isTerminating }: NamespaceDeletion) {
  const start = `The deletion of the namespace ${namespace} began at revision ${from}${stamp.time ? ` (${stamp.isTimeUpperBound ? "no later than " : ""}${stamp.time})` : ""}`;
  const check = `Controllers create new pods; check them with "kubectl get pods --namespace ${namespace}".`;
  return isTerminating
    ? {
        before: `${start}, and has not ended. Stop kube-controller-manager before this undo, or it continues to delete.`,
        after: `Start kube-controller-manager again. ${check}`,
      }
    : {
        before: `${start}. Restart kube-controller-manager before this undo, or its garbage collector can delete restored objects again.`,
        after: `If you have not restarted kube-controller-manager since the deletion, do so now and repeat this undo. ${check}`,
      };
}

/**
 * Finds the objects that were deleted shortly before their namespace. `kubectl delete -f` and `helm uninstall` can do that, and
 * the deletion of the namespace then has almost nothing left to undo.
 */
export async function findEarlierDeletions(
  store: HistoryStore,
  { namespace, from, stamp }: NamespaceDeletion,
): Promise<(Span & { readonly count: number }) | undefined> {
  if (stamp.time === undefined) return undefined;
  const sinceMs = Date.parse(stamp.time) - EARLIER_MINUTES * 60_000;
  const keys = keysOfNamespace(namespace);
  const query = { keys, from: ((await store.revisionAt(sinceMs - 1)) ?? 0) + 1, to: from - 1, sinceMs };
  const finished = new Set<string>();
  const deleted = new Set<string>();
  let span: Span | undefined;
  // What cannot be read cannot be restored either.
  for await (const { changes } of readChanges(store, query, new Missing())) {
    // The changes arrive newest first, so a key's deletion began after the first change that is no step of it.
    for (const { key, revision, after } of changes) {
      if (!isDeletionStep(after)) finished.add(key);
      if (finished.has(key)) continue;
      deleted.add(key);
      span = { from: revision, to: span?.to ?? revision };
    }
  }
  return span && { ...span, count: deleted.size };
}

/**
 * Returns whether a change with this result is part of an object's deletion. Kubernetes first marks an object that has
 * finalizers, and would delete it again if the marked version were restored.
 */
function isDeletionStep(after: Pick<Version, "value"> | undefined): boolean {
  return after === undefined || hasDeletionTimestamp(after.value) === true;
}

async function* changesOf(store: HistoryStore, key: ByteString, { from, to }: Span, gaps: Gap[]) {
  // Small pages end the search soon after the start of the deletion, instead of at the start of the history.
  const query = { keys: onlyKey(key), from, to, hasPrevious: true, expectedCount: 1 };
  for await (const { changes } of readChanges(store, query, { onGap: (gap) => gaps.push(gap) }))
    yield* changes;
}

function isTerminating(namespace: string, version: Version | undefined): boolean {
  const result = version !== undefined && hasDeletionTimestamp(version.value);
  if (result !== undefined) return result;
  throw new UndoError(
    { kind: "unreadableNamespace", namespace, gaps: [] },
    `cannot find where the deletion of the namespace ${namespace} began, because its Namespace object is encrypted or in an unknown format`,
  );
}

function gapsText(gaps: readonly Gap[]): string {
  return gaps.length === 0 ? "" : `; the history lacks the changes ${gaps.map(gapText).join(" and ")}`;
}
