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
   * The auth revision at which the user was created, its password last changed, or authentication was last
   * disabled. Credentials verified before this revision are invalid.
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
 * The identity under which a member issues its own commands, rather than a client's. The user name is empty,
 * which no real user's can be.
 */
export const memberItself: Caller = { user: "", checkedAt: 0 };
