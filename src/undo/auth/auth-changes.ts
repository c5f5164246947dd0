/** Compares the states of users and roles. */

import type { AuthHistory, Difference, Entries, Entry } from "../../history/index.ts";

/** Returns the differences between two states, with the roles first. */
export function differencesOf(from: Entries, to: Entries): Difference[] {
  const names = [...new Set([...from.keys(), ...to.keys()])]
    .filter((name) => from.get(name) !== to.get(name))
    .sort();
  const removedRoles = names.filter((name) => name.startsWith("role/") && !to.has(name));
  return names.flatMap((name) => {
    // The server revokes a role from its holders when it removes the role, so the users need no write for that.
    const before = withGrants(from.get(name), [], removedRoles);
    const after = to.get(name);
    const holders = removedRoles.includes(name) ? holdersOf(from, name) : [];
    return isSame(before, after) ? [] : { name, before, after, holders };
  });
}

/** Leaves out the recorded requests that have changed nothing, such as a repeated grant. */
export function withoutRepeats(history: AuthHistory): AuthHistory {
  return { ...history, changes: history.changes.filter(({ before, after }) => !isSame(before, after)) };
}

/** Returns the names of the users that have a role. */
export function holdersOf(entries: Entries, role: string): string[] {
  return [...entries].flatMap(([name, { grants }]) => (grants.has(role) ? name : []));
}

/** Returns whether two states have the same password and the same grants, or are both absent. */
export function isSame(left: Entry | undefined, right: Entry | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  return (
    left.passwordHash === right.passwordHash &&
    lacking(left, right).length + lacking(right, left).length === 0
  );
}

/** Returns the grants of `entry` that `other` lacks. */
export function lacking(entry: Entry | undefined, other: Entry | undefined): string[] {
  return [...(entry?.grants.keys() ?? [])].filter((grant) => !other?.grants.has(grant));
}

/** Returns a copy of a user with some roles added and some removed. */
export function withGrants(
  user: Entry | undefined,
  added: readonly string[],
  removed: readonly string[] = [],
): Entry | undefined {
  const grants = new Map(user?.grants);
  for (const role of added) grants.set(role, undefined);
  for (const role of removed) grants.delete(role);
  return user && { ...user, grants };
}
