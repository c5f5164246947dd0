/** Finds the deletions of a Kubernetes namespace in the changes of its Namespace object, and selects the keys to restore. */

import type { Gap, Span } from "../../change-log/index.ts";
import { countText } from "../../lib/text/format.ts";
import {
  isOutsideNamespace,
  isRestoredWithNamespace,
  KUBERNETES_PREFIX,
  NAMESPACES_PREFIX,
} from "../../undo/index.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { timeField } from "../cli/output/stamp-text.ts";
import type { Change, Version } from "./change.ts";
import { type KeySet, keySetOf, keysIn, rangeOfKey } from "./key-set.ts";
import { hasDeletionTimestamp } from "./namespace-value.ts";
import { excludedError, gapText, OLDER_HINT } from "./omissions.ts";
import type { PastReader } from "./past-reader.ts";
import { Selection } from "./selection.ts";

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
const EARLIER_MINUTES = 10;

export const keyOfNamespace = (namespace: string): Buffer => Buffer.from(NAMESPACES_PREFIX + namespace);

/** Returns the keys of `within` that undoing the deletion of a namespace restores. */
export function keysOfNamespace(namespace: string, within: KeySet = keySetOf([])): KeySet {
  return {
    ranges: keySetOf([Buffer.from(KUBERNETES_PREFIX)]).ranges,
    has: (key) => within.has(key) && isRestoredWithNamespace(key, namespace),
    leavesOut: (prefix) => within.leavesOut(prefix) || isOutsideNamespace(prefix, namespace),
  };
}

/**
 * Yields the deletions of a namespace in some revisions, newest first. A deletion ends when the Namespace is removed or restored.
 *
 * @param gaps - Receives the revisions that cannot be read.
 * @throws CommandError if the Namespace cannot be decoded, or the start of a deletion cannot be read (exit code 8).
 */
export async function* deletionsOf(
  pastReader: PastReader,
  namespace: string,
  span: Span,
  gaps: Gap[] = [],
): AsyncGenerator<NamespaceDeletion, void> {
  let end: number | undefined;
  /** Whether the search is between the end and the start of a deletion. */
  let isWithin = false;
  for await (const { revision, before, after, stamp } of changesOf(pastReader, namespace, span, gaps)) {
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
  throw new CommandError("OUT_OF_RANGE", exitCode.compacted, message, OLDER_HINT);
}

/** @throws CommandError if the readable history has no deletion of the namespace, and like {@link deletionsOf}. */
export async function latestDeletionOf(
  pastReader: PastReader,
  namespace: string,
): Promise<NamespaceDeletion> {
  const period = await pastReader.periodOf(new Selection(namespaceKeySet(namespace), {}));
  const gaps: Gap[] = [];
  for await (const deletion of deletionsOf(pastReader, namespace, period, gaps))
    return { ...deletion, laterGaps: gaps };
  const message = `found no deletion of the namespace ${namespace}`;
  const hint = `"metastore log ${NAMESPACES_PREFIX}" lists the deleted namespaces`;
  if (gaps.length === 0)
    throw new CommandError("NOT_FOUND", exitCode.notFound, `${message} since the cluster was created`, hint);
  throw new CommandError(
    "OUT_OF_RANGE",
    exitCode.compacted,
    `${message} in the changes that can still be read${gapsText(gaps)}`,
    `${hint}; with etcd, add --changes with the directory of "metastore record"`,
  );
}

/**
 * Returns what the user has to do before and after the undo. The garbage collector of kube-controller-manager remembers deleted
 * owners, and deletes the dependents of such an owner even if the owner exists again.
 */
export function stepsFor({ namespace, from, stamp, isTerminating }: NamespaceDeletion) {
  const start = `The deletion of the namespace ${namespace} began at revision ${from}${stamp.time ? ` (${timeField(stamp)})` : ""}`;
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
 * Returns a warning if objects were deleted shortly before their namespace. `kubectl delete -f` and `helm uninstall` can do that, and
 * the deletion of the namespace then has almost nothing left to undo.
 */
export async function earlierDeletionsWarning(
  pastReader: PastReader,
  { namespace, from, stamp }: NamespaceDeletion,
): Promise<string[]> {
  if (stamp.time === undefined) return [];
  const sinceMs = Date.parse(stamp.time) - EARLIER_MINUTES * 60_000;
  const keys = keysOfNamespace(namespace);
  const period = await pastReader.periodOf(new Selection(keys, { since: new Date(sinceMs) }));
  const finished = new Set<string>();
  const deleted = new Set<string>();
  const revisions: number[] = [];
  for await (const { changes } of pastReader.readChanges({
    keys,
    from: period.from,
    to: from - 1,
    sinceMs,
  })) {
    // The changes arrive newest first, so a key's deletion began after the first change that is no step of it.
    for (const { key, revision, after } of changes) {
      if (!isDeletionStep(after)) finished.add(key);
      if (finished.has(key)) continue;
      deleted.add(key);
      revisions.push(revision);
    }
  }
  if (deleted.size === 0) return [];
  const command = `metastore undo ${revisions.at(-1)}..${revisions[0]} --kubernetes-namespace ${namespace} --deleted`;
  return [
    `This leaves out ${countText(deleted.size, "object")} of ${namespace} deleted in the ${EARLIER_MINUTES} minutes before the namespace. To restore those too, then run "${command}".`,
  ];
}

/**
 * Returns whether a change with this result is part of an object's deletion. Kubernetes first marks an object that has
 * finalizers, and would delete it again if the marked version were restored.
 */
export function isDeletionStep(after: Pick<Version, "value"> | undefined): boolean {
  return after === undefined || hasDeletionTimestamp(after.value) === true;
}

const namespaceKeySet = (namespace: string): KeySet => ({
  ...keysIn(rangeOfKey(keyOfNamespace(namespace))),
  leavesOut: (prefix) => !(NAMESPACES_PREFIX + namespace).startsWith(prefix),
});

async function* changesOf(pastReader: PastReader, namespace: string, { from, to }: Span, gaps: Gap[]) {
  // Small pages end the search soon after the start of the deletion, instead of at the start of the history.
  const query = { keys: namespaceKeySet(namespace), from, to, hasPrevious: true, expectedCount: 1 };
  for await (const { changes, gap, excluded } of pastReader.readChanges(query)) {
    for (const prefix of excluded) throw excludedError(prefix);
    yield* changes;
    if (gap !== undefined) gaps.push(gap);
  }
}

function isTerminating(namespace: string, version: Version | undefined): boolean {
  const result = version !== undefined && hasDeletionTimestamp(version.value);
  if (result !== undefined) return result;
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.runtime,
    `cannot find where the deletion of the namespace ${namespace} began, because its Namespace object is encrypted or in an unknown format`,
    `"metastore log --keys --match ${keyOfNamespace(namespace)}" lists its changes; take FIRST from the change at the time of "kubectl delete" and LAST from the deletion, and run "metastore undo FIRST..LAST --kubernetes-namespace ${namespace}"`,
  );
}

function gapsText(gaps: readonly Gap[]): string {
  return gaps.length === 0 ? "" : `; the history lacks the changes ${gaps.map(gapText).join(" and ")}`;
}
