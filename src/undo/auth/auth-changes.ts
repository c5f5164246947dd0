/** The states of users and roles, and their changes. Those create no revision, so the cluster keeps them in a list of their own. */

import type { JsonStamp } from "../../lib/api/stamp.ts";

export interface Permission {
  readonly type: "read" | "write" | "readWrite";
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** A user or a role. Its name has the form `user/NAME` or `role/NAME`. */
export interface Entry {
  /** Undefined for a role, and for a user without a password. */
  readonly passwordHash: string | undefined;
  /** The permissions of a role by their text, or the roles of a user by the names of their entries. */
  readonly grants: ReadonlyMap<string, Permission | undefined>;
}

/** All users and roles by their names. */
export type Entries = ReadonlyMap<string, Entry>;

/** Two states of one entry. A state is undefined if the entry does not exist in it. */
export interface Difference {
  readonly name: string;
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
  /** The users that have lost a role with its removal. That loss is no difference of their own. */
  readonly holders: readonly string[];
}

export interface AuthChange extends Difference {
  readonly stamp: JsonStamp;
  /** The store's revision at the time of the change. */
  readonly revision: number;
}

/** What the cluster has kept. */
export interface AuthHistory {
  /** Oldest first. */
  readonly changes: readonly AuthChange[];
  /** The time up to which changes may be missing, or 0 if none is. */
  readonly startMs: number;
  /** The state after the changes. */
  readonly current: Entries;
  readonly status: { readonly isEnabled: boolean; readonly revision: number };
}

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
