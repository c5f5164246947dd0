/** The three-way merge of text by line. Unlike diff3, it also merges changes to adjacent lines, which are common in settings. */

import { diffArrays } from "diff";
import { settingNameOf } from "./block-parser.ts";
import { keepsBlocks } from "./keeps-blocks.ts";
import { type Merged, mapSides, type Sides } from "./mergeable-text.ts";

/** Replaces the lines of the base from `start` to before `end`. */
interface Hunk {
  readonly start: number;
  readonly end: number;
  readonly lines: readonly string[];
}

/**
 * Returns undefined if both sides have changed a line in different ways, have changed the number of lines at one place, or if one moves
 * a setting that the other removes. It is also undefined if a line would get into another block.
 * @param timeoutMs - The limit for each of the two diffs, which can take quadratic time. After it, the result is undefined too.
 */
export function mergeLines(texts: Sides<string>, timeoutMs: number): Merged | undefined {
  // With the line break between the lines instead of in them, appending to a text without a last one changes no line.
  const lineBreak = Object.values(texts).some((text) => /(?<!\r)\n/.test(text)) ? "\n" : "\r\n";
  const { base, ours, theirs } = mapSides(texts, (text) => (text === "" ? [] : text.split(lineBreak)));
  const ourHunks = hunksOf(base, ours, timeoutMs);
  const theirHunks = ourHunks && hunksOf(base, theirs, timeoutMs);
  if (ourHunks === undefined || theirHunks === undefined) return undefined;
  if (movesRemovedSetting(base, ourHunks, theirHunks)) return undefined;
  const hunks = [...ourHunks, ...theirHunks].sort(
    (left, right) => left.start - right.start || left.end - right.end,
  );
  const parts: (readonly string[])[] = [];
  let isOverlapping = false;
  let last: Hunk | undefined;
  for (const hunk of hunks) {
    if (last && isSameHunk(last, hunk)) {
      isOverlapping = true;
      continue;
    }
    if (last && collide(last, hunk)) return undefined;
    parts.push(base.slice(last?.end ?? 0, hunk.start), hunk.lines);
    last = hunk;
  }
  parts.push(base.slice(last?.end ?? 0));
  const merged = parts.flat();
  if (!keepsBlocks({ base, ours, theirs, merged })) return undefined;
  return { text: merged.join(lineBreak), isOverlapping };
}

function hunksOf(base: string[], changed: string[], timeout: number): Hunk[] | undefined {
  const changes = diffArrays(base, changed, { timeout });
  if (changes === undefined) return undefined;
  const hunks: Hunk[] = [];
  let start = 0;
  for (const { added, removed, value } of changes) {
    const end = added ? start : start + value.length;
    if (added || removed) {
      const joined = hunks.at(-1)?.end === start ? hunks.pop() : undefined;
      const lines = [...(joined?.lines ?? []), ...(added ? value : [])];
      hunks.push({ start: joined?.start ?? start, end, lines });
    }
    start = end;
  }
  return replacementsInPlace(base, changed, hunks) ?? hunks.flatMap(byLine);
}

/** Returns the lines that differ at equal positions, unless the diff is shorter. Next to an equal line, a diff can show a replacement as a move. */
function replacementsInPlace(
  base: readonly string[],
  changed: readonly string[],
  diff: readonly Hunk[],
): Hunk[] | undefined {
  if (changed.length !== base.length) return undefined;
  const hunks = byLine({ start: 0, end: base.length, lines: changed }).filter(
    ({ start }) => changed[start] !== base[start],
  );
  const removedCount = diff.reduce((sum, { start, end }) => sum + end - start, 0);
  return hunks.length <= removedCount ? hunks : undefined;
}

/** Divides a hunk that keeps the number of lines, so that the other side can have made a part of it. */
function byLine(hunk: Hunk): Hunk[] {
  const { start, end, lines } = hunk;
  if (lines.length !== end - start) return [hunk];
  return lines.map((line, index) => ({ start: start + index, end: start + index + 1, lines: [line] }));
}

/** Returns whether one side moves a setting that the other removes or moves elsewhere. */
function movesRemovedSetting(
  base: readonly string[],
  ourHunks: readonly Hunk[],
  theirHunks: readonly Hunk[],
): boolean {
  const [ours, theirs] = [
    namesChangedBy(base, ourHunks, theirHunks),
    namesChangedBy(base, theirHunks, ourHunks),
  ];
  const isRemovedByBoth = (name: string) => ours.removed.has(name) && theirs.removed.has(name);
  return [...ours.added, ...theirs.added].some(isRemovedByBoth);
}

/** Returns the settings that one side's hunks remove, and those that they add without the other side adding them there too. */
function namesChangedBy(
  base: readonly string[],
  hunks: readonly Hunk[],
  others: readonly Hunk[],
): { readonly added: Set<string>; readonly removed: Set<string> } {
  const namesIn = (lines: readonly string[]) =>
    new Set(lines.map(settingNameOf).filter((name) => /\p{L}/u.test(name)));
  const othersAt = new Map(others.map((hunk) => [hunk.start, hunk]));
  const [added, removed] = [new Set<string>(), new Set<string>()];
  for (const hunk of hunks) {
    const [before, after] = [namesIn(base.slice(hunk.start, hunk.end)), namesIn(hunk.lines)];
    for (const name of before) if (!after.has(name)) removed.add(name);
    const other = othersAt.get(hunk.start);
    if (other && isSameHunk(hunk, other)) continue;
    for (const name of after) if (!before.has(name)) added.add(name);
  }
  return { added, removed };
}

function isSameHunk(left: Hunk, right: Hunk): boolean {
  return (
    left.start === right.start &&
    left.end === right.end &&
    left.lines.length === right.lines.length &&
    left.lines.every((line, index) => line === right.lines[index])
  );
}

/** Adjacent hunks collide if both change the number of lines. Added lines have no order, and may belong to the removed ones. */
function collide(first: Hunk, second: Hunk): boolean {
  const resizes = ({ start, end, lines }: Hunk) => lines.length !== end - start;
  return second.start < first.end || (second.start === first.end && resizes(first) && resizes(second));
}
