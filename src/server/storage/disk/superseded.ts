/**
 * Looks up in RocksDB the previous values of many changed keys at once, for watch events with `prev_kv`. It
 * uses the index of obsolete versions that exists for compaction (`G` in layout.ts), which maps each write to
 * the version that it replaced. That is much faster than opening one iterator per key.
 */

import type { KeyPrefetchRequest, VersionedRecord } from "../engine.ts";
import { decodeGarbage, decodeRecord, garbageKind, type RecordPosition } from "./layout.ts";
import type { ReadPoint } from "./scan.ts";

/**
 * Reads from RocksDB the key versions that given writes replaced. Only requests that identify the replacing
 * write (with `nextSub`) can be served. The caller must look up any request that is missing from the result by
 * its key.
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
