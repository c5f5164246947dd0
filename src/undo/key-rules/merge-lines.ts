/** The three-way merge of text by line. Unlike diff3, it also merges changes to adjacent lines, which are common in settings. */

import { diffArrays } from "diff";
import { type Merged, mapSides, type Sides } from "./mergeable-text.ts";

/** Replaces the lines of the base from `start` to before `end`. */
interface Hunk {
  readonly start: number;
  readonly end: number;
  readonly lines: readonly string[];
}

/**
 * Returns undefined if both sides have changed a line in different ways, have added different lines at one place, or have added one
 * setting at two places.
 * @param timeoutMs - The limit for each of the two diffs, which can take quadratic time. After it, the result is undefined too.
 */
export function mergeLines(texts: Sides<string>, timeoutMs: number): Merged | undefined {
  // With the line break between the lines instead of in them, appending to a text without a last one changes no line.
  const lineBreak = Object.values(texts).some((text) => /(?<!\r)\n/.test(text)) ? "\n" : "\r\n";
  const { base, ours, theirs } = mapSides(texts, (text) => (text === "" ? [] : text.split(lineBreak)));
  const ourHunks = hunksOf(base, ours, timeoutMs);
  const theirHunks = ourHunks && hunksOf(base, theirs, timeoutMs);
  if (ourHunks === undefined || theirHunks === undefined) return undefined;
  const ourNames = new Set(addedNames(base, ourHunks, theirHunks));
  if (addedNames(base, theirHunks, ourHunks).some((name) => ourNames.has(name))) return undefined;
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
  return { text: parts.flat().join(lineBreak), isOverlapping };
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
  return hunks.flatMap(byLine);
}

/** Divides a hunk that keeps the number of lines, so that the other side can have made a part of it. */
function byLine(hunk: Hunk): Hunk[] {
  const { start, end, lines } = hunk;
  if (lines.length !== end - start) return [hunk];
  return lines.map((line, index) => ({ start: start + index, end: start + index + 1, lines: [line] }));
}

/** Returns the settings that only one side's hunks add. A setting is named by the start of its line, up to an equals sign or a colon. */
function addedNames(base: readonly string[], hunks: readonly Hunk[], others: readonly Hunk[]): string[] {
  const namesIn = (lines: readonly string[]) =>
    lines.map((line) => line.replace(/[=:].*/s, "").trim()).filter((name) => /\p{L}/u.test(name));
  const othersAt = new Map(others.map((hunk) => [hunk.start, hunk]));
  return hunks.flatMap((hunk) => {
    const other = othersAt.get(hunk.start);
    if (other && isSameHunk(hunk, other)) return [];
    const replaced = new Set(namesIn(base.slice(hunk.start, hunk.end)));
    return namesIn(hunk.lines).filter((name) => !replaced.has(name));
  });
}

function isSameHunk(left: Hunk, right: Hunk): boolean {
  return (
    left.start === right.start &&
    left.end === right.end &&
    left.lines.length === right.lines.length &&
    left.lines.every((line, index) => line === right.lines[index])
  );
}

/** Adjacent hunks collide if both add lines, because those have no order and may be two versions of one line. */
function collide(first: Hunk, second: Hunk): boolean {
  const grows = ({ start, end, lines }: Hunk) => lines.length > end - start;
  return second.start < first.end || (second.start === first.end && grows(first) && grows(second));
}
