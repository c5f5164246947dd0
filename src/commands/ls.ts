/** Implements `metastore ls`, which lists one level of keys like a directory. */

import { depthFlag, Hierarchy, prefixArg, separatorFlag, toEntryRecord } from "../cli/browse/index.ts";
import { ConnectedCommand, toLine, wholeNumberFlag } from "../cli/index.ts";
import { ListPrinter } from "../cli/output/list-printer.ts";
import { fromUtf8, toBytes } from "../lib/bytes.ts";

export default class Ls extends ConnectedCommand {
  static override summary = "List the keys and sub-prefixes under a prefix.";
  static override description =
    "Keys that continue past the next separator are shown as one sub-prefix, which ends with the separator. The keys inside a sub-prefix are skipped, not read. All entries are from one revision.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> /config/",
    "<%= config.bin %> <%= command.id %> user: --separator : --depth 2",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    depth: depthFlag("Number of levels to show. Default: 1."),
    separator: separatorFlag,
    rev: wholeNumberFlag("List the keys as they were at this revision.", "<revision>"),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    this.exitsOnBrokenPipe = true;
    const { args, flags } = await this.parse(Ls);
    const out = this.outputFor(flags);
    const levels = {
      prefix: fromUtf8(args.prefix ?? ""),
      separator: flags.separator,
      depth: flags.depth ?? 1,
    };
    const hierarchy = new Hierarchy(await this.connect(flags), levels, flags.rev);
    const list = new ListPrinter(out, "entries");
    let count = 0;
    for await (const entry of hierarchy.entries()) {
      await list.add(toEntryRecord(entry), toLine(toBytes(entry.path)));
      count++;
    }
    await list.end({ revision: hierarchy.revision });
    out.remark(`${count} ${count === 1 ? "entry" : "entries"} · rev ${hierarchy.revision}`);
  }
}
