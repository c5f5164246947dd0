/** The users, roles, callers and changes of the auth state. proto/metastore.proto defines their fields. */

import type { AuthChange, AuthChangeKind, Caller } from "../../codec/index.ts";
import { EMPTY } from "../../lib/bytes.ts";

export type {
  AuthChange,
  AuthChangeKind,
  AuthRole as Role,
  AuthUser as User,
  Caller,
} from "../../codec/index.ts";

/**
 * The name of both the root role and the root user. The root role may do everything without explicit
 * permissions. The root user cannot be deleted while authentication is enabled.
 */
export const ROOT = "root";

/**
 * The caller identity for commands that a member issues on its own behalf. Its user name is empty, so it
 * cannot be mistaken for a real user.
 */
export const memberItself: Caller = { user: "", checkedAt: 0 };

/** Returns a change with the given fields. All others are empty. */
export function authChange(kind: AuthChangeKind, fields: Partial<Omit<AuthChange, "kind">> = {}): AuthChange {
  return {
    kind,
    name: "",
    role: "",
    passwordHash: "",
    hasNoPassword: false,
    permission: undefined,
    tokenKey: EMPTY,
    ...fields,
  };
}
