/** Finds the keys whose old values `compact --forget --match` would erase, so that the user can check the patterns first. */

import { KeyRange } from "../../client/index.ts";
import { keySetOf, Missing, readChanges } from "../../history/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { quotedKey } from "../framework/output/escape.ts";
import { readKeys } from "./past-state.ts";
import type { PastStore } from "./past-store.ts";

/**
 * Returns the matching keys that exist or have changes up to a revision, in ascending order, and the first pattern that matches none.
 * @throws CommandError (exit code 3) for such a pattern, if the history is complete. After a typing error, the secret would otherwise seem to be gone.
 */
export async function findMatchingKeys(
  store: PastStore,
  patterns: readonly ByteString[],
  revision: number,
): Promise<{ readonly keys: ByteString[]; readonly unmatched: ByteString | undefined }> {
  const keys = keySetOf({ match: patterns });
  const found = new Set<ByteString>();
  const missing = new Missing();
  const query = { keys, from: 1, to: revision, keysOnly: true, skipsRoutine: true };
  for await (const { changes } of readChanges(store, query, missing))
    for (const { key } of changes) found.add(key);
  for (const { key, rangeEnd } of keys.ranges) {
    const { pages } = await readKeys(store, new KeyRange(key, rangeEnd), {}, { keysOnly: true });
    for await (const page of pages)
      for (const { message } of page) if (keys.has(message.key)) found.add(message.key);
  }
  // The Raft log, a restored snapshot and other members can have a deleted key that this member's change log lacks.
  const mayLackKeys = missing.excluded.size > 0 || missing.gaps.length > 0;
  const sorted = [...found].sort();
  const unmatched = patterns.find((pattern) => !sorted.some(keySetOf({ match: [pattern] }).has));
  if (unmatched === undefined || mayLackKeys) return { keys: sorted, unmatched };
  throw new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    `no key matches ${quotedKey(toBytes(unmatched))}, now or in the change log; nothing was erased`,
    "a pattern must match the whole key, so end a prefix with *",
  );
}
