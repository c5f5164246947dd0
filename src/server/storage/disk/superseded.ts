/**
 * Looks up in RocksDB the previous values of many changed keys at once, for watch events with `prev_kv`. It
 * uses the index of obsolete versions that exists for compaction (`G` in layout.ts), which maps each write to
 * the version that it replaced. That is much faster than opening one iterator per key.
 */

import type { KeyPrefetchRequest, VersionedRecord } from "../engine.ts";
import { decodeGarbage, decodeRecord, type Garbage, garbageKind } from "./layout.ts";
import type { ReadPoint } from "./scan.ts";

/**
 * Reads from RocksDB the key versions that given writes replaced, in two database calls. Only requests that
 * identify the replacing write (with `nextSub`) can be served.
 *
 * @param admit - Called in order for each version that was located, with the index of its request, before any
 *   value is read. If it returns false, that version is not read.
 * @returns One element per request. If it is undefined, the caller must look up the request by its key.
 */
export async function readSuperseded(
  { database, layout }: ReadPoint,
  readSet: readonly KeyPrefetchRequest[],
  admit: (index: number, version: Garbage) => boolean,
): Promise<(VersionedRecord | undefined)[]> {
  const entries = await getSome(readSet, ({ revision, nextSub: sub }) =>
    revision === undefined || sub === undefined
      ? undefined
      : layout.garbage({ modRevision: revision + 1, sub }, garbageKind.superseded),
  );
  const versions = entries.map((entry, index) => {
    if (entry === undefined) return undefined;
    const version = decodeGarbage(entry);
    const { key, revision = 0 } = readSet[index] as KeyPrefetchRequest;
    // If one revision changes a key twice, the second change supersedes a record that is too new.
    return version.key === key && version.modRevision <= revision && admit(index, version)
      ? version
      : undefined;
  });
  const values = await getSome(versions, (version) => version && layout.record(version));
  return values.map((value, index) => value && decodeRecord(versions[index] as Garbage, value));

  /**
   * Reads the database key of each item in one call. The result is undefined for an item that has no key or whose
   * key is not found.
   */
  async function getSome<T>(items: readonly T[], keyOf: (item: T) => Buffer | undefined) {
    const keys = items.map(keyOf);
    const found = await database.getMany(keys.filter((key) => key !== undefined));
    let at = 0;
    return keys.map((key) => key && found[at++]);
  }
}
