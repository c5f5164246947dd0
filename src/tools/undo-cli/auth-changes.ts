/** Reads the changes to users and roles. They create no revision, so the cluster keeps them in a list of their own. */

import type { GrantedPermission, MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import {
  type AuthEntryChange,
  type AuthRole,
  type AuthUser,
  toGrantedPermission,
} from "../../codec/index.ts";
import { stampOf } from "../../history/change-files/to-change.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { permissionText } from "../cli/output/permission-text.ts";

/** A user or a role. Its name has the form `user/NAME` or `role/NAME`. */
export interface Entry {
  /** Undefined for a role, and for a user without a password. */
  readonly passwordHash: string | undefined;
  /** The permissions of a role by their text, or the roles of a user by the names of their entries. */
  readonly grants: ReadonlyMap<string, GrantedPermission | undefined>;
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
}

/**
 * Returns the changes that the cluster has kept, oldest first, and the state after them. Changes may be missing up to `startMs`,
 * which is 0 if none is.
 *
 * @throws CommandError if the server is etcd.
 */
export async function readAuthChanges({ auth }: MetaStoreClient) {
  const { isEnabled, revision, users, roles, history } = await auth.records().catch(explainEtcd);
  const current: Entries = new Map([
    ...roles.map((role) => [`role/${role.name}`, roleEntry(role)] as const),
    ...users.map((user) => [`user/${user.name}`, userEntry(user)] as const),
  ]);
  const changes = (history?.changes ?? [])
    .map(toAuthChange)
    .filter(({ before, after }) => !isSame(before, after));
  return { changes, startMs: history?.startTimeMs ?? 0, current, status: { isEnabled, revision } };
}

function explainEtcd(error: MetaStoreError): never {
  if (error.code !== "UNIMPLEMENTED") throw error;
  throw new CommandError(
    "UNIMPLEMENTED",
    exitCode.runtime,
    "cannot use --auth: the server does not record changes to users and roles, because it is etcd",
    `list the current ones with "${commandText("user list")}" and "${commandText("role list")}"`,
  );
}

function toAuthChange(change: AuthEntryChange): AuthChange {
  const holders = change.holders.map((holder) => `user/${holder}`);
  return { ...changedEntryOf(change), holders, stamp: stampOf(change.stamp) };
}

/** Returns the name and both states of the user or the role that a recorded change is about. */
function changedEntryOf({ userBefore, userAfter, roleBefore, roleAfter }: AuthEntryChange) {
  const user = userBefore ?? userAfter;
  if (user !== undefined) {
    return {
      name: `user/${user.name}`,
      before: userBefore && userEntry(userBefore),
      after: userAfter && userEntry(userAfter),
    };
  }
  const role = roleBefore ?? roleAfter;
  if (role === undefined) throw new Error("the server reported a change that has neither a user nor a role");
  return {
    name: `role/${role.name}`,
    before: roleBefore && roleEntry(roleBefore),
    after: roleAfter && roleEntry(roleAfter),
  };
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

function userEntry({ hasNoPassword, passwordHash, roles }: AuthUser): Entry {
  return {
    // An empty hash matches no password, but UserAdd would read it as an empty password.
    passwordHash: hasNoPassword ? undefined : passwordHash || "*",
    grants: new Map(roles.map((role) => [`role/${role}`, undefined])),
  };
}

function roleEntry({ permissions }: AuthRole): Entry {
  const grants = permissions.map(toGrantedPermission).map((each) => [permissionText(each), each] as const);
  return { passwordHash: undefined, grants: new Map(grants) };
}
