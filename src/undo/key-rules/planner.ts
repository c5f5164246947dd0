/**
 * The rules for leases, which `decide` and a rollback share. A key with a lease belongs to a running process. It is written only if
 * that cannot release a lock, take one over, or bring back a registration whose owner is gone.
 */

import { hasLease, isSameState, NO_LEASE, type Version } from "../../history/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { KeyAction, StepRemarks } from "../../plan/index.ts";
import { isNamedAfterLease } from "../change-sets/change-set.ts";
import type { KeyPast } from "./key-past.ts";

export interface Leases {
  /** Returns whether a lease exists. It is called only for the lease of a wanted state. */
  isAlive(lease: string): boolean;
}

/** A key that is to get an earlier state. Undefined stands for a key that does not exist. */
export interface Restoration {
  readonly key: ByteString;
  readonly wanted: Version | undefined;
  readonly current: Version | undefined;
}

/** One key of a plan. A put writes the value and the lease of `wanted`. */
export interface KeyStep extends Restoration, StepRemarks {
  readonly action: KeyAction;
  /** The authors of the changes that the step undoes. */
  readonly authors: readonly string[];
}

/**
 * Returns whether a process has claimed a key since the mistake, with a lease that the key had neither before nor after it.
 * @param result - The state that the mistake left.
 */
export function isClaimedSince({ wanted, current }: Restoration, result: Version | undefined): boolean {
  return hasLease(current) && current?.lease !== result?.lease && current?.lease !== wanted?.lease;
}

/**
 * Returns whether a skipped key leaves the user nothing to do. That holds for a heartbeat or a registration that its owner has
 * written again, and for a lock whose holder's lease has ended anyway.
 */
export function isLeftToOwner(
  past: KeyPast,
  { key, action, wanted, current }: KeyStep,
  leases: Leases,
  wasBusy: boolean,
): boolean {
  if (action !== "conflict" && action !== "leased") return false;
  const hasLostHolder = wanted !== undefined && hasLease(wanted) && !leases.isAlive(wanted.lease);
  if (hasLostHolder && isNamedAfterLease(key, wanted)) return true;
  if (current === undefined || isSameState(current, past.result)) return false;
  return past.isRewrittenByOwner(wasBusy) || (hasLostHolder && hasLease(current));
}

/** Returns the action that gives a key its wanted state, regardless of later changes. */
export function restoreActionFor(restoration: Restoration, leases: Leases): KeyAction {
  const { wanted, current } = restoration;
  if (isSameState(wanted, current)) return "unchanged";
  if (!leasesPermitWrite(restoration, leases)) {
    // The owner has registered again with the same value, under a new lease.
    const isRenewed = hasLease(wanted) && hasLease(current) && wanted?.value === current?.value;
    return isRenewed ? "unchanged" : "leased";
  }
  if (wanted === undefined) return "delete";
  return current === undefined ? "create" : "overwrite";
}

function leasesPermitWrite(restoration: Restoration, leases: Leases): boolean {
  const { key, wanted, current } = restoration;
  if (!hasLease(wanted) && !hasLease(current)) return true;
  // A deletion could release a lock that its holder still relies on.
  if (wanted === undefined) return false;
  if (isNamedAfterLease(key, wanted) || isNamedAfterLease(key, current)) return false;
  if (hasNewHolder(wanted, current)) return false;
  // A lease that has ended cannot be attached, and without it the key would stay for ever.
  return wanted.lease === NO_LEASE || leases.isAlive(wanted.lease);
}

/** Recognizes a lock that is one key with a fixed name. Each holder creates that key again, with its own lease. */
function hasNewHolder(wanted: Version, current: Version | undefined): boolean {
  if (current === undefined || !hasLease(wanted) || !hasLease(current)) return false;
  return wanted.lease !== current.lease && wanted.createRevision !== current.createRevision;
}
