/** Finds out whether a plan takes back an earlier undo but not all that it took back, and so can bring a mistake back. */

import {
  type Change,
  coverOf,
  type HistoryStore,
  ignoringGaps,
  type KeySet,
  limitedTo,
  Missing,
  readChanges,
  type UndoStore,
} from "../history/index.ts";
import { ANY_UNDO, type Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { isWrite, type Plan } from "../plan/index.ts";
import type { Caveat } from "./caveats.ts";
import { undoneBefore } from "./change-sets/undone.ts";

/** Returns a caveat with what an undo in the period of a rollback took back, if that began before the period. */
export async function findRedoneByRollback(
  store: UndoStore,
  plan: Plan,
  keys: KeySet,
  period: Span,
): Promise<Caveat[]> {
  if (plan.writeCount === 0) return [];
  if (!plan.base.timelineId) return findRedoneOnEtcd(store, plan, period);
  const query = { keys, ...period, operation: ANY_UNDO, keysOnly: true, skipsRoutine: true };
  const onMissing = ignoringGaps("an undo in a gap changes no step, and would only add a note");
  for await (const { changes } of readChanges(store, query, onMissing)) {
    const redone = changes.map(({ stamp }) => undoneBefore(stamp.undoes, period.from)).find(Boolean);
    if (redone !== undefined) return [{ kind: "redone", effect: "note", span: redone }];
  }
  return [];
}

/**
 * Returns a caveat with what an earlier undo on etcd took back, if a plan for some of its keys includes that undo but not all that it took back.
 * @param span - The revisions that the plan takes back.
 */
export async function findRedoneOnEtcd(store: UndoStore, plan: Plan, span: Span): Promise<Caveat[]> {
  const earlier = store.earlierUndos?.(plan.base);
  if (earlier === undefined) return [];
  const { keyHashOf, stores } = earlier;
  const undos = earlier.undos
    .filter(({ undone }) => undone.from < span.from && span.to > undone.to)
    .sort((left, right) => left.plannedRevision - right.plannedRevision);
  if (undos.length === 0) return [];
  const hashes = new Set(undos.flatMap(({ keyHashes }) => keyHashes));
  const keysByHash = new Map<number, ByteString>();
  for (const { key, action } of plan)
    if (isWrite(action) && hashes.has(keyHashOf(key))) keysByHash.set(keyHashOf(key), key);
  for (const { undone, plannedRevision, keyHashes } of undos.reverse()) {
    const keys = keyHashes.flatMap((hash) => keysByHash.get(hash) ?? []);
    // An undo writes a key only if it is unchanged since the plan. Only its next change can be the undo's, even if `resume` made it.
    const later = { from: plannedRevision + 1, to: plan.base.revision };
    for await (const { key, revision } of readFirstChanges(stores, keys, later)) {
      if (revision >= span.from) return [{ kind: "redone", effect: "note", span: undone }];
      // The writes of older undos to this key precede the span too.
      keysByHash.delete(keyHashOf(key));
    }
  }
  return [];
}

/** Yields the first known change of each key in a span. Each store is asked for the keys that the previous one excludes. */
async function* readFirstChanges(
  [store, ...others]: readonly HistoryStore[],
  keys: readonly ByteString[],
  span: Span,
): AsyncGenerator<Change, void> {
  if (store === undefined || keys.length === 0) return;
  const unchanged = new Set(keys);
  const cover = coverOf([...unchanged].sort().map((key) => ({ key })));
  const query = { keys: limitedTo(cover, await store.readableRanges()), ...span };
  const missing = new Missing();
  const isExcluded = (key: ByteString) => [...missing.excluded].some((prefix) => key.startsWith(prefix));
  const pages = readChanges(store, { ...query, keysOnly: true, isOldestFirst: true }, missing);
  for await (const { changes } of pages) {
    // A record outlives the history that has its writes. After any other gap, a change can still be the undo's.
    if (missing.gaps.some(({ isStart }) => isStart)) return;
    for (const change of changes) if (!isExcluded(change.key) && unchanged.delete(change.key)) yield change;
    if (unchanged.size === 0) return;
  }
  yield* readFirstChanges(others, keys.filter(isExcluded), span);
}
