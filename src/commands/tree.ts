/** Implements `metastore tree`, which draws the keys under a prefix as a tree. */

import { Flags } from "@oclif/core";
import { type HierarchyEntry, type Levels, subPrefixesOf } from "../cli/browse/hierarchy.ts";
import { depthFlag, Hierarchy, prefixArg, separatorFlag, toEntryRecord } from "../cli/browse/index.ts";
import { ConnectedCommand, wholeNumberFlag } from "../cli/index.ts";
import { toLine } from "../cli/output/escape.ts";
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

/**
 * Returns the lines that `tree` prints below its root. `entries` must be in key order. A key that ends with
 * the separator, such as `a/`, has an empty name inside `a/`, which is drawn as `""`.
 */
export function treeLines(entries: readonly HierarchyEntry[], levels: Levels): string[] {
  const nodes: { level: number; name: string }[] = [];
  let open: readonly string[] = [];
  for (const { type, path } of entries) {
    const parents = subPrefixesOf(path, levels);
    for (const [level, each] of (type === "key" ? [...parents, path] : parents).entries()) {
      if (level < parents.length && each === open[level]) continue;
      const name = toBytes(each).subarray((parents[level - 1] ?? levels.prefix).length);
      nodes.push({ level, name: toLine(name) || '""' });
    }
    open = parents;
  }
  // A node's branch depends on whether a sibling follows, so the lines are built from the last to the first.
  const hasSibling: boolean[] = [];
  const lines = nodes.reverse().map(({ level, name }) => {
    const trunk = Array.from({ length: level }, (_, above) => (hasSibling[above] ? "│   " : "    ")).join("");
    const branch = hasSibling[level] ? "├── " : "└── ";
    hasSibling.length = level;
    hasSibling[level] = true;
    return trunk + branch + name;
  });
  return lines.reverse();
}
