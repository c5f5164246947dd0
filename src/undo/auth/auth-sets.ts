/** Divides the changes to users and roles into the entries of a list, and selects among them. */

import {
  type AuthChange,
  type AuthHistory,
  type HistoryStore,
  keySetOf,
  namesIn,
} from "../../history/index.ts";
import type { AuthChangeOutline, AuthSetList } from "../../lib/api/auth-sets.ts";
import { type JsonStamp, shownOperation } from "../../lib/api/stamp.ts";
import { type ByteString, isEveryKey } from "../../lib/text/byte-string.ts";
import { type ChangeSet, originOf } from "../change-sets/change-set.ts";
import { type Filter, type Selection, testOf } from "../change-sets/selection.ts";
import { lacking, withoutRepeats } from "./auth-changes.ts";
import { authIdOf } from "./auth-id.ts";
import { undoneAmong } from "./reversals.ts";

/** One author's part of an operation, or else one change. */
export interface AuthSet {
  readonly id: string;
  /** The store's revision at the first change. The set is newer than the change to keys that has this revision. */
  readonly revision: number;
  /** The stamp of the first change. */
  readonly stamp: JsonStamp;
  /** Oldest first. */
  readonly changes: readonly AuthChange[];
  readonly undone: ChangeSet["undone"];
}

/** Returns the sets of all changes, newest first. */
export function authSetsOf(changes: readonly AuthChange[]): AuthSet[] {
  const groups = Map.groupBy(changes, (change) => (change.stamp.operation ? originOf(change.stamp) : change));
  const undoneChanges = undoneAmong(changes);
  const ids = new Set<string>();
  const sets = Array.from(groups.values(), (group): AuthSet => {
    const [first] = group as [AuthChange];
    const { revision, stamp } = first;
    const identity = stamp.operation ?? identityOf(first);
    let id = authIdOf(revision, identity);
    // A change can be repeated within the second that its time stands for.
    for (let count = 1; ids.has(id); count++) id = authIdOf(revision, `${identity} ${count}`);
    ids.add(id);
    const undoneCount = group.filter((change) => undoneChanges.has(change)).length;
    const undone = undoneCount === group.length ? "all" : undoneCount > 0 ? "part" : undefined;
    return { id, revision, stamp, changes: group, undone };
  });
  return sets.reverse();
}

/** Returns the sets of some operations, without the states of their users and roles. */
export function authSetsOfOperations(history: AuthHistory, operations: readonly string[]): AuthSetList {
  const ids = operations.map(shownOperation);
  const sets = authSetsOf(withoutRepeats(history).changes)
    .filter(({ stamp }) => stamp.operation !== undefined && ids.includes(stamp.operation))
    .map(({ id, undone, changes }) => ({ id, undone, changes: changes.map(outlineOf) }));
  return { authEnabled: history.status.isEnabled, sets };
}

function outlineOf({ name, after, stamp }: AuthChange): AuthChangeOutline {
  return { name, isRemoval: after === undefined, stamp };
}

/** Leaves out the password hashes, because IDs end up in tickets and logs. */
function identityOf({ name, before, after, stamp }: AuthChange): string {
  const effect = [before === undefined, after === undefined, lacking(after, before), lacking(before, after)];
  return JSON.stringify([originOf(stamp), stamp.time, name, effect]);
}

/** Returns the changes that pass a filter, oldest first. */
export function filterAuthChanges({ changes, status }: AuthHistory, filter: Filter): AuthChange[] {
  const passes = authTestOf(filter, status.isEnabled);
  return changes.filter((change) => passes(outlineOf(change)));
}

/** Returns the test of a filter. Its prefixes and patterns apply to the names `user/NAME` and `role/NAME`. */
export function authTestOf(filter: Filter, isAuthEnabled: boolean): (change: AuthChangeOutline) => boolean {
  const { prefixes = [], since, until, isDeletionsOnly } = filter;
  const period = { from: 0, to: 0, sinceMs: since?.getTime(), untilMs: until?.getTime() };
  const includes = testOf({
    ...filter,
    ...period,
    keys: keySetOf(filter),
    only: isDeletionsOnly ? "delete" : undefined,
  });
  // The name of a user or role selects no longer names.
  const isNamed = (key: string) =>
    prefixes.length === 0 ||
    prefixes.some((name) => key === name || (name.endsWith("/") && key.startsWith(name)));
  const encoder = new TextEncoder();
  return ({ name, isRemoval, stamp }) => {
    // The server does not filter these changes. With authentication, --by must not select a name that a client only claimed.
    const { unverifiedName: _, ...verifiedStamp } = stamp;
    const key = Array.from(encoder.encode(name), (byte) => String.fromCharCode(byte)).join("") as ByteString;
    const after = isRemoval ? undefined : name;
    return (
      isNamed(key) && includes({ key, revision: 0, after, stamp: isAuthEnabled ? verifiedStamp : stamp })
    );
  };
}

/** Returns the sets that have one of some changes. They stay whole, so that a list shows all that an ID selects. */
export function setsWith(sets: readonly AuthSet[], changes: readonly AuthChange[]): AuthSet[] {
  const wanted = new Set(changes);
  return sets.filter((set) => set.changes.some((change) => wanted.has(change)));
}

/**
 * Returns whether a list of change sets also has the entries for users and roles. A user who cannot read every key lacks the root
 * role, so a request for them would only add a denial to the audit log.
 */
export async function mayListAuthSets(
  store: HistoryStore,
  { filter, point }: Pick<Selection, "filter" | "point">,
): Promise<boolean> {
  const isEtcd = !point.timelineId;
  if (isEtcd || namesIn(filter).length > 0 || filter.revisions !== undefined) return false;
  return (await store.readableRanges()).some(({ key, rangeEnd }) => isEveryKey(key, rangeEnd));
}

/** Returns the entries of both kinds, newest first. Both arguments must have that order. */
export function interleave(
  sets: readonly ChangeSet[],
  authSets: readonly AuthSet[],
): (ChangeSet | AuthSet)[] {
  const startOf = (entry: ChangeSet | AuthSet) => (isAuthSet(entry) ? entry.revision : entry.from);
  return [...authSets, ...sets].sort((left, right) => startOf(right) - startOf(left));
}

export function isAuthSet(entry: ChangeSet | AuthSet): entry is AuthSet {
  return "changes" in entry;
}
