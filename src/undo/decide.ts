/**
 * Stage 4 of an undo gives each key one verdict, which `DraftBuilder` folds into a draft. It has no store and no clock, so equal
 * evidence gives an equal draft. A comment that starts with "Row" marks the branch for a row of the table in DESIGN.md.
 */

import { hasLease, isSameState, namesIn, type Version } from "../history/index.ts";
import { isUnwantedRoutine } from "../kubernetes/index.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { isWrite, mergeRemark } from "../plan/index.ts";
import { type Draft, DraftBuilder, type Verdict } from "./draft-builder.ts";
import type { Evidence, GatherOptions, KeyState } from "./gather.ts";
import type { KeyPast } from "./key-rules/key-past.ts";
import {
  isClaimedSince,
  isLeftToOwner,
  type KeyStep,
  type Leases,
  restoreActionFor,
} from "./key-rules/planner.ts";
import { objectStepOf } from "./kube-policy/object-steps.ts";
import type { Selected } from "./select.ts";

/** A key whose chosen changes can be taken back completely, although others have changed it. */
export interface Merge {
  readonly key: ByteString;
  /** The value without the chosen changes. It is undefined if the user has not asked for merges, now or in an earlier undo. */
  readonly value: ByteString | undefined;
  /** The authors of the changes that the value keeps. */
  readonly authors: readonly string[];
}

/** @param merges - In ascending order of their keys. */
export function decide(
  evidence: Evidence,
  merges: Iterable<Merge>,
  { lists, overwrites = false }: GatherOptions,
): Draft {
  const draft = new DraftBuilder(evidence, lists, overwrites);
  for (const [state, merge] of withMerges(evidence.keys(), merges)) {
    const step = plainStepFor(state, evidence, overwrites);
    if (step.action !== "unchanged") draft.noteEarlierUndo(state.past);
    draft.add(state.past, verdictFor(state, step, merge, evidence));
  }
  return draft.finish();
}

/** Returns the first verdict that applies to a key. Most keys get the last one, which is their plain step. */
function verdictFor(
  { past, current }: KeyState,
  step: KeyStep,
  merge: Merge | undefined,
  { objects, leases, busyBefore, selected }: Evidence,
): Verdict {
  const { key, wanted } = step;
  // `PlanBuilder` skips and names a key whose wanted value is erased. It needs no consent, unlike a thinned one.
  const isErased = wanted?.isErased === true;
  const isThinned = wanted?.isThinned === true;

  const object = objectStepOf(step, objects, past.hasLaterObjectEdit);
  if (object !== undefined) return { kind: "object", object };
  // Kubernetes' leases and events are never restored, so their lost values are not reported.
  if (isThinned && isUnwantedRoutine(key)) return { kind: "ignored" };

  // Row "Written by its owner": a skipped heartbeat or registration stays, with a note. If the user has named the key, it remains a
  // conflict. With `overwrites`, its step is a write, to which this rule does not apply.
  if (isLeftToOwner(past, step, leases, busyBefore.has(key)) && !isNamedByUser(key, selected))
    return { kind: "leftToOwner", current };

  // Row "Mergeable": the key gets the merged value. If the user has not asked for merges, it keeps its step, and one is offered.
  if (merge?.value !== undefined && current !== undefined)
    return { kind: "merged", step: mergedStep(past, current, merge.value, merge.authors) };
  const isMergeable = merge !== undefined;

  if (isThinned && !isErased) return { kind: "thinned", step, isMergeable };
  return { kind: "plain", step, isMergeable };
}

/** Returns the step that a key gets unless another verdict applies. */
function plainStepFor(state: KeyState, { leases, olderSets }: Evidence, overwrites: boolean): KeyStep {
  const { past, current } = state;
  const step = undoStepFor(state, leases, overwrites);
  // Row "Reversed by an older set": a conflict, although the key has its wanted state. This undo has nothing to write, and so leaves
  // no record that could keep the undo of that set from bringing the mistake back. With `overwrites`, the key is unchanged.
  if (!overwrites && isReversedByOlderSet(state, olderSets))
    return conflictStep(step, past.laterAuthorsAt(current));
  return step;
}

/**
 * Returns the step that takes back the chosen changes of a key, as far as its own past and the leases decide that.
 * @param overwrites - If true, the changes of others do not protect the key. A later owner of a lease still does.
 */
export function undoStepFor({ past, current }: KeyState, leases: Leases, overwrites: boolean): KeyStep {
  // Row "Interleaved": if others changed the state between two chosen changes, only the chosen changes after theirs are taken back,
  // so the key gets their state. Otherwise, and with `overwrites`, the undo starts at the first chosen change.
  const firstUndoneChange = past.startOf(overwrites);
  const restoration = { key: past.key, wanted: firstUndoneChange.before, current };
  // Row "Cancelled out": the key is unchanged, whatever others have done since.
  // Row "Repaired": the key is unchanged if it already has the wanted state, which `restoreActionFor` finds.
  const action = haveCancelledOut(past, overwrites) ? "unchanged" : restoreActionFor(restoration, leases);
  const step: KeyStep = { ...restoration, authors: past.authorsOf(overwrites), action };

  // Nothing needs to be written, or the rules for leases forbid it.
  if (!isWrite(action)) return stepWithoutWrite(step, past);

  // Row "Untouched": the key is restored, because others have done nothing since the mistake, or all of it has been undone.
  // Row "Repeated on etcd": etcd records neither authors nor undos, so `isUnchangedAt` can only compare the states there. The key is
  // restored if it has the state of the mistake again, and the step names the others.
  if (past.isUnchangedAt(current)) return writeStep(step, past, overwrites);

  // From here on, a change of others is in effect. The key is a conflict, or with `overwrites` is restored, and the step names them.
  // Row "Changed": that change has given the key another state.
  // Row "Wanted state undone": that change is an undo. It has left the state of the mistake, but it has taken back the write of the
  // wanted state, which restoring would bring back.
  if (overwrites) {
    if (isClaimedSince(restoration, past.result)) return { ...step, action: "leased" };
    return writeStep(step, past, overwrites);
  }
  // Row "Repaired": others have also removed the earlier chosen changes of an interleaved key, and have not written it since it was read.
  const isRepaired = isAsBeforeMistake(past, current) && !past.isOutdated(current);
  if (isRepaired) return { ...step, action: "unchanged" };
  return conflictStep(step, past.laterAuthorsAt(current));
}

/** Completes a step whose action is `unchanged` or `leased`. */
function stepWithoutWrite(step: KeyStep, past: KeyPast): KeyStep {
  if (isAsBeforeMistake(past, step.current)) return { ...step, action: "unchanged" };
  // Row "Interleaved": if there is nothing to write, only a conflict can report that the earlier chosen changes stay.
  const keepsEarlierChanges = !isAsBeforeMistake(past, step.wanted);
  if (step.action === "unchanged" && keepsEarlierChanges && !hasLease(step.current))
    return conflictStep(step, [...past.keptAuthors]);
  return step;
}

/** Completes a step that writes its key, with the authors whose changes the write discards or keeps. */
function writeStep(step: KeyStep, past: KeyPast, overwrites: boolean): KeyStep {
  const interleaved = [...past.keptAuthors];
  const overwritten = overwrites ? interleaved : [];
  const discarded = new Set([...overwritten, ...past.passedAuthors, ...past.laterAuthorsAt(step.current)]);
  // Row "Interleaved": a step with kept authors makes the undo incomplete, because the earlier chosen changes stay.
  const keepsEarlierChanges = !isAsBeforeMistake(past, step.wanted);
  return {
    ...step,
    laterAuthors: discarded.size > 0 ? [...discarded] : undefined,
    keptAuthors: keepsEarlierChanges ? interleaved : undefined,
    isWantedSelected: past.startOf(overwrites).isBeforeSelected,
  };
}

function conflictStep(step: KeyStep, others: readonly string[]): KeyStep {
  return { ...step, action: "conflict", laterAuthors: others };
}

function mergedStep(past: KeyPast, current: Version, value: ByteString, others: readonly string[]): KeyStep {
  return {
    key: past.key,
    action: value === current.value ? "unchanged" : "overwrite",
    wanted: { ...current, value },
    current,
    authors: past.authorsOf(true),
    remark: others.length > 0 ? mergeRemark(others) : undefined,
    isWantedSelected: past.first.isBeforeSelected,
  };
}

function isAsBeforeMistake(past: KeyPast, state: Version | undefined): boolean {
  return isSameState(state, past.first.before);
}

/** Returns whether the chosen changes have undone themselves, as when a lock was taken and released. Any later change is unrelated. */
function haveCancelledOut(past: KeyPast, overwrites: boolean): boolean {
  const overwritesOthers = overwrites && past.keptAuthors.size > 0;
  return isSameState(past.startOf(overwrites).before, past.result) && !overwritesOthers;
}

/** Returns whether a set that began before the chosen entry has since given a key its wanted state. */
function isReversedByOlderSet({ past, current }: KeyState, olderSets: Evidence["olderSets"]): boolean {
  const reversal = past.reversalAt(current);
  if (reversal === undefined) return false;
  const set = olderSets.get(reversal.originTag);
  if (set === undefined || reversal.revision > set.to) return false;
  // If that set also wrote the key before the mistake, the mistake lies between two of its writes. Its own undo then treats the key as
  // interleaved, so this one need not report it.
  const lastWriteBefore = past.first.before?.modRevision ?? 0;
  return lastWriteBefore < set.from;
}

/** A user who names a busy key, or chooses the entry of its routine writes, wants the earlier value whatever the owner has done. */
function isNamedByUser(key: ByteString, { parts }: Selected): boolean {
  return parts.some((part) => part.kind === "runs" || namesIn(part.scope).includes(key));
}

/** Pairs each key with its merge, if it has one. Both can be on disk, and are in the same order. */
function* withMerges(
  states: Iterable<KeyState>,
  merges: Iterable<Merge>,
): Generator<[KeyState, Merge | undefined]> {
  const remaining = merges[Symbol.iterator]();
  let next: Merge | undefined = remaining.next().value;
  for (const state of states) {
    const merge = next?.key === state.past.key ? next : undefined;
    if (merge !== undefined) next = remaining.next().value;
    yield [state, merge];
  }
}
