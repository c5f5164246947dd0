/** Writes the steps of a plan for users and roles. */

import { type AuthClient, type Header, KeyRange } from "../../client/index.ts";
import type { Difference, Entry, Permission } from "../../history/index.ts";
import { fromBytes } from "../../lib/bytes.ts";
import { lacking } from "../../undo/index.ts";
import { bareName } from "./auth-text.ts";

/** Sends each request when it is iterated. */
type Writes = Generator<Promise<Header>, void>;

/**
 * Returns the store's revision at the first write, or undefined if there are no steps.
 * @param onStop - Receives the name of the step that has failed, before the error is thrown.
 */
export async function writeAuthSteps(
  auth: AuthClient,
  steps: readonly Difference[],
  onStop: (name: string) => void,
): Promise<number | undefined> {
  let firstRevision: number | undefined;
  for (const step of steps) {
    try {
      for (const write of (step.name.startsWith("role/") ? writeRole : writeUser)(auth, step)) {
        const { revision } = await write;
        firstRevision ??= revision;
      }
    } catch (error) {
      onStop(step.name);
      throw error;
    }
  }
  return firstRevision;
}

function* writeRole(auth: AuthClient, { name, before, after }: Difference): Writes {
  const role = bareName(name);
  if (after === undefined) {
    yield auth.roleDelete(role);
    return;
  }
  if (before === undefined) yield auth.roleAdd(role);
  const revoked = lacking(before, after).flatMap((grant) => before?.grants.get(grant) ?? []);
  const revokedRanges = new Map(revoked.map(rangeOf).map((range) => [JSON.stringify(range), range]));
  for (const range of revokedRanges.values()) yield auth.roleRevokePermission(role, range);
  for (const [grant, permission] of after.grants) {
    if (permission === undefined) continue;
    const range = rangeOf(permission);
    // A revocation takes every permission for its range, so the wanted permissions for that range are granted again.
    const isHeld = before?.grants.has(grant) && !revokedRanges.has(JSON.stringify(range));
    if (!isHeld) yield auth.roleGrantPermission(role, permission.type, range);
  }
}

function* writeUser(auth: AuthClient, { name, before, after }: Difference): Writes {
  const user = bareName(name);
  if (after === undefined) {
    yield auth.userDelete(user);
    return;
  }
  // Whether a user has a password is fixed when the user is added. To change that, the user is removed and added again.
  const kept = hasPassword(before) === hasPassword(after) ? before : undefined;
  if (kept !== before) yield auth.userDelete(user);
  const { passwordHash } = after;
  if (kept === undefined) yield auth.userAddWithHash(user, passwordHash);
  for (const role of lacking(after, kept)) yield auth.userGrantRole(user, bareName(role));
  for (const role of lacking(kept, after)) yield auth.userRevokeRole(user, bareName(role));
  if (kept !== undefined && passwordHash !== undefined && passwordHash !== kept.passwordHash)
    yield auth.userChangeHash(user, passwordHash);
}

function rangeOf({ key, rangeEnd }: Permission): KeyRange {
  return new KeyRange(fromBytes(key), fromBytes(rangeEnd));
}

function hasPassword(user: Entry | undefined): boolean {
  return user?.passwordHash !== undefined;
}
