/** Defines which versions `compact --forget` has erased. */

import type { ByteString } from "../lib/text/byte-string.ts";
import { keySetOf } from "./key-set.ts";

/** A request to erase the values that were replaced or deleted up to a revision. */
export interface Erasure {
  readonly revision: number;
  /** The keys, as a pattern of `KeyFilter`. Their changes stay in the log. Without a pattern, all changes are erased as a whole. */
  readonly pattern?: ByteString;
}

/** Returns the erasures that a `forget` command asks for. */
export function erasuresOf(request: {
  readonly revision: number;
  readonly patterns: readonly ByteString[];
}): Erasure[] {
  const { revision, patterns } = request;
  return patterns.length === 0 ? [{ revision }] : patterns.map((pattern) => ({ revision, pattern }));
}

/**
 * Returns a function that gives the revision up to which a key is erased, or 0. A version is erased if it was replaced or deleted at
 * or before that revision.
 */
export function erasedRevisionsOf(erasures: readonly Erasure[]): (key: ByteString) => number {
  const newestFirst = erasures
    .map(({ revision, pattern }) => ({
      revision,
      keys: keySetOf({ match: pattern === undefined ? [] : [pattern] }),
    }))
    .sort((left, right) => right.revision - left.revision);
  return (key) => newestFirst.find(({ keys }) => keys.has(key))?.revision ?? 0;
}
