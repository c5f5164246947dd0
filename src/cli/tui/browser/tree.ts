/** Reads the rows of the key tree near the cursor, and merges them into the rows that were read before. */

import type { ByteString } from "../../../lib/bytes.ts";
import { Hierarchy } from "../../browse/index.ts";
import type { Connected } from "../../framework/index.ts";
import { isSameRow, type Row, type Tree } from "./state.ts";

/** Approximate memory limit for the rows of the tree, and separately for the search results. */
export const listBytesMax = 8 * 1024 * 1024;

export type Store = Pick<Connected, "client" | "library">;

export interface TreeSource extends Store {
  readonly root: ByteString;
  readonly separator: string;
}

/** Consecutive rows of the key browser's tree, read at one revision, starting at the key or prefix `from`. */
export interface TreeSlice {
  readonly from: ByteString;
  readonly rows: readonly Row[];
  readonly hasMore: boolean;
  readonly revision: number;
}

/** Estimates the memory that one row of the key browser's list uses, in bytes. */
export function rowBytes({ path }: Row): number {
  return path.length + 160;
}

/**
 * Reads the keys and prefixes of the key browser's tree from one screen above the cursor to two screens below
 * it.
 */
export async function readSlice(source: TreeSource, tree: Tree, screenRows: number): Promise<TreeSlice> {
  const first = Math.max(0, tree.cursor - screenRows);
  const from = first === 0 && tree.hasStart ? source.root : tree.rows[first]!.path;
  const slice = await readRows(source, tree.expanded, from, 3 * screenRows);
  const selected = tree.rows[tree.cursor];
  if (selected === undefined || !slice.hasMore || slice.rows.at(-1)!.path > selected.path) return slice;
  // So many keys were created above the cursor that the slice ends before it.
  return readRows(source, tree.expanded, selected.path, 2 * screenRows);
}

async function readRows(
  source: TreeSource,
  expanded: ReadonlySet<ByteString>,
  from: ByteString,
  rowsMax: number,
): Promise<TreeSlice> {
  let revision = 0;
  async function* walk(prefix: ByteString, depth: number): AsyncGenerator<Row> {
    const level = new Hierarchy(source, { prefix, separator: source.separator, depth: 1 }, revision);
    for await (const { type, path, modRevision = 0 } of level.entries(from)) {
      revision = level.revision;
      if (path >= from) yield { type, path, modRevision, depth, parentLength: prefix.length };
      if (type === "prefix" && expanded.has(path)) yield* walk(path, depth + 1);
    }
    revision = level.revision;
  }
  const rows: Row[] = [];
  let bytes = 0;
  for await (const row of walk(source.root, 0)) {
    rows.push(row);
    bytes += rowBytes(row);
    if (rows.length >= rowsMax || bytes > listBytesMax / 2) return { from, rows, hasMore: true, revision };
  }
  return { from, rows, hasMore: false, revision };
}

/**
 * Replaces the rows of the key browser's tree from `slice.from` onwards with the newly read rows in `slice`.
 * The cursor stays on its key or prefix. Returns undefined if the user moved the cursor past the new rows
 * while they were being read.
 */
export function mergeSlice(tree: Tree, slice: TreeSlice, nowMs: number): Tree | undefined {
  const selected = tree.rows[tree.cursor];
  if (selected !== undefined && slice.hasMore && slice.rows.at(-1)!.path < selected.path) return undefined;
  const above = tree.rows.filter(({ path }) => path < slice.from);
  const known = new Map(tree.rows.slice(above.length).map((row) => [row.type + row.path, row]));
  const fresh = slice.rows.map((row): Row => {
    const old = known.get(row.type + row.path);
    const isChanged = tree.revision > 0 && row.modRevision > tree.revision;
    return { ...row, changedAtMs: isChanged ? nowMs : old?.changedAtMs };
  });
  const rows = [...above, ...fresh];
  let cursor = selected === undefined ? 0 : rows.findIndex((row) => isSameRow(row, selected));
  if (selected !== undefined && cursor < 0) {
    // Moving the cursor to another key could make the user act on the wrong key.
    cursor = rows.filter(({ path }) => path <= selected.path).length;
    rows.splice(cursor, 0, { ...selected, isDeleted: true });
  }
  let bytes = rows.reduce((sum, row) => sum + rowBytes(row), 0);
  let dropped = 0;
  while (bytes > listBytesMax && dropped < cursor) bytes -= rowBytes(rows[dropped++]!);
  return {
    ...tree,
    rows: rows.slice(dropped),
    cursor: cursor - dropped,
    hasStart: tree.hasStart && dropped === 0,
    hasMore: slice.hasMore,
    revision: slice.revision,
  };
}

/**
 * Expands or collapses the selected prefix in the key browser. The keys of an expanded prefix appear after
 * the next read of the tree.
 */
export function setExpanded(tree: Tree, isExpanded: boolean): Tree {
  const { path } = tree.rows[tree.cursor]!;
  const expanded = new Set(tree.expanded);
  if (isExpanded) expanded.add(path);
  else expanded.delete(path);
  const rows = tree.rows.filter((row, at) => at <= tree.cursor || !row.path.startsWith(path));
  return { ...tree, expanded, rows };
}

/**
 * Moves the key browser's cursor from the selected row to its parent prefix. Does nothing if no parent row is
 * loaded.
 */
export function selectParent(tree: Tree): Tree {
  const depth = tree.rows[tree.cursor]?.depth ?? 0;
  const cursor = tree.rows.findLastIndex((row, at) => at < tree.cursor && row.depth < depth);
  return cursor < 0 ? tree : { ...tree, cursor };
}

/**
 * Moves the key browser's cursor to the top of the tree. If the top rows were dropped to limit memory, the
 * tree is emptied so that it is read again from the start.
 */
export function selectFirst(tree: Tree): Tree {
  if (tree.hasStart) return { ...tree, cursor: 0 };
  return { ...tree, rows: [], cursor: 0, hasStart: true, hasMore: true, revision: 0 };
}
