/**
 * Decides what an undo does to each key. The functions are pure: the caller reads the changes and the current keys, and writes
 * the plan. The CLI and the web console both plan with them.
 *
 * Two rules keep an undo from doing harm of its own:
 *
 * - **Conflicts.** A key that no longer has the state that the mistake left has been changed by someone since. It is kept.
 * - **Leases.** A key with a lease belongs to a running process. It is written only if that cannot release a lock, take one over,
 *   or bring back a registration whose owner is gone.
 */

import { hasLease, isSameState, NO_LEASE, type Version } from "./change.ts";
import { NAMESPACES_PREFIX } from "./kubernetes-key.ts";
import { type KeyEvent, lastRuns, type Run, wasDeletedAgain } from "./runs.ts";

/**
 * What happens to one key.
 *
 * - `create`, `overwrite`, `delete`: the key is written, on the condition that it is still in its current state.
 * - `unchanged`: the key already has the wanted state.
 * - `leased`: the key is skipped, because the rules for leases forbid the write.
 * - `conflict`: the key is skipped, because it has a later change.
 */
export type KeyAction = "create" | "overwrite" | "delete" | "unchanged" | "leased" | "conflict";

/** The cluster as it is now. */
export interface Present {
  /** Returns a key's state, with the author of its last change. It is called once for each run, in the order of the keys. */
  currentOf(key: string): (Version & { readonly author?: string | undefined }) | undefined;
  /** Returns whether a lease exists. It is called only for the lease of a wanted state. */
  isAlive(lease: string): boolean;
}

/** A key that is to get an earlier state. Undefined stands for a key that does not exist. */
export interface Restoration {
  readonly key: string;
  readonly wanted: Version | undefined;
  readonly current: Version | undefined;
}

/** One key of a plan. A put writes the value and the lease of `wanted`. */
export interface UndoStep extends Restoration {
  readonly action: KeyAction;
  /** The authors of the changes that the step undoes. */
  readonly authors: readonly string[];
  /** The author of the later change that makes the key a conflict, if that is known. */
  readonly laterAuthor?: string | undefined;
  /** True if the value to restore may be a part of the mistake. See {@link Run.isWantedSelected}. */
  readonly isWantedSelected?: boolean;
}

export interface RevertOptions {
  /** If true, a later change does not protect a key. A later owner of a lease still does. */
  readonly overwritesConflicts: boolean;
}

/**
 * Yields a step for each key that has a selected change, in the order of the keys.
 *
 * @param events - The selected changes, and all deletions from the first of them on. They are ordered as for {@link lastRuns}.
 */
export function* planRevert(
  events: Iterable<KeyEvent>,
  present: Present,
  options: RevertOptions,
): Generator<UndoStep> {
  for (const run of lastRuns(events)) {
    const { key, wanted, isWantedSelected } = run;
    const current = present.currentOf(key);
    const action = revertActionFor(run, current, present, options);
    const lastAuthor = current === undefined ? run.laterDeletion?.author : current.author;
    const laterAuthor = action === "conflict" ? lastAuthor : undefined;
    yield { key, wanted, current, action, authors: [...run.authors], laterAuthor, isWantedSelected };
  }
}

function revertActionFor(
  run: Run,
  current: Version | undefined,
  leases: Pick<Present, "isAlive">,
  { overwritesConflicts }: RevertOptions,
): KeyAction {
  const { key, wanted, result } = run;
  // The selected changes have undone themselves, as when a lock was taken and released. Any later change is unrelated.
  if (isSameState(wanted, result)) return "unchanged";

  const action = restoreActionFor({ key, wanted, current }, leases);
  const isChangedLater = !isSameState(current, result) || wasDeletedAgain(run);
  if (!isWrite(action) || !isChangedLater) return action;
  if (!overwritesConflicts) return "conflict";
  // A lease that the mistake did not attach belongs to a process that has claimed the key since.
  const isClaimed = hasLease(current) && current?.lease !== result?.lease && current?.lease !== wanted?.lease;
  return isClaimed ? "leased" : action;
}

/** Returns the action that gives a key its wanted state, regardless of later changes. */
export function restoreActionFor(restoration: Restoration, leases: Pick<Present, "isAlive">): KeyAction {
  const { wanted, current } = restoration;
  if (isSameState(wanted, current)) return "unchanged";
  if (!leasesPermitWrite(restoration, leases)) {
    // The owner has registered again with the same value, under a new lease.
    const isRenewed = hasLease(wanted) && hasLease(current) && wanted?.value === current?.value;
    return isRenewed ? "unchanged" : "leased";
  }
  if (wanted === undefined) return "delete";
  return current === undefined ? "create" : "overwrite";
}

function leasesPermitWrite(restoration: Restoration, leases: Pick<Present, "isAlive">): boolean {
  const { key, wanted, current } = restoration;
  if (!hasLease(wanted) && !hasLease(current)) return true;
  // A deletion could release a lock that its holder still relies on.
  if (wanted === undefined) return false;
  if (isNamedAfterLease(key, wanted) || isNamedAfterLease(key, current)) return false;
  if (hasNewHolder(wanted, current)) return false;
  // A lease that has ended cannot be attached, and without it the key would stay for ever.
  return wanted.lease === NO_LEASE || leases.isAlive(wanted.lease);
}

/** Recognizes the locks and elections of etcd and of our client, whose keys end with `/LEASE` or `/LEASE-NUMBER`. */
function isNamedAfterLease(key: string, version: Version | undefined): boolean {
  const [name] = key.slice(key.lastIndexOf("/") + 1).split("-", 1);
  return hasLease(version) && name === version?.lease;
}

/** Recognizes a lock that is one key with a fixed name. Each holder creates that key again, with its own lease. */
function hasNewHolder(wanted: Version, current: Version | undefined): boolean {
  if (current === undefined || !hasLease(wanted) || !hasLease(current)) return false;
  return wanted.lease !== current.lease && wanted.createRevision !== current.createRevision;
}

export function isWrite(action: string): action is "create" | "overwrite" | "delete" {
  return action === "create" || action === "overwrite" || action === "delete";
}

/**
 * Returns a number by which the puts of a plan are ordered, lowest first.
 *
 * Keys are written in the order in which they were first created, because whatever a key depends on is usually older. For
 * Kubernetes, that puts a definition before its custom resources, and an owner before its dependents.
 */
export function writeRankOf({ key, wanted, current }: Restoration): number {
  // Until a namespace exists, kube-apiserver rejects writes to it. No controller can then replace an object that is yet to come.
  const isMissingNamespace = current === undefined && key.startsWith(NAMESPACES_PREFIX);
  return isMissingNamespace ? Number.MAX_SAFE_INTEGER : (wanted?.createRevision ?? 0);
}
