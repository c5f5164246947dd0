/**
 * Computes the value that a key would have without its chosen changes. It starts before them, and applies each edit of others with a
 * three-way merge. Comparing only the last value would miss a field that someone has deliberately changed back.
 * Import this module only when it is needed, because it loads libraries.
 */

import { covers, parseUndone } from "../change-sets/undone.ts";
import type { KeyEvent } from "./key-past.ts";
import { haveSameFields, mergeFields } from "./merge-fields.ts";
import { mergeLines } from "./merge-lines.ts";
import { isJson, type Merged, mapSides, markOf, type Sides, withoutMark } from "./mergeable-text.ts";

/** A change with its values, which are text. Undefined stands for a key that does not exist. */
export interface Edit extends Pick<KeyEvent, "revision" | "originTag" | "undoes" | "author"> {
  readonly isChosen: boolean;
  readonly before: string | undefined;
  readonly after: string | undefined;
}

export interface Replayed {
  readonly value: string;
  /** The edits that the value keeps. */
  readonly kept: readonly Edit[];
}

/**
 * Returns undefined for a conflict, and if the time runs out.
 * @param edits - Every change of one key since its first chosen one, oldest first.
 * @param remainingMs - Returns the time that is left.
 */
export function mergeEdits(edits: readonly Edit[], remainingMs: () => number): Replayed | undefined {
  const result = replay(edits, ({ isChosen }) => isChosen, remainingMs);
  const ends = [edits[0]?.before, edits.at(-1)?.after];
  // A mistake that has broken the syntax is merged by line, which can leave a comma too many or too few.
  if (result === undefined || (ends.some(isJsonDocument) && !isJson(result.value))) return undefined;
  // A merge by field keeps the formatting, so it would report a success without taking anything back.
  return edits.every((edit) => !edit.isChosen || isReformatting(edit)) ? undefined : result;
}

function replay(
  edits: readonly Edit[],
  isTakenBack: (edit: Edit) => boolean,
  remainingMs: () => number,
): Replayed | undefined {
  let value = edits[0]?.before;
  if (value === undefined) return undefined;
  const cancelled = cancelledIn(edits, isTakenBack, remainingMs);
  const kept = edits.filter((edit) => !isTakenBack(edit) && !cancelled.has(edit));
  /** For each edit that has repaired a part of the mistake, the value without it. Changing that part again is a conflict. */
  const unrepaired: string[] = [];
  for (const { before: base, after: theirs } of kept) {
    if (base === undefined || theirs === undefined) return undefined;
    for (const [index, ours] of unrepaired.entries()) {
      const merged = merge({ base, ours, theirs }, remainingMs());
      if (merged === undefined || merged.isOverlapping) return undefined;
      unrepaired[index] = merged.text;
    }
    const merged = merge({ base, ours: value, theirs }, remainingMs());
    if (merged === undefined) return undefined;
    if (merged.isOverlapping) unrepaired.push(base);
    value = merged.text;
  }
  return { value, kept };
}

/** Returns the edits of others that have been undone, and their undos. Any client can claim an undo, so the values must confirm it. */
function cancelledIn(
  edits: readonly Edit[],
  isTakenBack: (edit: Edit) => boolean,
  remainingMs: () => number,
): Set<Edit> {
  const cancelled = new Set<Edit>();
  for (const [index, undo] of [...edits.entries()].reverse()) {
    if (undo.undoes === undefined || isTakenBack(undo) || cancelled.has(undo)) continue;
    if (remainingMs() <= 0) break;
    const undone = parseUndone(undo.undoes);
    const isCovered = (edit: Edit) => covers(undone, edit);
    const start = edits.findIndex(isCovered);
    const since = start < 0 ? [] : edits.slice(start, index);
    const covered = since.filter(isCovered);
    // A partial undo has only removed the last chosen changes, and leaves the earlier ones to the merge.
    const last = since.slice(since.findLastIndex((edit) => !isTakenBack(edit)) + 1);
    if (undone.isPartial && last.some(({ before }) => before === undo.after)) cancelled.add(undo);
    if (covered.length === 0 || covered.some(isTakenBack)) continue;
    const isRestoration = since[0]?.before === undo.after;
    if (isRestoration || replay(since, isCovered, remainingMs)?.value === (undo.after ?? null))
      for (const edit of [...(isRestoration ? since : covered), undo]) cancelled.add(edit);
  }
  return cancelled;
}

function merge(values: Sides<string>, timeoutMs: number): Merged | undefined {
  if (values.ours === values.base) return { text: values.theirs, isOverlapping: false };
  if (values.ours === values.theirs) return { text: values.theirs, isOverlapping: true };
  if (timeoutMs <= 0) return undefined;
  const marks = mapSides(values, markOf);
  const texts = mapSides(values, withoutMark);
  const merged = Object.values(values).every(isJson) ? mergeFields(texts) : mergeLines(texts, timeoutMs);
  const mark = marks.ours === marks.base ? marks.theirs : marks.ours;
  return merged && { ...merged, text: mark + merged.text };
}

function isJsonDocument(value = ""): boolean {
  return /^[ \t\r\n]*[{[]/.test(withoutMark(value)) && isJson(value);
}

function isReformatting({ before = "", after = "" }: Edit): boolean {
  return (
    markOf(before) === markOf(after) &&
    [before, after].every(isJson) &&
    haveSameFields(withoutMark(before), withoutMark(after))
  );
}
