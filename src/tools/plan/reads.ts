/** The reads that planning and writing share. They need permission only for the keys concerned. */

import {
  between,
  type CallOptions,
  type Header,
  type KeyTarget,
  type KeyValue,
  type Namespace,
  op,
} from "../../client/index.ts";
import { type ByteString, keyAfter, toBytes } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import { inBatches } from "./batches.ts";
import type { PlanBase } from "./plan.ts";
import { SortedList, type SpillFile } from "./spill-file.ts";

interface Keyed {
  readonly key: ByteString;
}

/** Returns the cluster's ID, its timeline and its current revision. Read permission for `target` is sufficient. */
export async function readBase(
  store: Namespace,
  target: KeyTarget,
  options?: CallOptions,
): Promise<PlanBase> {
  return baseOf((await store.kv.range(target, { ...options, countOnly: true })).header);
}

/** Returns the point in the history of a cluster at which a response was made. */
export function baseOf({ clusterId, timelineId, revision }: Header): PlanBase {
  return { clusterId: hexId(clusterId), timelineId, revision };
}

/** Returns the state of each key, now or at `revision`. The result is undefined for a key that does not exist. */
export async function readKeys(
  store: Namespace,
  items: readonly Keyed[],
  { revision = 0, ...options }: { readonly revision?: number } & CallOptions = {},
): Promise<(KeyValue | undefined)[]> {
  const states: (KeyValue | undefined)[] = [];
  const read = async (batch: readonly Keyed[]): Promise<void> => {
    const reads = batch.map(({ key }) => op.get(toBytes(key), { revision }));
    const { responses } = await store.txn({ then: reads }, options);
    for (const response of responses) states.push(response.type === "get" ? response.kvs[0] : undefined);
  };
  await inBatches(items, ({ key }) => key.length, read);
  return states;
}

/**
 * Finds out from the history which of some keys were deleted in a range of revisions. A key that was created and
 * deleted again looks untouched in every other way.
 *
 * @param items - The keys, in ascending order.
 * @returns A function that returns whether a key was deleted. It must be called with ascending keys.
 */
export async function findDeletions(
  store: Namespace,
  spillFile: SpillFile,
  items: Iterable<Keyed>,
  options: { readonly from: number; readonly to: number } & CallOptions,
): Promise<(key: ByteString) => boolean> {
  const deletions = new SortedList<Keyed>(spillFile);
  const target = targetSpanning(items);
  if (target !== undefined) {
    for await (const { type, kv } of store.changes(target, options)) {
      if (type === "delete") deletions.push({ key: kv.message.key });
    }
  }
  const iterator = deletions[Symbol.iterator]();
  let next = iterator.next();
  return (key) => {
    while (!next.done && next.value.key < key) next = iterator.next();
    return !next.done && next.value.key === key;
  };
}

/** Returns the smallest range that contains some ascending keys, or undefined if there are none. */
function targetSpanning(items: Iterable<Keyed>): KeyTarget | undefined {
  let first: ByteString | undefined;
  let last: ByteString | undefined;
  for (const { key } of items) {
    first ??= key;
    last = key;
  }
  if (first === undefined || last === undefined) return undefined;
  return first === last ? toBytes(first) : between(toBytes(first), toBytes(keyAfter(last)));
}
