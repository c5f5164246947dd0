/**
 * The placeholder for an expired password hash in the history of users and roles. Each password of a user gets its own, so that the
 * history still shows which changes have set a password.
 */

const PREFIX = "expired:";

/** @param authRevision - An auth revision at which the user had the password. */
export function expiredHashOf(authRevision: number): string {
  return `${PREFIX}${authRevision}`;
}

export function isExpiredHash(passwordHash: string | undefined): boolean {
  return passwordHash?.startsWith(PREFIX) === true;
}
