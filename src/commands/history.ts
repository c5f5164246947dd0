/** Implements `metastore history`, which lists the changes of one key. */

import {
  CommandError,
  ConnectedCommand,
  exitCode,
  keyArg,
  type Output,
  quotedKey,
  toEventRecord,
  toLine,
  wholeNumberFlag,
} from "../cli/index.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import type { HistoryChange } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";

export default class History extends ConnectedCommand {
  static override summary = "List the changes of a key, newest first.";
  static override description =
    `Includes deletions and the values from before a deletion, also if the key does not exist now. In a pipe, prints one REVISION<TAB>TIME<TAB>PUT|DELETE<TAB>VALUE line per change. The time is "-" if it is unknown, as it always is with etcd.

If the store has been compacted, a message on stderr says from which revision on the history is complete. With -o json, that revision is in the field compactRevision. Exits with code 3 if no change is found.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /config/color",
    "<%= config.bin %> <%= command.id %> /config/color --limit 5 -o jsonl",
  ];
  static override args = { key: keyArg };
  static override flags = {
    limit: wholeNumberFlag("Maximum number of changes to list. Default: 0 (no limit).", "<changes>"),
  };

  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(History);
    const out = this.outputFor(flags);
    if (args.key.length === 0)
      throw new UsageError("the key is empty", "specify the key whose changes to list");
    const { client } = await this.connect(flags);
    const printer = new ListPrinter(out, "changes");
    let count = 0;
    let compactRevision: number | null = null;
    let more = false;
    for await (const item of client.history(args.key)) {
      if (item.type === "compacted") {
        compactRevision = item.revision;
        break;
      }
      more = count > 0 && count === flags.limit;
      if (more) break;
      if (count === 0 && out.format === "table") await out.line(toRow(["REV", "TIME", "CHANGE", "VALUE"]));
      const time = item.time?.toISOString();
      await printer.add({ ...toEventRecord({ ...item, previous: undefined }), time }, changeLine(out, item));
      count += 1;
    }
    if (count === 0) throw notFound(args.key, compactRevision);
    await printer.end({ more, compactRevision });
    if (more) out.remark("older changes exist; raise --limit to see them");
    if (compactRevision !== null && out.format !== "json")
      out.notice(`The store is compacted, so changes before revision ${compactRevision} may be missing.`);
  }
}

function changeLine(out: Output, { type, revision, time, kv }: HistoryChange): string {
  const cells = [String(revision), time?.toISOString() ?? "-", type.toUpperCase()];
  if (type === "put") cells.push(toLine(kv.value));
  return out.format === "table" ? toRow(cells) : cells.join("\t");
}

/** The column widths of `metastore history`. They are fixed, because each change is printed as it is read. */
const columnWidths = [8, 24, 6];

function toRow(cells: readonly string[]): string {
  return cells.map((cell, column) => cell.padEnd(columnWidths[column] ?? 0)).join("  ");
}

function notFound(key: Buffer, compactRevision: number | null): CommandError {
  const reason =
    compactRevision === null
      ? "has never existed"
      : `did not exist at any revision from ${compactRevision} on; earlier revisions have been compacted`;
  return new CommandError("NOT_FOUND", exitCode.notFound, `key ${quotedKey(key)} ${reason}`);
}
