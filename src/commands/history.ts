/** Implements `metastore history`, which lists the changes of one key. */

import {
  CommandError,
  ConnectedCommand,
  countText,
  exitCode,
  keyArg,
  keyText,
  type Output,
  quotedKey,
  shellWord,
  toEventRecord,
  toLine,
  wholeNumberFlag,
} from "../cli/index.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import { authorText, noteText, timeText } from "../cli/output/stamp-text.ts";
import type { HistoryChange, KeyTarget, Namespace } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { type JsonStamp, toJsonStamp } from "../lib/rest/stamp.ts";

export default class History extends ConnectedCommand {
  static override summary = "List the changes of a key, newest first.";
  static override description =
    `Includes deletions and the values from before a deletion, also if the key does not exist now. In a pipe, prints one REVISION<TAB>TIME<TAB>PUT|DELETE<TAB>VALUE<TAB>AUTHOR<TAB>NOTE line per change. A missing time, author or note is "-", as it always is with etcd. For the keys under a prefix, use log.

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
    const { client, library } = await this.connect(flags);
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
      if (count === 0 && out.format === "table")
        await out.line(toRow(["REV", "TIME", "AUTHOR", "CHANGE", "VALUE", "NOTE"]));
      const stamp = { ...toJsonStamp(item.stamp), ...(item.time && { time: item.time.toISOString() }) };
      const record = { ...toEventRecord({ ...item, previous: undefined }), ...stamp };
      await printer.add(record, changeLine(out, item, stamp));
      count += 1;
    }
    if (count === 0) throw await notFound(client, library.prefix(args.key), args.key, compactRevision);
    await printer.end({ more, compactRevision });
    if (more) out.remark("older changes exist; raise --limit to see them");
    if (compactRevision !== null && out.format !== "json")
      out.notice(`The store is compacted, so changes before revision ${compactRevision} may be missing.`);
  }
}

function changeLine(out: Output, { type, revision, kv }: HistoryChange, stamp: JsonStamp): string {
  const change = [type.toUpperCase(), toLine(kv.value)];
  if (out.format === "table")
    return toRow([String(revision), timeText(stamp), authorText(stamp), ...change, noteText(stamp)]);
  return [revision, stamp.time ?? "-", ...change, authorText(stamp), noteText(stamp) || "-"].join("\t");
}

/** The column widths of `metastore history`. They are fixed, because each change is printed as it is read. */
const columnWidths = [8, 20, 12, 6, 16];

function toRow(cells: readonly string[]): string {
  return cells
    .map((cell, column) => cell.padEnd(columnWidths[column] ?? 0))
    .join("  ")
    .trimEnd();
}

/** Returns the error for a key without changes. The user may have meant the keys in `range`, which start with it. */
async function notFound(
  store: Namespace,
  range: KeyTarget,
  key: Buffer,
  compactRevision: number | null,
): Promise<CommandError> {
  // The user may have permission to read only the key itself.
  const { count } = await store.kv.range(range, { countOnly: true }).catch(() => ({ count: 0 }));
  let reason = "has never existed";
  if (count > 0) reason = `is not a key, but the prefix of ${countText(count, "key")}`;
  else if (compactRevision !== null)
    reason = `did not exist at any revision from ${compactRevision} on; earlier revisions have been compacted`;
  const hint = `to list the changes under this prefix, run: metastore log ${shellWord(keyText(key))}`;
  const message = `${count > 0 ? "" : "key "}${quotedKey(key)} ${reason}`;
  return new CommandError("NOT_FOUND", exitCode.notFound, message, hint);
}
