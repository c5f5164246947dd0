/**
 * Finds out whether a transaction of a plan was applied although its response was lost. The current values do
 * not show that, because other clients may have changed the keys since, or written the same values.
 */

import type { CallOptions, KeyValue, MetaStoreError, Namespace } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import type { Step } from "./plan.ts";
import { readKeys } from "./reads.ts";

export interface LostTransaction {
  readonly steps: readonly Step[];
  /** A revision from before the transaction was sent. */
  readonly since: number;
  /** The cluster's current revision. */
  readonly now: number;
  readonly note: string;
}

/**
 * Returns the revision at which the transaction was applied. Returns "absent" if it has not been applied so far,
 * and "compacted" if the evidence is gone.
 */
export async function findTransaction(
  store: Namespace,
  transaction: LostTransaction,
  options: CallOptions,
): Promise<number | "absent" | "compacted"> {
  const { steps } = transaction;
  const current = await readKeys(store, steps, options);
  // The transaction writes all of its keys or none, so one key that still has its planned revision is enough.
  if (steps.some(({ modRevision }, index) => current[index]?.revision === modRevision)) return "absent";
  try {
    return await findInHistory(store, transaction, options);
  } catch (error) {
    if ((error as MetaStoreError).etcdCode !== "compacted") throw error;
    return findWithoutHistory(store, transaction, current, options);
  }
}

/** Looks for the transaction among the changes of its first key, which it must have written. */
async function findInHistory(
  store: Namespace,
  transaction: LostTransaction,
  options: CallOptions,
): Promise<number | "absent"> {
  const { steps, since, now } = transaction;
  const [first] = steps;
  if (first === undefined) return "absent";
  const events = store.changes(toBytes(first.key), { ...options, from: since + 1, to: now });
  for await (const { type, kv, revision } of events) {
    const value = type === "put" ? kv.message.value : undefined;
    if (value !== first.after || !(await hasEffectOf(store, steps, revision, options))) continue;
    // Another client may have made the same changes. Without notes, the two transactions cannot be distinguished.
    if ((await hasNote(store, first, revision, transaction, options)) !== false) return revision;
  }
  return "absent";
}

/** Returns whether a revision took every key from the state that its step requires to the state that its step wants. */
async function hasEffectOf(
  store: Namespace,
  steps: readonly Step[],
  revision: number,
  options: CallOptions,
): Promise<boolean> {
  const before = await readKeys(store, steps, { ...options, revision: revision - 1 });
  if (steps.some(({ modRevision }, index) => modRevision !== (before[index]?.revision ?? 0))) return false;
  const after = await readKeys(store, steps, { ...options, revision });
  return steps.every((step, index) => isResultOf(step, after[index], revision));
}

/** Looks for a put of the transaction among the current versions, which a compaction keeps. */
async function findWithoutHistory(
  store: Namespace,
  transaction: LostTransaction,
  current: readonly (KeyValue | undefined)[],
  options: CallOptions,
): Promise<number | "compacted"> {
  const { steps } = transaction;
  // The transaction wrote every key, so only the oldest of the current versions can be from it.
  const revision = Math.min(...current.map((kv) => kv?.revision ?? Number.POSITIVE_INFINITY));
  const oldest = steps.filter((_, index) => current[index]?.revision === revision);
  const matching = steps.filter((step, index) => isResultOf(step, current[index], revision));
  const [witness] = oldest;
  if (witness === undefined || !oldest.every((step) => matching.includes(step))) return "compacted";
  const isOwn = await hasNote(store, witness, revision, transaction, options);
  // Without notes, the evidence is sufficient only if every key still has the result of its step.
  return (isOwn ?? matching.length === steps.length) ? revision : "compacted";
}

/** Returns whether a key is as its step would have left it at `revision`. */
function isResultOf({ after }: Step, kv: KeyValue | undefined, revision: number): boolean {
  return kv === undefined ? after === undefined : kv.revision === revision && kv.message.value === after;
}

/** Returns whether a version has the transaction's note, or undefined if the cluster records no notes. */
async function hasNote(
  store: Namespace,
  { key }: Step,
  revision: number,
  { note }: LostTransaction,
  options: CallOptions,
): Promise<boolean | undefined> {
  const [stamp] = await store.stamps([{ key: toBytes(key), revision }], options);
  return stamp && stamp.note === note;
}
