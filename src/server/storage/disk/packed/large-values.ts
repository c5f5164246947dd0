/**
 * Reads the newest records of keys together with their large values. A large value is stored only in `R`, and the
 * key's entry in `N` refers to it by its position (see ../layout.ts).
 *
 * The value is looked up after the entry, in a later state of the database. A compaction cannot remove a record in
 * between that the read needs, because it waits for reads at older revisions (I4 in ../record-store.ts).
 * Never decode an entry that a layer overrides: the read does not need its value, so the value may be gone.
 */

import type { DiskDatabase, DiskIterator, DiskPair } from "../database.ts";
import { type DiskLayout, decodeNewestPosition, referencedBytesOf } from "../layout.ts";

/** A pair from `N`. Pass `value` and `referenced` to decodeNewest(). */
export interface NewestPair extends DiskPair {
  readonly referenced?: Buffer | undefined;
}

/** Returns, for each value from `N`, the value from `R` that it refers to, if any. */
export async function readReferenced(
  database: DiskDatabase,
  layout: DiskLayout,
  entries: readonly (Buffer | undefined)[],
): Promise<(Buffer | undefined)[]> {
  const references = entries.filter(isReference);
  if (references.length === 0) return [];
  const found = await database.getMany(references.map((entry) => layout.record(decodeNewestPosition(entry))));
  let at = 0;
  return entries.map((entry) => (isReference(entry) ? found[at++] : undefined));
}

function isReference(entry: Buffer | undefined): entry is Buffer {
  return entry !== undefined && referencedBytesOf(entry) > 0;
}

/** Wraps an iterator over `N` so that it returns `NewestPair`s. Its size limit includes the large values. */
export function withLargeValues(
  database: DiskDatabase,
  layout: DiskLayout,
  iterator: DiskIterator,
): DiskIterator {
  let ahead: DiskPair[] = [];
  return {
    next: async (countMax, sizeBytesMax = Number.POSITIVE_INFINITY): Promise<NewestPair[]> => {
      if (ahead.length === 0) ahead = await iterator.next(countMax, sizeBytesMax);
      let count = 0;
      let sizeBytes = 0;
      while (count < Math.min(countMax, ahead.length) && sizeBytes < sizeBytesMax)
        sizeBytes += referencedBytesOf((ahead[count++] as DiskPair).value);
      const page = ahead.splice(0, count);
      if (sizeBytes === 0) return page;
      const entries = page.map(({ value }) => value);
      const referenced = await readReferenced(database, layout, entries);
      return page.map(({ key, value }, at) => ({ key, value, referenced: referenced[at] }));
    },
    close: () => iterator.close(),
  };
}
