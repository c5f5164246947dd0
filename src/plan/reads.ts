/** The reads that planning and writing share. They need permission only for the keys concerned. */

import {
  coverOf,
  type HistoryStore,
  limitedTo,
  Missing,
  readChanges,
  type Version,
} from "../history/index.ts";
import type { Span } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { inBatches } from "./batches.ts";
import type { Keyed, Lists } from "./lists.ts";

/** Returns the state of each key, now or at `revision`. The result is undefined for a key that does not exist. */
export async function readVersions(
  store: HistoryStore,
  items: readonly Keyed[],
  revision?: number,
): Promise<(Version | undefined)[]> {
  const states: (Version | undefined)[] = [];
  await inBatches(
    store.failureOf,
    items.map(({ key }) => key),
    (key) => key.length,
    async (keys) => {
      states.push(...(await store.get(keys, revision)));
    },
  );
  return states;
}

/**
 * Finds out from the history which of some keys were deleted in a span. A key that was created and deleted again looks untouched
 * in every other way.
 *
 * @param items - The keys, in ascending order.
 * @returns A function that returns whether a key was deleted, and that must be called with ascending keys. The result is undefined if
 *   the history cannot be read.
 */
export async function findDeletions(
  store: HistoryStore,
  lists: Lists,
  items: Iterable<Keyed>,
  span: Span,
): Promise<((key: ByteString) => boolean) | undefined> {
  const deletions = lists.sortedList<Keyed>();
  const missing = new Missing();
  const keys = limitedTo(coverOf(items), await store.readableRanges());
  const query = { ...span, keys, only: "delete", keysOnly: true, isOldestFirst: true } as const;
  try {
    for await (const { changes } of readChanges(store, query, missing)) {
      if (missing.error) break;
      for (const { key } of changes) deletions.push({ key });
    }
  } catch (error) {
    // etcd does not say which ranges a user may read.
    if (store.failureOf(error).kind === "forbidden") return undefined;
    throw error;
  }
  if (missing.error) return undefined;
  const iterator = deletions[Symbol.iterator]();
  let next = iterator.next();
  return (key) => {
    while (!next.done && next.value.key < key) next = iterator.next();
    return !next.done && next.value.key === key;
  };
}
