/** The reads with which `import` and `mirror` plan. They need permission only for the keys concerned. */

import {
  type CallOptions,
  failureOf,
  type KeyTarget,
  type KeyValue,
  type Namespace,
  pointOf,
  readKeys,
} from "../../client/index.ts";
import type { ClusterPoint } from "../../history/index.ts";
import { inBatches, type Keyed } from "../../plan/index.ts";

/** Returns the cluster's ID, its timeline and its current revision. Read permission for `target` is sufficient. */
export async function readBase(
  store: Namespace,
  target: KeyTarget,
  options?: CallOptions,
): Promise<ClusterPoint> {
  return pointOf((await store.kv.range(target, { ...options, countOnly: true })).header);
}

/** Returns the state of each key, now or at `revision`. The result is undefined for a key that does not exist. */
export async function readKeyValues(
  store: Namespace,
  items: readonly Keyed[],
  { revision = 0, ...options }: { readonly revision?: number } & CallOptions = {},
): Promise<(KeyValue | undefined)[]> {
  const states: (KeyValue | undefined)[] = [];
  const read = async (batch: readonly Keyed[]): Promise<void> => {
    const keys = batch.map(({ key }) => key);
    states.push(...(await readKeys(store.kv, keys, revision, options)));
  };
  await inBatches(failureOf, items, ({ key }) => key.length, read);
  return states;
}
