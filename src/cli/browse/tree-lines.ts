/** Draws a listing of keys as a tree. */

import { toBytes } from "../../lib/bytes.ts";
import { keyText } from "../output/escape.ts";
import { type HierarchyEntry, type Levels, subPrefixesOf } from "./hierarchy.ts";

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
