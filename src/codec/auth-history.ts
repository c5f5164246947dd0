/** Converts the stored users and roles, with their recent changes, to the form of the undo engine. */

import { stampOf } from "../history/change-files/to-change.ts";
import type { AuthChange, AuthHistory, Entries, Entry } from "../history/index.ts";
import type { AuthEntryChange, AuthRecords, AuthRole, AuthUser } from "./messages.generated.ts";
import { permissionName, toGrantedPermission } from "./permission.ts";

export function toAuthHistory({ isEnabled, revision, users, roles, history }: AuthRecords): AuthHistory {
  const current: Entries = new Map([
    ...roles.map((role) => [`role/${role.name}`, roleEntry(role)] as const),
    ...users.map((user) => [`user/${user.name}`, userEntry(user)] as const),
  ]);
  const changes = (history?.changes ?? []).map(toAuthChange);
  return { changes, startMs: history?.startTimeMs ?? 0, current, status: { isEnabled, revision } };
}

function toAuthChange(change: AuthEntryChange): AuthChange {
  const holders = change.holders.map((holder) => `user/${holder}`);
  return { ...changedEntryOf(change), holders, stamp: stampOf(change.stamp), revision: change.revision };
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

function userEntry({ hasNoPassword, passwordHash, roles }: AuthUser): Entry {
  return {
    // An empty hash matches no password, but UserAdd would read it as an empty password.
    passwordHash: hasNoPassword ? undefined : passwordHash || "*",
    grants: new Map(roles.map((role) => [`role/${role}`, undefined])),
  };
}

function roleEntry({ permissions }: AuthRole): Entry {
  const grants = permissions.map(toGrantedPermission).map((each) => [permissionName(each), each] as const);
  return { passwordHash: undefined, grants: new Map(grants) };
}
