/** Makes the plans of `rollback`, which restores a past state, and of `revert`, which undoes some revisions. */

import type { KeyTarget, Namespace } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { inBatches } from "./batches.ts";
import { type Candidate, contentOf, Plan } from "./plan.ts";
import { findDeletions, readBase, readKeys } from "./reads.ts";
import { filter, SortedList, type Spool, SpooledList } from "./spool.ts";

interface UndoOptions {
  readonly target: KeyTarget;
  readonly spool: Spool;
  /** Called with the number of keys that were read since the last call. */
  readonly onProgress?: (count: number) => void;
}

/**
 * Plans to restore the state that `target` had at revision `to`. Returns undefined if no key of the target exists
 * then or now.
 * @throws UsageError if the revision does not exist yet.
 */
export async function planRollback(
  store: Namespace,
  { target, spool, to, onProgress = () => undefined }: UndoOptions & { readonly to: number },
): Promise<Plan | undefined> {
  const plan = await startPlan(store, target, spool, to);
  let { count: unchanged } = await store.kv.range(target, { revision: to, countOnly: true });
  for await (const { before, after } of store.diff(target, { from: plan.base.revision, to, onProgress })) {
    plan.add({ key: (before ?? after)!.message.key, wanted: contentOf(after), current: before });
    if (after !== undefined) unchanged--;
  }
  plan.counts.unchanged += unchanged;
  return plan.length + plan.counts.unchanged > 0 ? plan : undefined;
}

/** The change of a key by one or more revisions. */
interface Change extends Pick<Candidate, "key" | "wanted"> {
  /** The key's content after the change. `wanted` is its content before. */
  readonly result: Candidate["wanted"];
  readonly revision: number;
}

/**
 * Plans to undo the revisions `from` to `to`, inclusive. Returns undefined if they changed no key of `target`.
 * @throws UsageError if a revision does not exist yet.
 */
export async function planRevert(
  store: Namespace,
  { target, spool, from, to, onProgress }: UndoOptions & { readonly from: number; readonly to: number },
): Promise<Plan | undefined> {
  const plan = await startPlan(store, target, spool, to);
  const events = new SortedList<Change>(spool);
  for await (const { type, kv, previous, revision } of store.changes(target, { from, to, previous: true })) {
    const result = type === "put" ? contentOf(kv) : undefined;
    const valueBytes = kv.message.value.length + (previous?.message.value.length ?? 0);
    events.push({ key: kv.message.key, wanted: contentOf(previous), result, revision }, valueBytes);
    onProgress?.(1);
  }
  const changes = new SpooledList<Change>(spool);
  for (const change of combined(events)) {
    const { wanted, result } = change;
    if (wanted?.value === result?.value && wanted?.hasLease === result?.hasLease) plan.counts.unchanged++;
    else changes.push(change);
  }
  const deleted = filter(changes, ({ result }) => result === undefined);
  const wasDeletedLater = await findDeletions(store, spool, deleted, {
    from: to + 1,
    to: plan.base.revision,
  });
  const add = async (batch: readonly Change[]): Promise<void> => {
    const states = await readKeys(store, batch);
    for (const [index, { key, wanted, result, revision }] of batch.entries()) {
      const seen = result
        ? { modRevision: revision }
        : { modRevision: 0, isSuperseded: wasDeletedLater(key) };
      plan.add({ key, wanted, seen, current: states[index] });
    }
  };
  await inBatches(changes, ({ key, wanted }) => key.length + (wanted?.value.length ?? 0), add);
  return plan.length + plan.counts.unchanged > 0 ? plan : undefined;
}

/** Combines the consecutive changes of each key into one. */
function* combined(changes: Iterable<Change>): Generator<Change> {
  let held: Change | undefined;
  for (const change of changes) {
    if (held !== undefined && held.key !== change.key) yield held;
    held = held?.key === change.key ? { ...change, wanted: held.wanted } : change;
  }
  if (held !== undefined) yield held;
}

async function startPlan(store: Namespace, target: KeyTarget, spool: Spool, revision: number): Promise<Plan> {
  const base = await readBase(store, target);
  if (revision <= base.revision) return new Plan(spool, base);
  throw new UsageError(
    `revision ${revision} does not exist yet`,
    `specify revision ${base.revision} or an earlier one`,
  );
}
