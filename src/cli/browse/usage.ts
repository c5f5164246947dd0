/** Adds up the number and size of the keys under each directory-like prefix, for `du`. */

import type { Page } from "../../client/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { type Levels, subPrefixesOf } from "./hierarchy.ts";

/** The number and total size of the keys that start with `prefix`, as `du` reports them. */
export interface Usage {
  readonly prefix: ByteString;
  keys: number;
  /** Total length of the keys and their current values. */
  bytes: number;
}

/**
 * Yields the number and size of the keys under each directory-like prefix, in the order of Unix `du`: `a/b/`
 * before `a/`, and the requested prefix last. The keys arrive sorted, so only the totals for the prefixes of
 * the current key are held in memory.
 */
export async function* usageOf(pages: AsyncIterable<Page>, levels: Levels): AsyncGenerator<Usage> {
  const open: Usage[] = [{ prefix: levels.prefix, keys: 0, bytes: 0 }];
  for await (const page of pages) {
    for (const { message } of page.kvs) {
      while (!message.key.startsWith(open.at(-1)!.prefix)) yield open.pop()!;
      const entered = subPrefixesOf(message.key, levels).slice(open.length - 1);
      for (const prefix of entered) open.push({ prefix, keys: 0, bytes: 0 });
      for (const usage of open) {
        usage.keys++;
        usage.bytes += message.key.length + message.value.length;
      }
    }
  }
  yield* open.reverse();
}
