/** Measures which keys the uncompacted history belongs to, for `du --history`. */

import type { CompactedError } from "../../client/index.ts";
import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import { limits } from "../../lib/limits.ts";
import type { Connected } from "../base-command.ts";
import { type Levels, subPrefixesOf } from "./hierarchy.ts";

/** Memory for the rows, in bytes, and the memory of one row besides its key or prefix. */
const ROWS_BYTES_MAX = 16_000_000;
const ROW_BYTES = 150;

/** The changes of a key, or of all keys under a prefix. */
export interface HistoryUsage {
  readonly prefix: ByteString;
  changes: number;
  /** Total length of the keys and values of the changes. */
  bytes: number;
}

/** Returns what the changes count towards MetaStore's storage quota, apart from their notes. */
export function quotaBytesOf({ changes, bytes }: HistoryUsage): number {
  return bytes + changes * limits.recordOverheadBytes;
}

/** Adds up changes by key or prefix in bounded memory. If there are too many rows, it drops the smallest. */
export class HistoryTally {
  /** Whether rows were dropped. The remaining rows may then be too small, but the total is exact. */
  isTruncated = false;
  readonly #levels: Levels;
  readonly #rowsBytesMax: number;
  readonly #total: HistoryUsage;
  readonly #rows = new Map<ByteString, HistoryUsage>();
  #rowsBytes = 0;

  constructor(levels: Levels, rowsBytesMax = ROWS_BYTES_MAX) {
    this.#levels = levels;
    this.#rowsBytesMax = rowsBytesMax;
    this.#total = { prefix: levels.prefix, changes: 0, bytes: 0 };
  }

  add(key: ByteString, valueBytes: number): void {
    const prefix = subPrefixesOf(key, this.#levels)[this.#levels.depth - 1] ?? key;
    for (const usage of [this.#rows.get(prefix) ?? this.#addRow(prefix), this.#total]) {
      usage.changes++;
      usage.bytes += key.length + valueBytes;
    }
  }

  /** Returns the usage of each entry that `ls` would show at that depth, smallest first, and then the total. */
  rows(): HistoryUsage[] {
    return [...this.#sorted(), this.#total];
  }

  #sorted(): HistoryUsage[] {
    return [...this.#rows.values()].sort((left, right) => quotaBytesOf(left) - quotaBytesOf(right));
  }

  #addRow(prefix: ByteString): HistoryUsage {
    if (this.#rowsBytes >= this.#rowsBytesMax) {
      this.isTruncated = true;
      for (const { prefix: dropped } of this.#sorted()) {
        if (this.#rowsBytes <= this.#rowsBytesMax / 2) break;
        this.#rows.delete(dropped);
        this.#rowsBytes -= ROW_BYTES + dropped.length;
      }
    }
    // A slice of a string would keep the whole key in memory.
    const row = { prefix: fromBytes(toBytes(prefix)), changes: 0, bytes: 0 };
    this.#rows.set(row.prefix, row);
    this.#rowsBytes += ROW_BYTES + prefix.length;
    return row;
  }
}

/** Streams all changes from the oldest available revision up to `to`, including those of deleted keys. */
export async function historyUsage(
  { client, library }: Pick<Connected, "client" | "library">,
  levels: Levels,
  to: number,
  onChange: () => void,
): Promise<{ readonly from: number; readonly tally: HistoryTally }> {
  for (let from = 1; ; ) {
    const tally = new HistoryTally(levels);
    try {
      for await (const { kv } of client.changes(library.prefix(toBytes(levels.prefix)), { from, to })) {
        tally.add(kv.message.key, kv.message.value.length);
        onChange();
      }
      return { from, tally };
    } catch (error) {
      const { name, compactRevision } = error as CompactedError;
      if (name !== "CompactedError" || compactRevision <= from || compactRevision > to) throw error;
      from = compactRevision;
    }
  }
}
