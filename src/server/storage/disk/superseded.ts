/**
 * Finds the previous records of changed keys, for watch events with `prev_kv`. The compaction index (`G`
 * in layout.ts) lists each superseded record under the position of its successor. Two batched lookups
 * therefore serve many keys, whereas searching the old versions takes one iterator per key.
 */

import type { KeyPrefetchRequest, VersionedRecord } from "../engine.ts";
import { decodeGarbage, decodeRecord, garbageKind, type RecordPosition } from "./layout.ts";
import type { ReadPoint } from "./scan.ts";

/**
 * Reads previous versions of keys from RocksDB, for the requests that give the revision and sub-revision
 * (`nextSub`) of the write that replaced the version. The caller must look up the other requests by key,
 * including those whose replacing write is not in the database yet or has been compacted.
 */
export async function readSuperseded(
  { database, layout }: ReadPoint,
  readSet: readonly KeyPrefetchRequest[],
): Promise<Map<KeyPrefetchRequest, VersionedRecord>> {
  const hinted = readSet.flatMap((prefetch) => {
    const { revision, nextSub: sub } = prefetch;
    if (revision === undefined || sub === undefined) return [];
    const indexKey = layout.garbage({ modRevision: revision + 1, sub }, garbageKind.superseded);
    return [{ prefetch, revision, indexKey }];
  });
  const entries = await database.getMany(hinted.map(({ indexKey }) => indexKey));
  const located: { readonly prefetch: KeyPrefetchRequest; readonly position: RecordPosition }[] = [];
  for (const [i, { prefetch, revision }] of hinted.entries()) {
    const entry = entries[i];
    if (entry === undefined) continue;
    const position = decodeGarbage(entry);
    // If one revision changes a key twice, the second change supersedes a record that is too new.
    if (position.key === prefetch.key && position.modRevision <= revision)
      located.push({ prefetch, position });
  }
  const values = await database.getMany(located.map(({ position }) => layout.record(position)));
  const found = new Map<KeyPrefetchRequest, VersionedRecord>();
  for (const [i, { prefetch, position }] of located.entries()) {
    const value = values[i];
    if (value !== undefined) found.set(prefetch, decodeRecord(position, value));
  }
  return found;
}
