/**
 * Plans the undo of changes to users and roles. The plan is a pure function of the recorded changes and the current state.
 * ../DESIGN.md explains the rules under "Users and roles".
 */

import type { AuthChange, Difference, Entries, Entry } from "../../history/index.ts";
import { isExpiredHash } from "../../lib/api/expired-hash.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { differencesOf, holdersOf, isSame, lacking, withGrants } from "./auth-changes.ts";
import { withoutReversals } from "./reversals.ts";

export interface AuthPlanInput {
  /** All recorded changes, oldest first. The changes that are not selected decide the conflicts. */
  readonly changes: readonly AuthChange[];
  readonly selected: ReadonlySet<AuthChange>;
  readonly current: Entries;
  /** The note of the undo's writes. It identifies those of an interrupted run of the same command. */
  readonly note: string;
}

export interface AuthPlan {
  /** The differences to write, in order. */
  readonly steps: readonly Difference[];
  /** The reason for each entry that cannot be restored completely. */
  readonly conflicts: ReadonlyMap<string, string>;
  /** The users among the conflicts that would need a password whose hash has expired, each with the state that it had. */
  readonly expired: Entries;
  /** The stamps of the changes that the steps undo. */
  readonly undoneStamps: readonly JsonStamp[];
  /** True if the user root has the role root after the steps. Authentication needs that. */
  readonly hasRootUser: boolean;
}

/** The last selected changes of an entry, each of which continues from the result of the one before. */
interface Run {
  /** The entry before the first change. */
  wanted: Entry | undefined;
  /** The entry after the last change. */
  result: Entry | undefined;
  readonly stamps: JsonStamp[];
  /** The users from which the run has taken this role by removing it. */
  readonly holders: Set<string>;
  /** True if the entry has a later change that is not from this undo. */
  isChangedLater: boolean;
}

/** The state to establish and its conflicts, which each planning step refines. */
interface Draft {
  readonly target: Map<string, Entry>;
  readonly conflicts: Map<string, string>;
  readonly expired: Map<string, Entry>;
}

/** Returns the steps that undo the selected changes without overwriting a later change. */
export function planAuthUndo(input: AuthPlanInput): AuthPlan {
  const { current } = input;
  const runs = lastRuns(input);
  const draft: Draft = { target: new Map(current), conflicts: new Map(), expired: new Map() };
  undoRuns(draft, runs, current);
  keepGrantedRoles(draft, current);
  dropGrantsOfRemovedRoles(draft, current);
  const differences = differencesOf(current, draft.target);
  // Removals come last, so that an undo that is interrupted has restored access before it takes any away.
  const steps = [
    ...differences.filter(({ after }) => after !== undefined),
    ...differences.filter(({ after }) => after === undefined),
  ];
  const undoneStamps = [...runs]
    .filter(([name, { holders }]) => steps.some((step) => step.name === name || holders.has(step.name)))
    .flatMap(([, run]) => run.stamps);
  const hasRootUser = draft.target.get("user/root")?.grants.has("role/root") === true;
  return { steps, conflicts: draft.conflicts, expired: draft.expired, undoneStamps, hasRootUser };
}

/** Returns the last run of each entry that has a selected change. */
function lastRuns({ changes, selected, note }: AuthPlanInput): Map<string, Run> {
  const runs = new Map<string, Run>();
  /** The password hash that each entry had when it was last removed. */
  const removedHashes = new Map<string, string | undefined>();
  for (const change of withoutReversals(changes, selected)) {
    if (selected.has(change)) {
      recordRoleRemoval(runs, change, extendRun(runs, change));
    } else {
      const run = runs.get(change.name);
      if (run !== undefined && !isFromThisUndo(change, run, note)) run.isChangedLater = true;
      forgetHolder(runs, change, removedHashes.get(change.name));
      recordRoleRemoval(runs, change, undefined);
    }
    if (change.after === undefined) removedHashes.set(change.name, change.before?.passwordHash);
  }
  return runs;
}

/** Adds a selected change to the run of its entry. The change starts a new run if it does not continue from the run's result. */
function extendRun(runs: Map<string, Run>, { name, before, after, stamp }: AuthChange): Run {
  let run = runs.get(name);
  if (run === undefined || !isSame(run.result, before)) {
    run = { wanted: before, result: after, stamps: [], holders: new Set(), isChangedLater: false };
    runs.set(name, run);
  }
  run.result = after;
  run.isChangedLater = false;
  run.stamps.push(stamp);
  return run;
}

/**
 * Returns whether a later change can be a write of an interrupted run of this undo. Other undos can have the same note, but
 * this one never takes away anything that it wants to restore.
 */
function isFromThisUndo({ before, after, stamp }: AuthChange, { wanted }: Run, note: string): boolean {
  if (stamp.note !== note) return false;
  if (wanted === undefined) return true;
  return after !== undefined && !lacking(before, after).some((grant) => wanted.grants.has(grant));
}

/**
 * Cancels the return of a removed role to a user if a later change has revoked that role from the user. A user that is added again
 * with another password is another person, and gets none of the roles back.
 */
function forgetHolder(
  runs: ReadonlyMap<string, Run>,
  { name, before, after }: AuthChange,
  removedHash: string | undefined,
): void {
  const isOtherUser = before === undefined && after?.passwordHash !== removedHash;
  const roles = isOtherUser ? runs.keys() : lacking(before, after);
  for (const role of roles) runs.get(role)?.holders.delete(name);
}

/**
 * Records that the holders of a role have lost it with its removal. That loss belongs to the run of the role, and does not
 * interrupt the run of a user.
 *
 * @param roleRun - The run of the role, or undefined if the removal is not selected.
 */
function recordRoleRemoval(
  runs: ReadonlyMap<string, Run>,
  { name: role, holders }: AuthChange,
  roleRun: Run | undefined,
): void {
  for (const holder of holders) {
    const userRun = runs.get(holder);
    // If the grant is itself being undone, the user must not get the role back.
    const isGrantSelected = lacking(userRun?.result, userRun?.wanted).includes(role);
    if (!isGrantSelected) roleRun?.holders.add(holder);
    if (userRun === undefined) continue;
    userRun.wanted = withGrants(userRun.wanted, [], [role]);
    userRun.result = withGrants(userRun.result, [], [role]);
  }
}

/** Gives each entry its state from before its run, and gives each restored role back to its holders. */
function undoRuns(draft: Draft, runs: ReadonlyMap<string, Run>, current: Entries): void {
  const { target, conflicts } = draft;
  /** The roles that each user gets back. Roles sort before users, so a user's list is complete before the user's run is undone. */
  const regrants = new Map<string, string[]>();
  const regrantsOf = (user: string) => regrants.get(user) ?? [];
  for (const [name, run] of [...runs].sort(([left], [right]) => (left < right ? -1 : 1))) {
    const wanted = withGrants(run.wanted, regrantsOf(name));
    if (isUndoable(run, current.get(name), wanted)) restoreEntry(draft, name, wanted);
    else if (!isSame(run.wanted, run.result)) conflicts.set(name, "it was changed again later");
    const isRestored = wanted !== undefined && target.has(name) && !conflicts.has(name);
    if (!isRestored) continue;
    for (const holder of run.holders) regrants.set(holder, [...regrantsOf(holder), name]);
  }
  for (const [user, roles] of regrants)
    if (!draft.expired.has(user)) setTarget(draft, user, withGrants(target.get(user), roles));
}

/**
 * Gives an entry its wanted state, unless the hash of its password has expired. That user gets no roles back either, because another
 * person may know the current password.
 */
function restoreEntry(draft: Draft, name: string, wanted: Entry | undefined): void {
  if (wanted === undefined || !isExpiredHash(wanted.passwordHash)) {
    setTarget(draft, name, wanted);
    return;
  }
  draft.expired.set(name, wanted);
  draft.conflicts.set(name, "its earlier password has expired with the change log's retention");
}

/** Returns whether an entry can get its wanted state. After another client's change, it must have that state already. */
function isUndoable(run: Run, now: Entry | undefined, wanted: Entry | undefined): boolean {
  if (run.isChangedLater) return isSame(now, run.wanted) || isSame(now, wanted);
  return isBetween(now, run.result, wanted);
}

/** Returns whether an entry is in one of two states, or in a state that an interrupted undo leaves between them. */
function isBetween(entry: Entry | undefined, from: Entry | undefined, to: Entry | undefined): boolean {
  if (entry === undefined) return from === undefined || to === undefined;
  return (
    [from, to].some((each) => each !== undefined && each.passwordHash === entry.passwordHash) &&
    lacking(entry, from).every((grant) => to?.grants.has(grant)) &&
    lacking(from, entry).every((grant) => !to?.grants.has(grant))
  );
}

/** Keeps each role that a user still holds, because its removal would also undo a grant that is not selected. */
function keepGrantedRoles({ target, conflicts }: Draft, current: Entries): void {
  for (const [name, entry] of current) {
    if (target.has(name)) continue;
    const holders = holdersOf(target, name);
    if (holders.length === 0) continue;
    target.set(name, entry);
    conflicts.set(name, `it is still granted to ${holders.join(", ")}`);
  }
}

/** Leaves out the new grants of roles that will not exist, because the server would reject them. */
function dropGrantsOfRemovedRoles(draft: Draft, current: Entries): void {
  const { target, conflicts } = draft;
  // The role root can be granted without existing.
  const isMissing = (role: string) => role !== "role/root" && !target.has(role);
  for (const [name, entry] of target) {
    if (name.startsWith("role/")) continue;
    const missing = lacking(entry, current.get(name)).filter(isMissing);
    if (missing.length === 0) continue;
    setTarget(draft, name, withGrants(entry, [], missing));
    conflicts.set(name, `it cannot get the removed ${missing.join(", ")}`);
  }
}

function setTarget({ target }: Draft, name: string, entry: Entry | undefined): void {
  if (entry === undefined) target.delete(name);
  else target.set(name, entry);
}
