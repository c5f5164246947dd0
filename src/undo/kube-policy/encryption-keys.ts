/**
 * Finds the objects whose wanted versions kube-apiserver may no longer be able to read. Encryption is configured for each resource,
 * and the latest write of a resource shows its key. A value without encryption needs the provider `identity`, which can be removed
 * like any key.
 */

import { type HistoryStore, ignoringGaps, keySetOf, limitedTo, readChanges } from "../../history/index.ts";
import { type Decoder, folderOfKey, holdsObject, isSameEncryptionKey } from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { stateOf } from "../change-sets/cascades/object-state.ts";
import type { Candidate } from "./object-rules.ts";

/**
 * Returns the keys of the objects whose wanted versions are encrypted differently than the latest write of their resource.
 * @param since - The revisions from the first chosen change on.
 */
export async function readStaleObjects(
  store: HistoryStore,
  decoder: Decoder,
  writes: readonly Candidate[],
  since: Span,
): Promise<Set<ByteString>> {
  const stale = new Set<ByteString>();
  const open = Map.groupBy(writes, ({ step }) => folderOfKey(step.key));
  if (open.size === 0) return stale;
  const prefixes = [...open.keys()].filter((folder) => folder !== undefined);
  const keys = limitedTo(keySetOf({ prefixes }), await store.readableRanges());
  const query = { keys, ...since, only: "put", acceptsThinned: true } as const;
  const onMissing = ignoringGaps(
    "the plan reports later gaps, unless the object still has its chosen write, which is read here",
  );
  for await (const { changes } of readChanges(store, query, onMissing)) {
    for (const { key, after } of changes) {
      const folder = folderOfKey(key);
      if (!open.has(folder) || !holdsObject(key, after?.value)) continue;
      const latest = stateOf(decoder, after)?.encryptionKey;
      for (const { step, wanted } of open.get(folder) ?? [])
        if (!isSameEncryptionKey(wanted?.encryptionKey, latest)) stale.add(step.key);
      open.delete(folder);
    }
    if (open.size === 0) break;
  }
  return stale;
}
