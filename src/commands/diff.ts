/** Implements `metastore diff`, which compares the keys under a prefix at two revisions. */

import { Flags } from "@oclif/core";
import {
  currentRevision,
  differenceRecord,
  diffText,
  explainCompacted,
  parseRevisionRange,
  revisionSince,
} from "../cli/history/index.ts";
import {
  type Connected,
  ConnectedCommand,
  impliedPrefixFlag,
  keyText,
  type Output,
  prefixArg,
  timeFlag,
  timeHelp,
} from "../cli/index.ts";
import { withLastChanges } from "../cli/log/diff-stamps.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import { byText, revisionText } from "../cli/output/stamp-text.ts";
import { withProgress } from "../cli/terminal/progress.ts";
import type { KeyTarget, MetaStoreError } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

export default class Diff extends ConnectedCommand {
  static override summary = "Show how the keys under a prefix have changed.";
  static override description =
    `Compares two states and prints a unified diff of each key whose value or lease differs, after a line with the author of its last change. Changes between the two states that cancel out are not shown. Exits with code 0 whether or not there are differences, and with code 8 if a state has been compacted.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /config/ --since 1h",
    "<%= config.bin %> <%= command.id %> /config/ --rev 100..200",
    "<%= config.bin %> <%= command.id %> --rev 100 --keys",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    rev: Flags.string({
      description: "Compare revision A with revision B, or with the present if B is omitted.",
      helpValue: "<A[..B]>",
      exclusive: ["since"],
    }),
    since: timeFlag({ description: `Compare with the state at this time. ${timeHelp}`, aliases: ["at"] }),
    keys: Flags.boolean({ description: "Print only ADDED, CHANGED or REMOVED and the key." }),
  };

  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Diff);
    const out = this.outputFor(flags);
    const range = flags.rev === undefined ? undefined : parseRevisionRange(flags.rev, "--rev");
    const start = flags.since ?? range?.from;
    if (start === undefined)
      throw new UsageError(
        "diff needs an earlier revision or time to compare with",
        "add --rev 100..200 or --since 1h",
      );
    const connected = await this.connect(flags, { responseBytesMax: limits.bulkResponseBytesMax });
    const { client, library } = connected;
    const target = library.prefix(args.prefix ?? "");
    try {
      const from = typeof start === "number" ? start : await revisionSince(client, target, start);
      const to = range?.to ?? (await currentRevision(client, target));
      await printDiff(connected, target, out, { from, to, isKeysOnly: flags.keys });
    } catch (error) {
      await explainCompacted(client, error as MetaStoreError);
    }
  }
}

async function printDiff(
  connected: Connected,
  target: KeyTarget,
  out: Output,
  { from, to, isKeysOnly }: { from: number; to: number; isKeysOnly: boolean },
): Promise<void> {
  const printer = new ListPrinter(out, "changes");
  const counts = { added: 0, changed: 0, removed: 0 };
  await withProgress(out, "comparing", async (progress) => {
    const onProgress = (keys: number): void => progress.advance(keys);
    const differences = connected.client.diff(target, { from, to, onProgress });
    // Scripts split the lines of --keys, so those have no author.
    const isWanted = !isKeysOnly || out.format !== "simple";
    for await (const [each, last] of withLastChanges(connected, differences, { from, to, isWanted })) {
      counts[each.type] += 1;
      if (out.isTerminal) progress.clear();
      if (out.isJson || isKeysOnly) {
        const cells = [each.type.toUpperCase(), keyText(each.key), byText(last ?? {})];
        await printer.add(
          { ...differenceRecord(each, isKeysOnly), ...last },
          cells.filter(Boolean).join("\t"),
        );
        continue;
      }
      const heading = last?.authorKind ? `Last change: ${revisionText(last.revision, last)}\n` : "";
      await out.bytes(heading + diffText(each, { from, to, isColored: out.isColored }));
    }
  });
  await printer.end({ fromRevision: from, toRevision: to, counts });
  out.remark(
    `${counts.added} added, ${counts.changed} changed, ${counts.removed} removed · rev ${from}..${to}`,
  );
}
