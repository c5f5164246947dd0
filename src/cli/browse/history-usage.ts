/** Measures which keys the uncompacted history belongs to, for `du --history`. */

import type { CompactedError } from "../../client/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import type { Connected } from "../base-command.ts";
import { type Levels, subPrefixesOf } from "./hierarchy.ts";

/** The changes of a key, or of all keys under a prefix. */
export interface HistoryUsage {
  readonly prefix: ByteString;
  changes: number;
  /** Total length of the keys and values of the changes. */
  bytes: number;
}

/**
 * Reads all changes from the oldest available revision up to `to`. Returns the usage of each entry that `ls` would
 * show at that depth, smallest first, and then the total. The entries include deleted keys.
 */
export async function historyUsage(
  { client, library }: Pick<Connected, "client" | "library">,
  levels: Levels,
  to: number,
  onChange: () => void,
): Promise<{ readonly from: number; readonly rows: HistoryUsage[] }> {
  for (let from = 1; ; ) {
    const total = { prefix: levels.prefix, changes: 0, bytes: 0 };
    const entries = new Map<ByteString, HistoryUsage>();
    try {
      for await (const { kv } of client.changes(library.prefix(toBytes(levels.prefix)), { from, to })) {
        const { key, value } = kv.message;
        const prefix = subPrefixesOf(key, levels)[levels.depth - 1] ?? key;
        if (!entries.has(prefix)) entries.set(prefix, { prefix, changes: 0, bytes: 0 });
        for (const usage of [entries.get(prefix)!, total]) {
          usage.changes++;
          usage.bytes += key.length + value.length;
        }
        onChange();
      }
      return {
        from,
        rows: [...[...entries.values()].sort((left, right) => left.bytes - right.bytes), total],
      };
    } catch (error) {
      const { name, compactRevision } = error as CompactedError;
      if (name !== "CompactedError" || compactRevision <= from || compactRevision > to) throw error;
      from = compactRevision;
    }
  }
}
