/** Implements `metastore tree`, which draws the keys under a prefix as a tree. */

import { Flags } from "@oclif/core";
import {
  depthFlag,
  Hierarchy,
  type HierarchyEntry,
  prefixArg,
  separatorFlag,
  toEntryRecord,
  treeLines,
} from "../cli/browse/index.ts";
import { ConnectedCommand, toLine, wholeNumberFlag } from "../cli/index.ts";
import { fromUtf8, toBytes } from "../lib/bytes.ts";

export default class Tree extends ConnectedCommand {
  static override summary = "Show the keys under a prefix as a tree.";
  static override description =
    'Names that end with the separator are sub-prefixes. A key that itself ends with the separator is shown as "". The JSON and YAML formats list the leaves of the tree, as ls does.';
  static override examples = [
    "<%= config.bin %> <%= command.id %> /config/",
    "<%= config.bin %> <%= command.id %> --depth 2",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    depth: depthFlag("Number of levels to show. Default: all."),
    limit: Flags.integer({
      description: "Maximum number of leaves to show.",
      helpValue: "<count>",
      min: 1,
      default: 10_000,
    }),
    separator: separatorFlag,
    rev: wholeNumberFlag("Show the keys as they were at this revision.", "<revision>"),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    this.exitsOnBrokenPipe = true;
    const { args, flags } = await this.parse(Tree);
    const out = this.outputFor(flags);
    const depth = flags.depth ?? Number.POSITIVE_INFINITY;
    const levels = { prefix: fromUtf8(args.prefix ?? ""), separator: flags.separator, depth };
    const hierarchy = new Hierarchy(await this.connect(flags), levels, flags.rev);
    const entries: HierarchyEntry[] = [];
    let more = false;
    for await (const entry of hierarchy.entries()) {
      more = entries.length === flags.limit;
      if (more) break;
      entries.push(entry);
    }
    const { revision } = hierarchy;
    if (out.format === "json") return out.json({ entries: entries.map(toEntryRecord), more, revision });
    if (out.format === "jsonl") for (const entry of entries) await out.record(toEntryRecord(entry));
    else await out.line([toLine(toBytes(levels.prefix)) || ".", ...treeLines(entries, levels)].join("\n"));
    if (more) out.notice(`Only the first ${flags.limit} leaves are shown. Use --depth, or raise --limit.`);
    out.remark(`rev ${revision}`);
  }
}
