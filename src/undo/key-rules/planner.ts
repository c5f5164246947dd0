/**
 * Decides what an undo does to each key. The functions are pure: the caller reads the changes and the current keys, and writes
 * the plan.
 *
 * Two rules keep an undo from doing harm of its own:
 *
 * - **Conflicts.** A key that someone has changed since the mistake is kept, unless that change has been undone.
 * - **Leases.** A key with a lease belongs to a running process. It is written only if that cannot release a lock, take one over,
 *   or bring back a registration whose owner is gone.
 */

import { hasLease, isSameState, NO_LEASE, type Version } from "../../history/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isNamedAfterLease } from "../change-sets/change-set.ts";
import { isWrite, type KeyAction, type StepRemarks } from "../plan/plan.ts";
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
 * Returns the step that takes back the chosen changes of one key.
 * @param overwrites - If true, the changes of others do not protect the key. A later owner of a lease still does.
 */
export function undoStepFor(
  past: KeyPast,
  current: Version | undefined,
  leases: Leases,
  overwrites: boolean,
): KeyStep {
  const { before: wanted, isBeforeSelected } = past.startOf(overwrites);
  const step = { key: past.key, wanted, current, authors: past.authorsOf(overwrites) };
  const action = undoActionFor(past, step, leases, overwrites);
  const later = past.laterAuthorsAt(current);
  const isPartial = !isSameState(wanted, past.first.before);
  if (isWrite(action)) {
    const discarded = [
      ...new Set([...(overwrites ? past.keptAuthors : []), ...past.passedAuthors, ...later]),
    ];
    return {
      ...step,
      action,
      ...(discarded.length > 0 && { laterAuthors: discarded }),
      ...(isPartial && { keptAuthors: [...past.keptAuthors] }),
      ...(isBeforeSelected && { isWantedSelected: true }),
    };
  }
  const isOvertaken = action === "conflict" && past.isOutdated(current);
  if (isSameState(current, past.first.before) && !isOvertaken) return { ...step, action: "unchanged" };
  if (action === "conflict") return { ...step, action, laterAuthors: later };
  const isKept = action === "unchanged" && isPartial && !hasLease(current);
  return isKept ? { ...step, action: "conflict", laterAuthors: [...past.keptAuthors] } : { ...step, action };
}

function undoActionFor(
  past: KeyPast,
  restoration: Restoration,
  leases: Leases,
  overwrites: boolean,
): KeyAction {
  const { wanted, current } = restoration;
  const { result } = past;
  // The chosen changes have undone themselves, as when a lock was taken and released. Any later change is unrelated.
  const passesOthers = overwrites && past.keptAuthors.size > 0;
  if (isSameState(wanted, result) && !passesOthers) return "unchanged";

  const action = restoreActionFor(restoration, leases);
  if (!isWrite(action) || past.isUnchangedAt(current)) return action;
  if (!overwrites) return "conflict";
  // A lease that the mistake did not attach belongs to a process that has claimed the key since.
  const isClaimed = hasLease(current) && current?.lease !== result?.lease && current?.lease !== wanted?.lease;
  return isClaimed ? "leased" : action;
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
