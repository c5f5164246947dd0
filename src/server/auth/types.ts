/** The types of users, roles and authenticated callers. */

import type { Permission } from "../../codec/index.ts";

/**
 * The name of both the root role and the root user. The root role may do everything without explicit
 * permissions. The root user cannot be deleted while authentication is enabled.
 */
export const ROOT = "root";

export interface User {
  readonly name: string;
  /** The bcrypt hash of the password. Empty for a user that authenticates only with a client certificate. */
  readonly passwordHash: string;
  /** The user's role names, in ascending order. */
  readonly roles: readonly string[];
  readonly hasNoPassword: boolean;
  /**
   * The oldest auth revision (a counter of changes to users and roles) whose tokens are still valid for this
   * user. It is set when the user is created, and raised to invalidate tokens when the password changes or
   * authentication is disabled.
   */
  readonly since: number;
}

export interface Role {
  readonly name: string;
  /** The role's permissions, sorted by key. */
  readonly permissions: readonly Permission[];
}

/**
 * The authenticated user who makes a request. `checkedAt` is the revision of the auth state (users and roles)
 * at which the credentials were verified, so that a later password change can invalidate them. A password
 * change does not affect a client certificate, so its `checkedAt` is Number.MAX_SAFE_INTEGER.
 */
export interface Caller {
  readonly user: string;
  readonly checkedAt: number;
}

/**
 * The caller identity for commands that a member issues on its own behalf. Its user name is empty, so it
 * cannot be mistaken for a real user.
 */
export const memberItself: Caller = { user: "", checkedAt: 0 };
