/** Implements `metastore blame`, which shows the last change of each key under a prefix. */

import {
  ConnectedCommand,
  changesFlag,
  countText,
  impliedPrefixFlag,
  keyText,
  pointFlags,
  prefixArg,
  toJsonField,
} from "../cli/framework/index.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { authorText, noteText, timeText } from "../cli/framework/output/stamp-text.ts";
import { PastStore, readKeys, reportLateTimes, stampsOf } from "../cli/past/index.ts";
import { limits } from "../lib/limits.ts";
import { commandText } from "../lib/text/command-text.ts";

const headers = ["KEY", "REV", "TIME", "AUTHOR", "NOTE"];
/** Maximum width of a column. A longer cell shifts only the rest of its own row. */
const columnWidthMax = 60;

export default class Blame extends ConnectedCommand {
  static override summary = "Show who last changed each key under a prefix, when and why.";
  static override description =
    `Lists the keys in order, at one revision. The author, time and note of a key's current value survive compactions. For deleted keys and earlier changes, use log.

In a pipe, prints one KEY<TAB>REVISION<TAB>TIME<TAB>AUTHOR<TAB>NOTE line per key. A missing field is "-". etcd records no times, authors or notes.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/",
    "<%= config.bin %> <%= command.id %> config/ --at 1h -o jsonl",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    ...pointFlags("Show the keys as they were"),
    changes: changesFlag,
  };

  protected override exitsOnBrokenPipe = true;
  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Blame);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags, { maxResponseBytes: limits.bulkResponseBytesMax });
    // The present needs no recorder, whose directory this user may not be able to read.
    const store = await PastStore.open(flags.rev || flags.at ? connected : { client: connected.client });
    await reportLateTimes(out, store, flags.at);
    const range = connected.library.prefix(args.prefix ?? "");
    const { revision, pages } = await readKeys(store, range, flags, { keysOnly: true });
    const printer = new ListPrinter(out, "keys");
    const isTable = out.format === "table";
    // The rows are printed page by page, so a column can only become wider.
    let widths = headers.map((header) => header.length);
    const toRow = (cells: readonly string[]): string =>
      isTable
        ? cells
            .map((cell, column) => cell.padEnd(widths[column]!))
            .join("  ")
            .trimEnd()
        : cells.map((cell) => cell || "-").join("\t");
    let count = 0;
    for await (const kvs of pages) {
      const versions = kvs.map(({ key, revision }) => ({ key, revision }));
      const stamps = await stampsOf(store, kvs);
      const rows = versions.map(({ key, revision }, index) => {
        const stamp = stamps[index]!;
        const time = isTable ? timeText(stamp) : (stamp.time ?? "");
        return [keyText(key), String(revision), time, authorText(stamp), noteText(stamp)];
      });
      widths = widths.map((width, column) =>
        Math.min(columnWidthMax, Math.max(width, ...rows.map((row) => row[column]!.length))),
      );
      if (isTable && count === 0 && rows.length > 0) await out.line(toRow(headers));
      for (const [index, { key, revision }] of versions.entries())
        await printer.add({ ...toJsonField("key", key), revision, ...stamps[index] }, toRow(rows[index]!));
      count += rows.length;
    }
    await printer.end({ revision });
    out.remark(`${countText(count, "key")} · rev ${revision}`);
    if (count === 0 && args.prefix?.length) {
      out.remark(`to look for deleted keys: ${commandText("log", args.prefix)}`);
    }
  }
}
