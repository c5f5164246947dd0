/** Implements `metastore history`, which lists the changes of one key. */

import {
  ConnectedCommand,
  changesFlag,
  keyArg,
  keyNotFound,
  type Output,
  quotedKey,
  toEventRecord,
  toJsonField,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { authorText, noteText, timeField, timeText } from "../cli/framework/output/stamp-text.ts";
import {
  gapCommandError,
  type HistoryEntry,
  objectChangeText,
  PastStore,
  readHistory,
  reportStart,
  valueText,
} from "../cli/past/index.ts";
import type { Gap } from "../history/change-files/index.ts";
import { UsageError } from "../lib/errors.ts";

export default class History extends ConnectedCommand {
  static override summary = "List the changes of a key, newest first.";
  static override description =
    `Includes deletions and the values from before a deletion, also if the key does not exist now. In a pipe, prints one REVISION<TAB>TIME<TAB>PUT|DELETE<TAB>VALUE<TAB>AUTHOR<TAB>NOTE line per change. A missing time, author or note is "-", as it always is with etcd. For the keys under a prefix, use log.

A put that left the value and the lease as they were is marked "unchanged", in a pipe with a further field, and in JSON with isUnchanged. log and undo ignore such puts.

For a Kubernetes object, VALUE is its name, and a YAML diff follows the line of each PUT. The diff leaves out the status and masks Secrets. JSON output has the stored bytes, but valueHidden for a Secret, which get --rev reads.

Compacted changes are read from the change log. THINNED stands for a put of a busy key, or an unchanged put, whose value the log has dropped at its size limit, and ERASED for one whose value "compact --forget --match" has erased. If still older changes may be missing, a message on stderr says from which revision on the history is complete. With -o json, that revision is in the field compactRevision. Exits with code 3 if no change is found, and with code 8 if the change log has a gap.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/color",
    "<%= config.bin %> <%= command.id %> config/color --limit 5 -o jsonl",
  ];
  static override args = { key: keyArg };
  static override flags = {
    limit: wholeNumberFlag("Maximum number of changes to list. Default: 0 (no limit).", "<changes>"),
    changes: changesFlag,
  };

  protected override exitsOnBrokenPipe = true;

  protected override readsChangeLog = true;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(History);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    if (args.key.length === 0)
      throw new UsageError("the key is empty", "specify the key whose changes to list");
    const connected = await this.connect(flags);
    const printer = new ListPrinter(out, "changes");
    let count = 0;
    let authorWidth: number | undefined;
    const gaps: Gap[] = [];
    let more = false;
    // The diff of a change needs the version before it, which is read next.
    let newer: HistoryEntry | undefined;
    const printDiff = async (older?: HistoryEntry): Promise<void> => {
      const text = newer && !out.isJson && (await objectChangeText(newer, older, out));
      if (text) await out.bytes(text);
      newer = older;
    };
    for await (const item of readHistory(await PastStore.open(connected), args.key)) {
      if ("isStart" in item) {
        // A gap beyond the end of a full list hides nothing that was asked for.
        if (item.isStart || !flags.limit || count < flags.limit) gaps.push(item);
        continue;
      }
      await printDiff(item);
      more = count > 0 && count === flags.limit;
      if (more) break;
      authorWidth ??= Math.max(AUTHOR_WIDTH_MIN, authorText(item.stamp).length);
      if (count === 0 && out.format === "table")
        await out.line(toRow(["REV", "TIME", "AUTHOR", "CHANGE", "VALUE", "NOTE"], authorWidth));
      await printer.add(
        { ...changeRecord(args.key, item), ...(item.isUnchanged && { isUnchanged: true }), ...item.stamp },
        changeLine(out, item, authorWidth),
      );
      count += 1;
    }
    if (!more) await printDiff();
    const start = gaps.find(({ isStart }) => isStart);
    const compactRevision = start === undefined ? null : start.to + 1;
    const hasGap = gaps.some((gap) => gap !== start);
    if (start !== undefined && out.format !== "json") reportStart(out, start);
    if (count === 0 && !hasGap) {
      const earlier = start?.isBeforeGrant ? "need root or an earlier grant" : "have been compacted";
      const reason =
        compactRevision === null
          ? "has never existed"
          : `did not exist at any revision from ${compactRevision} on; earlier revisions ${earlier}`;
      const message = `key ${quotedKey(args.key)} ${reason}`;
      throw await keyNotFound(connected, { name: "history", key: args.key, parsed }, message);
    }
    await printer.end({ more, compactRevision });
    if (more) out.remark("older changes exist; raise --limit to see them");
    if (hasGap) throw gapCommandError(gaps);
  }
}

function changeRecord(key: Buffer, entry: HistoryEntry) {
  return entry.type === "thinned"
    ? {
        type: entry.type,
        ...toJsonField("key", key),
        modRevision: entry.revision,
        ...(entry.isErased && { isErased: true }),
      }
    : toEventRecord({ ...entry, previous: undefined });
}

function changeLine(out: Output, entry: HistoryEntry, authorWidth: number): string {
  const { type, revision, stamp, isUnchanged } = entry;
  const [change, value] =
    type === "thinned"
      ? [entry.isErased ? "ERASED" : "THINNED", ""]
      : [type.toUpperCase(), valueText(entry.kv)];
  if (out.format === "table") {
    const marked = isUnchanged ? `${value} (unchanged)`.trimStart() : value;
    return toRow(
      [String(revision), timeText(stamp), authorText(stamp), change, marked, noteText(stamp)],
      authorWidth,
    );
  }
  const fields = [revision, timeField(stamp), change, value, authorText(stamp), noteText(stamp) || "-"];
  return [...fields, ...(isUnchanged ? ["unchanged"] : [])].join("\t");
}

const AUTHOR_WIDTH_MIN = 12;

/** The widths depend only on the first row, because each change is printed as it is read. */
function toRow(cells: readonly string[], authorWidth: number): string {
  const columnWidths = [8, 20, authorWidth, 6, 16];
  return cells
    .map((cell, column) => cell.padEnd(columnWidths[column] ?? 0))
    .join("  ")
    .trimEnd();
}
