/**
 * Finds out whether a transaction of a plan was applied although its response was lost. The current values do
 * not show that, because other clients may have changed the keys since, or written the same values.
 */

import {
  coverOf,
  limitedTo,
  onlyKey,
  readChanges,
  UndoError,
  type UndoStore,
  type Version,
  type WriteLabel,
} from "../history/index.ts";
import { type JsonStamp, splitOperation } from "../lib/api/stamp.ts";
import { compare } from "../lib/text/byte-string.ts";
import type { Step } from "./plan.ts";
import { readVersions } from "./reads.ts";

export interface LostTransaction {
  readonly steps: readonly Step[];
  /** A revision from before the transaction was sent. */
  readonly since: number;
  /** The cluster's current revision. */
  readonly now: number;
  readonly label: WriteLabel;
}

/**
 * Returns the revision at which the transaction was applied. Returns "absent" if it has not been applied so far,
 * and "compacted" if the evidence is gone.
 */
export async function findTransaction(
  store: UndoStore,
  transaction: LostTransaction,
): Promise<number | "absent" | "compacted"> {
  const { steps } = transaction;
  const current = await readVersions(store, steps);
  // The transaction writes all of its keys or none, so one key that still has its planned revision is enough.
  if (steps.some(({ modRevision }, index) => current[index]?.modRevision === modRevision)) return "absent";
  try {
    return await findInHistory(store, transaction);
  } catch (error) {
    const { kind } = store.failureOf(error);
    // etcd does not say which ranges a user may read.
    if (!(error instanceof UndoError) && kind !== "compacted" && kind !== "forbidden") throw error;
    return findWithoutHistory(store, transaction, current);
  }
}

/** Looks for the transaction among the changes of its first key, which it must have written. */
async function findInHistory(store: UndoStore, transaction: LostTransaction): Promise<number | "absent"> {
  const { steps, since, now } = transaction;
  const [first] = steps;
  if (first === undefined) return "absent";
  const query = { keys: onlyKey(first.key), from: since + 1, to: now, isOldestFirst: true };
  for await (const { changes } of readChanges(store, query)) {
    for (const { after, stamp, revision } of changes) {
      // Another client may have made the same changes. Without stamps, the two transactions cannot be distinguished.
      if (after?.value !== first.after || isOwn(stamp, transaction) === false) continue;
      const isMatch = await hasEffectOf(store, steps, revision).catch((error) => {
        if (store.failureOf(error).kind !== "compacted") throw error;
        return hasChangesOf(store, steps, revision);
      });
      if (isMatch) return revision;
    }
  }
  return "absent";
}

/** Returns whether a revision took every key from the state that its step requires to the state that its step wants. */
async function hasEffectOf(store: UndoStore, steps: readonly Step[], revision: number): Promise<boolean> {
  const before = await readVersions(store, steps, revision - 1);
  if (steps.some(({ modRevision }, index) => modRevision !== (before[index]?.modRevision ?? 0))) return false;
  const after = await readVersions(store, steps, revision);
  return steps.every((step, index) => isResultOf(step, after[index], revision));
}

/** Does the same as `hasEffectOf` for a compacted revision, whose changes a change log or a recorder still has. */
async function hasChangesOf(store: UndoStore, steps: readonly Step[], revision: number): Promise<boolean> {
  const unmatched = new Map(steps.map((step) => [step.key, step]));
  const cover = coverOf([...steps].sort((left, right) => compare(left.key, right.key)));
  const keys = limitedTo(cover, await store.readableRanges());
  for await (const { changes } of readChanges(store, {
    keys,
    from: revision,
    to: revision,
    hasPrevious: true,
  })) {
    for (const { key, before, after } of changes) {
      const step = unmatched.get(key);
      if (step?.modRevision === (before?.modRevision ?? 0) && isResultOf(step, after, revision))
        unmatched.delete(key);
    }
  }
  return unmatched.size === 0;
}

/** Looks for a put of the transaction among the current versions, which a compaction keeps. */
async function findWithoutHistory(
  store: UndoStore,
  transaction: LostTransaction,
  current: readonly (Version | undefined)[],
): Promise<number | "compacted"> {
  const { steps } = transaction;
  // The transaction wrote every key, so only the oldest of the current versions can be from it.
  const revision = Math.min(...current.map((kv) => kv?.modRevision ?? Number.POSITIVE_INFINITY));
  const oldest = steps.filter((_, index) => current[index]?.modRevision === revision);
  const matching = steps.filter((step, index) => isResultOf(step, current[index], revision));
  const [witness] = oldest;
  if (witness === undefined || !oldest.every((step) => matching.includes(step))) return "compacted";
  const stamp = await store.stampOf(witness.key, revision);
  // Without stamps, the evidence is sufficient only if every key still has the result of its step.
  return (isOwn(stamp, transaction) ?? matching.length === steps.length) ? revision : "compacted";
}

/** Returns whether a key is as its step would have left it at `revision`. */
function isResultOf({ after }: Step, kv: Version | undefined, revision: number): boolean {
  return kv === undefined ? after === undefined : kv.modRevision === revision && kv.value === after;
}

/** Returns whether a stamp is that of the transaction, or undefined if the cluster records no stamps. */
function isOwn(stamp: JsonStamp | undefined, { label }: LostTransaction): boolean | undefined {
  if (stamp?.authorKind === undefined) return undefined;
  return stamp.operation === splitOperation(label.operation).operation && (stamp.note ?? "") === label.note;
}
