/** Sorts the keys of a large delete, such as those of a revoked lease, in time slices. */

import { type ByteString, EMPTY } from "../../../lib/bytes.ts";
import { SortedMap } from "../../util/sorted-map.ts";
import type { WriteSteps } from "./write-transaction.ts";

/**
 * Sorts the keys in ascending order and removes duplicates. Pauses periodically so that other work can run.
 */
export function* ascending(
  keys: readonly ByteString[],
  perSliceMax: number,
): WriteSteps<Iterable<ByteString>> {
  const sorted = new SortedMap<true>();
  for (const [i, key] of keys.entries()) {
    if (i > 0 && i % perSliceMax === 0) yield [];
    sorted.set(key, true);
  }
  return keysOf(sorted);
}

function* keysOf(sorted: SortedMap<true>): Generator<ByteString> {
  for (const cursor = sorted.seek(EMPTY); !cursor.isDone; cursor.advance()) yield cursor.key;
}
