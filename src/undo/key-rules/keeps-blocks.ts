/**
 * Checks that a merge by line has attached no line to another block. It compares the blocks of the result with those of the three
 * sides, and ignores the diffs, because a diff can pair equal lines of different blocks.
 */

import { type Block, BlockParser, settingNameOf } from "./block-parser.ts";
import type { Sides } from "./mergeable-text.ts";

/** The three sides of a merge and its result. */
type Versions<T> = Sides<T> & { readonly merged: T };

/** Returns whether each line of the result has the parents that it has in the side that wrote it. Takes linear time. */
export function keepsBlocks(lines: Versions<readonly string[]>): boolean {
  const parser = new BlockParser();
  // A list replaces recursion, because the text decides how deep its blocks are.
  const pending = [mapVersions(lines, (text) => parser.parse(text))];
  for (const parent of pending) {
    if (!hasSameHead(parent) || repeatsName(parent) || hasMixedIndentation(parent)) return false;
    for (const namesakes of childrenByName(parent)) {
      if (hasAmbiguousOrder(namesakes)) return false;
      if (consistsOfWholeBlocks(namesakes)) continue;
      // Both sides have edited one of these blocks, and only its position shows which one.
      if (!hasSamePositions(namesakes)) return false;
      for (const block of byPosition(namesakes))
        if (!consistsOfWholeBlocks(mapVersions(block, (version) => [version]))) pending.push(block);
    }
  }
  return true;
}

/** Returns whether a block that both sides have edited keeps its first line. `theirs` is the later edit, and `ours` is the undo. */
function hasSameHead({ base, ours, theirs, merged }: Versions<Block>): boolean {
  if (merged.text !== theirs.text) return false;
  if (ours.text === base.text && theirs.text === base.text) return true;
  // The first line of a list item is also a setting, so the later edit may change it. A restored line may not suit the changed item.
  return base.kind === "item" && ours.size <= base.size;
}

/** Returns whether both sides have added a child with one name, so that the result has that name more often than either side. */
function repeatsName(parent: Versions<Block>): boolean {
  const isClosingBracket = ({ text }: Block) => /^[)\]}]/.test(text);
  const named = mapVersions(parent, ({ children }) => children.filter((child) => !isClosingBracket(child)));
  return groupVersions(named, ({ text }) => settingNameOf(text)).some(
    ({ ours, theirs, merged }) => merged.length > Math.max(ours.length, theirs.length),
  );
}

/** Returns whether the result combines children that the two sides indent differently, which is invalid in YAML. */
function hasMixedIndentation(parent: Versions<Block>): boolean {
  const counts = mapVersions(parent, ({ children }) => new Set(children.map(({ column }) => column)).size);
  return counts.merged > Math.max(counts.ours, counts.theirs);
}

/** Groups the children. A group has several blocks if they look alike, as the items of a list and the `[[tables]]` of TOML do. */
function childrenByName(parent: Versions<Block>): Versions<readonly Block[]>[] {
  const nameOf = ({ kind, text }: Block) => {
    if (kind === "item") return "-";
    return kind === "line" ? settingNameOf(text) : text;
  };
  return groupVersions(
    mapVersions(parent, ({ children }) => children),
    nameOf,
  );
}

/** Returns whether the result has exactly the blocks that either side has added, and lacks those that either has removed. */
function consistsOfWholeBlocks(blocks: Versions<readonly Block[]>): boolean {
  if (areEqual(blocks.base, blocks.ours)) return areEqual(blocks.merged, blocks.theirs);
  if (areEqual(blocks.base, blocks.theirs)) return areEqual(blocks.merged, blocks.ours);
  return groupVersions(blocks, ({ contentId }) => contentId).every((copies) => {
    const { base, ours, theirs, merged } = mapVersions(copies, ({ length }) => length);
    const isSameChange = ours === theirs && merged === ours;
    return isSameChange || merged === ours + theirs - base;
  });
}

/** Returns whether one side has reordered the blocks, and the other has reordered them too or has changed their number. */
function hasAmbiguousOrder({ base, ours, theirs }: Sides<readonly Block[]>): boolean {
  const sides = [ours, theirs];
  return sides.some((side) => isReordered(base, side)) && !sides.some((side) => keepsPositions(base, side));
}

function hasSamePositions({ base, ours, theirs, merged }: Versions<readonly Block[]>): boolean {
  return merged.length === base.length && keepsPositions(base, ours) && keepsPositions(base, theirs);
}

function keepsPositions(base: readonly Block[], side: readonly Block[]): boolean {
  return side.length === base.length && !isReordered(base, side);
}

/** Returns whether a side has as many blocks as the base, and has one of them at another position. */
function isReordered(base: readonly Block[], side: readonly Block[]): boolean {
  if (side.length !== base.length) return false;
  const displaced = new Set(changedFrom(side, base).map(({ contentId }) => contentId));
  return changedFrom(base, side).some(({ contentId }) => displaced.has(contentId));
}

/** Returns the blocks of `after` that `before` does not have at the same position. */
function changedFrom(before: readonly Block[], after: readonly Block[]): Block[] {
  return after.filter(({ contentId }, index) => contentId !== before[index]?.contentId);
}

function areEqual(left: readonly Block[], right: readonly Block[]): boolean {
  return left.length === right.length && changedFrom(left, right).length === 0;
}

function byPosition(blocks: Versions<readonly Block[]>): Versions<Block>[] {
  return blocks.base.flatMap((base, index) => {
    const { ours, theirs, merged } = mapVersions(blocks, (version) => version[index]);
    return ours && theirs && merged ? [{ base, ours, theirs, merged }] : [];
  });
}

function groupVersions<Key>(
  blocks: Versions<readonly Block[]>,
  keyOf: (block: Block) => Key,
): Versions<readonly Block[]>[] {
  const groups = new Map<Key, Versions<Block[]>>();
  for (const version of ["base", "ours", "theirs", "merged"] as const)
    for (const block of blocks[version]) {
      const key = keyOf(block);
      const group = groups.get(key) ?? { base: [], ours: [], theirs: [], merged: [] };
      group[version].push(block);
      groups.set(key, group);
    }
  return [...groups.values()];
}

function mapVersions<T, U>({ base, ours, theirs, merged }: Versions<T>, map: (version: T) => U): Versions<U> {
  return { base: map(base), ours: map(ours), theirs: map(theirs), merged: map(merged) };
}
