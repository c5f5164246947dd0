/** Reads the changes to users and roles for the undo engine. */

import type { MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import {
  type AuthEntryChange,
  type AuthRole,
  type AuthUser,
  toGrantedPermission,
} from "../../codec/index.ts";
import { stampOf } from "../../history/change-files/to-change.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { type AuthChange, type AuthHistory, type Entries, type Entry, isSame } from "../../undo/index.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { permissionText } from "../cli/output/permission-text.ts";

/** @throws CommandError if the server is etcd. */
export async function readAuthChanges({ auth }: MetaStoreClient): Promise<AuthHistory> {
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
    "the server does not record changes to users and roles, because it is etcd",
    `list the current ones with "${commandText("user list")}" and "${commandText("role list")}"`,
  );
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
  const grants = permissions.map(toGrantedPermission).map((each) => [permissionText(each), each] as const);
  return { passwordHash: undefined, grants: new Map(grants) };
}
