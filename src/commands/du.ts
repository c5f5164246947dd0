/** Implements `metastore du`, which shows the number and size of keys by sub-prefix. */

import { Flags } from "@oclif/core";
import { depthFlag, type Levels, separatorFlag, subPrefixesOf } from "../cli/browse/index.ts";
import {
  type Connected,
  ConnectedCommand,
  formatSize,
  impliedPrefixFlag,
  keyText,
  type Output,
  pointFlags,
  prefixArg,
  resolveRevision,
  toJsonField,
} from "../cli/framework/index.ts";
import { currentRevision } from "../cli/framework/input/points.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { withProgress } from "../cli/framework/terminal/progress.ts";
import type { CompactedError, Page } from "../client/index.ts";
import { type ByteString, fromBytes, toBytes } from "../lib/bytes.ts";
import { limits } from "../lib/limits.ts";

export default class Du extends ConnectedCommand {
  static override summary = "Show the number and size of keys by sub-prefix.";
  static override description =
    `The size is that of the keys and their values at one revision, without history or storage overhead. Every value under the prefix is read. The last row is the total for the prefix.

With --history, the size is that of all changes since the last compaction, including those of deleted keys. The rows are sorted by what they count towards the storage quota, which adds ${limits.recordOverheadBytes} bytes for each change. This shows which prefixes fill the store by being rewritten, and works while the store is full.

In a pipe, each line is BYTES<tab>COUNT<tab>PREFIX.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /registry/",
    "<%= config.bin %> <%= command.id %> /registry/ --depth 2 | sort -n | tail",
    "<%= config.bin %> <%= command.id %> --history --depth 2",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    depth: depthFlag("Number of levels of sub-prefixes to show. Default: 1."),
    separator: separatorFlag,
    history: Flags.boolean({
      description: "Measure the changes since the last compaction instead of the current keys.",
      exclusive: ["rev", "at"],
    }),
    ...pointFlags("Measure the keys as they were"),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    this.exitsOnBrokenPipe = true;
    const { args, flags } = await this.parse(Du);
    const out = this.outputFor(flags);
    const levels = {
      prefix: fromBytes(args.prefix ?? Buffer.alloc(0)),
      separator: flags.separator,
      depth: flags.depth ?? 1,
    };
    const { client, library } = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    if (flags.history) return printHistory({ client, library }, levels, out);
    this.pastRange = library.prefix(args.prefix ?? "");
    const listing = client.list(this.pastRange, {
      revision: (await resolveRevision(client, flags)) ?? 0,
    });
    const list = new ListPrinter(out, "prefixes");
    let revision = 0;
    await withProgress(out, "reading", async (progress) => {
      async function* pages() {
        for await (const page of listing.pages()) {
          if (revision === 0 && out.format === "table") await out.line(row("SIZE", "KEYS", "PREFIX"));
          revision = page.revision;
          progress.total = page.count;
          progress.advance(page.kvs.length);
          yield page;
        }
      }
      for await (const { prefix, keys, bytes } of usageOf(pages(), levels)) {
        const name = keyText(toBytes(prefix));
        const label = prefix === levels.prefix ? `${name} (total)`.trimStart() : name;
        const text =
          out.format === "table" ? row(formatSize(bytes), String(keys), label) : `${bytes}\t${keys}\t${name}`;
        progress.clear();
        await list.add({ ...toJsonField("prefix", toBytes(prefix)), keys, bytes }, text);
      }
    });
    await list.end({ revision });
    out.remark(`rev ${revision}`);
  }
}

async function printHistory(
  connected: Pick<Connected, "client" | "library">,
  levels: Levels,
  out: Output,
): Promise<void> {
  const to = await currentRevision(connected.client, connected.library.prefix(toBytes(levels.prefix)));
  const { from, tally } = await withProgress(out, "reading", (progress) =>
    historyUsage(connected, levels, to, () => progress.advance(1)),
  );
  const list = new ListPrinter(out, "prefixes");
  const rows = tally.rows();
  if (out.format === "table") await out.line(`  QUOTA  ${row("SIZE", "CHANGES", "KEY OR PREFIX")}`);
  for (const usage of rows) {
    const { prefix, changes, bytes } = usage;
    const quotaBytes = quotaBytesOf(usage);
    const name = keyText(toBytes(prefix));
    const label = usage === rows.at(-1) ? `${name} (total)`.trimStart() : name;
    const text =
      out.format === "table"
        ? `${formatSize(quotaBytes).padStart(7)}  ${row(formatSize(bytes), String(changes), label)}`
        : `${bytes}\t${changes}\t${name}`;
    await list.add({ ...toJsonField("prefix", toBytes(prefix)), changes, bytes, quotaBytes }, text);
  }
  await list.end({ fromRevision: from, toRevision: to, truncated: tally.isTruncated });
  if (tally.isTruncated)
    out.notice(
      "There are too many rows, so only the largest are shown, and their sizes are lower bounds. Use a lower --depth or another --separator.",
    );
  out.remark(`rev ${from}..${to}`);
}

/**
 * Formats one line of the output of `metastore du`. The column widths are fixed, so that each line can be
 * printed as soon as it is known.
 */
function row(size: string, keys: string, prefix: string): string {
  return `${size.padStart(7)}  ${keys.padStart(8)}  ${prefix}`;
}

/** The number and total size of the keys that start with `prefix`, as `du` reports them. */
interface Usage {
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
function quotaBytesOf({ changes, bytes }: HistoryUsage): number {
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
async function historyUsage(
  { client, library }: Pick<Connected, "client" | "library">,
  levels: Levels,
  to: number,
  onChange: () => void,
): Promise<{ readonly from: number; readonly tally: HistoryTally }> {
  // The change log has older changes, but they take no space in the store. With etcd, a user may be unable to look this up.
  const oldest = await client.oldest().catch(() => undefined);
  for (let from = Math.min(oldest?.revision ?? 1, to); ;) {
    const tally = new HistoryTally(levels);
    try {
      for await (const { kv } of client.changes(library.prefix(toBytes(levels.prefix)), { from, to })) {
        tally.add(kv.message.key, kv.message.value.length);
        onChange();
      }
      return { from, tally };
    } catch (error) {
      const { name, compactRevision } = error as CompactedError;
      if (name !== "CompactedError" || compactRevision <= from || compactRevision > to + 1) throw error;
      from = compactRevision;
    }
  }
}
