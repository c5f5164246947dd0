/** Implements `metastore ls`, which lists one level of keys like a directory. */

import { Flags } from "@oclif/core";
import {
  depthFlag,
  Hierarchy,
  type HierarchyEntry,
  type Levels,
  separatorFlag,
  subPrefixesOf,
} from "../cli/browse/index.ts";
import {
  ConnectedCommand,
  impliedPrefixFlag,
  keyText,
  pointFlags,
  prefixArg,
  resolveRevision,
} from "../cli/framework/index.ts";
import { keyLine } from "../cli/framework/output/escape.ts";
import type { JsonRecord } from "../cli/framework/output/json-records.ts";
import { jsonField } from "../cli/framework/output/key-json.ts";
import { type ListLayout, linesLayout, printList } from "../cli/framework/output/list-text.ts";
import type { Output } from "../cli/framework/output/output.ts";
import { readAhead } from "../cli/framework/output/read-ahead.ts";
import { fromBytes, toBytes } from "../lib/bytes.ts";

/** The default limit of a tree, which is held in memory until it is complete. */
const TREE_ENTRIES_MAX = 10_000;

export default class Ls extends ConnectedCommand {
  static override summary = "List the keys and sub-prefixes under a prefix.";
  static override description =
    `Keys that continue past the next separator are shown as one sub-prefix, which ends with the separator. The keys inside a sub-prefix are skipped, not read. All entries are from one revision.

Every command accepts a key as it is printed here. Control characters and the bytes of a binary key are printed as \\xNN. Any other backslash is part of the key. If it would be read as such an escape, it is printed as \\x5c.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> config/",
    "<%= config.bin %> <%= command.id %> config/ --tree --at 10m",
    "<%= config.bin %> <%= command.id %> user: --separator : --depth 2",
  ];
  static override args = { prefix: prefixArg };
  static override flags = {
    prefix: impliedPrefixFlag,
    depth: depthFlag("Number of levels to show. Default: 1, or all with --tree."),
    separator: separatorFlag,
    tree: Flags.boolean({
      description: 'Draw the entries as a tree. A key that ends with the separator is drawn as "".',
    }),
    limit: Flags.integer({
      description: `Maximum number of entries. Default: no limit, or ${TREE_ENTRIES_MAX} with --tree.`,
      helpValue: "<count>",
      min: 1,
    }),
    ...pointFlags("List the keys as they were"),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    this.exitsOnBrokenPipe = true;
    const { args, flags } = await this.parse(Ls);
    const out = this.outputFor(flags);
    const levels = {
      prefix: fromBytes(args.prefix ?? Buffer.alloc(0)),
      separator: flags.separator,
      depth: flags.depth ?? (flags.tree ? Number.POSITIVE_INFINITY : 1),
    };
    const connected = await this.connect(flags);
    this.pastRange = connected.library.prefix(args.prefix ?? "");
    const hierarchy = new Hierarchy(connected, levels, await resolveRevision(connected.client, flags));
    const limit = flags.limit ?? (flags.tree ? TREE_ENTRIES_MAX : undefined);
    let count = 0;
    let more = false;
    async function* pages(): AsyncGenerator<HierarchyEntry[]> {
      for await (const page of hierarchy.pages()) {
        const shown = limit === undefined ? page : page.slice(0, limit - count);
        count += shown.length;
        more = shown.length < page.length;
        yield shown;
        if (more) return;
      }
    }
    if (flags.tree && !out.isJson) {
      const tree = (await Array.fromAsync(pages())).flat();
      await out.line([keyText(toBytes(levels.prefix)) || ".", ...treeLines(tree, levels)].join("\n"));
    } else {
      const lastFields = () => ({ ...(limit === undefined ? {} : { more }), revision: hierarchy.revision });
      await printList(out, out.isTerminal ? pages() : readAhead(pages()), await layoutOf(out, lastFields));
    }
    if (more && out.format !== "json")
      out.notice(`Only the first ${limit} entries are shown. Use --depth, or raise --limit.`);
    out.remark(`${count} ${count === 1 ? "entry" : "entries"} · rev ${hierarchy.revision}`);
  }
}

/** @param lastFields - Returns the fields that follow the entries in a JSON or YAML document. */
async function layoutOf(out: Output, lastFields: () => JsonRecord): Promise<ListLayout<HierarchyEntry>> {
  if (!out.isJson) return linesLayout(({ path }) => `${keyLine(path)}\n`);
  if (out.isYaml) {
    const { toYaml } = await import("../lib/text/yaml.ts");
    const { yamlField } = await import("../cli/framework/output/key-yaml.ts");
    return {
      opening: "---\nentries:\n",
      separator: "",
      item: ({ type, path }) => `- type: ${type}\n${yamlField(type, path, "  ")}`,
      closing: () => toYaml(lastFields()),
      empty: () => `---\n${toYaml({ entries: [], ...lastFields() })}`,
    };
  }
  const style = { escapesControls: out.isTerminal || out.format === "json" };
  const record = ({ type, path }: HierarchyEntry) => `{"type":"${type}",${jsonField(type, path, style)}}`;
  if (out.format === "jsonl") return linesLayout((entry) => `${record(entry)}\n`);
  return {
    opening: '{"entries":[\n',
    separator: ",\n",
    item: record,
    closing: () => `\n],${JSON.stringify(lastFields()).slice(1)}\n`,
    empty: () =>
      `${JSON.stringify({ entries: [], ...lastFields() }, undefined, out.isTerminal ? 2 : undefined)}\n`,
  };
}

/**
 * Returns the lines that `ls --tree` prints below its root. `entries` must be in key order. A key that ends with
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
      nodes.push({ level, name: keyText(name) || '""' });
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
