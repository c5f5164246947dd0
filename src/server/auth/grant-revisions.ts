/**
 * Keeps the grant revisions of users and roles aligned with their lists of roles and permissions. A grant revision is the store's
 * revision at the time of a grant. DESIGN.md explains it under "The reach into history".
 */

import { type AuthEntryChange, type Permission, permissionType } from "../../codec/index.ts";
import type { KeyRange } from "./key-ranges.ts";
import type { AuthChange, Role, User } from "./types.ts";

/** A key range that may be read since a revision of the store. */
export interface ReadGrant extends KeyRange {
  readonly revision: number;
}

/** Returns a user with other roles. A role that the user already has keeps its grant revision, and a new one gets `revision`. */
export function withRoles(user: User, roles: readonly string[], revision = 0): User {
  const kept = new Map(user.roles.map((role, at) => [role, user.grantRevisions[at] ?? 0]));
  return { ...user, roles, grantRevisions: toStored(roles.map((role) => kept.get(role) ?? revision)) };
}

/** Returns a role with other permissions. A range that the role may already read keeps its grant revision, and a new one gets `revision`. */
export function withPermissions(role: Role, permissions: readonly Permission[], revision = 0): Role {
  const idOf = ({ key, rangeEnd }: KeyRange) => `${key.length} ${key}${rangeEnd}`;
  const kept = new Map(readGrantsOf(role).map((grant) => [idOf(grant), grant.revision]));
  const revisions = permissions.map((each) => (allowsReads(each) ? (kept.get(idOf(each)) ?? revision) : 0));
  return { name: role.name, permissions, grantRevisions: toStored(revisions) };
}

export function readGrantsOf({ permissions, grantRevisions }: Role): ReadGrant[] {
  return permissions.flatMap((each, at) =>
    allowsReads(each) ? { key: each.key, rangeEnd: each.rangeEnd, revision: grantRevisions[at] ?? 0 } : [],
  );
}

/** Returns the revision at which a user was granted a role, or undefined if the user does not have it. */
export function roleRevisionOf(user: User | undefined, role: string): number | undefined {
  const at = user?.roles.indexOf(role) ?? -1;
  return at < 0 ? undefined : (user?.grantRevisions[at] ?? 0);
}

/** Returns the grant revision that a change's grant had when it was last held, or undefined if the history does not show it. */
export function lastRevisionOf(
  { kind, name, role, permission }: AuthChange,
  history: readonly AuthEntryChange[],
): number | undefined {
  const revisionBefore = ({ userBefore, roleBefore, holders, holderRevisions }: AuthEntryChange) => {
    if (kind === "userGrantRole" && userBefore?.name === name) return roleRevisionOf(userBefore, role);
    if (roleBefore?.name !== role) return undefined;
    if (kind === "userGrantRole")
      return holders.includes(name) ? (holderRevisions[holders.indexOf(name)] ?? 0) : undefined;
    return readGrantsOf(roleBefore).find(
      ({ key, rangeEnd }) => key === permission?.key && rangeEnd === permission.rangeEnd,
    )?.revision;
  };
  const last = history.findLast((change) => revisionBefore(change) !== undefined);
  return last && revisionBefore(last);
}

/** Leaves out a list of zeros, so that the state has the same bytes as on a member of an earlier cluster version. */
export function toStored(revisions: readonly number[]): readonly number[] {
  return revisions.some((revision) => revision > 0) ? revisions : [];
}

function allowsReads({ permType }: Permission): boolean {
  return permType === permissionType.read || permType === permissionType.readWrite;
}
