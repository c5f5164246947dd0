/** The types of users, roles and authenticated callers. */

import type { Permission } from "../../codec/index.ts";

/**
 * Name of the role that may do everything without explicit permissions, and of the user that cannot be
 * deleted while authentication is enabled.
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
 * The user that makes a request, and the auth revision (`checkedAt`) at which its credentials were verified.
 * For a client certificate, `checkedAt` is the largest safe integer, because a password change does not
 * invalidate a certificate.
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
