/** Marks what has changed within a long line of a diff, and shortens what has not. */

import { diffChars } from "diff";
import type { Stretch } from "./direction.ts";

/** Changed text, or text that stands for other text, such as a remark about a gap. A change is empty where only the other line has text. */
export interface Mark extends Stretch {
  readonly kind: "change" | "escape";
}

export interface MarkedText {
  readonly text: string;
  readonly marks: readonly Mark[];
}

/** Length above which a line is too long to compare by eye. */
export const LONG_LINE_LENGTH = 100;
/** Length above which unchanged text is shortened, and the length that stays at each of its ends. */
const UNCHANGED_LENGTH = { max: 300, kept: 24 };
/** Maximum number of changed characters for which separate changes in one line are told apart. */
const EDIT_LENGTH_MAX = 200;

/** Text that both lines have, followed by the text that only one has. */
interface Step {
  same: string;
  removed: string;
  added: string;
}

function splitsCharacter(text: string, at: number): boolean {
  return (text.codePointAt(at - 1) ?? 0) > 0xffff;
}

/** Returns the number of code units at the start of two texts that are equal. */
export function commonLength(left: string, right: string): number {
  let length = 0;
  while (length < left.length && left[length] === right[length]) length++;
  return splitsCharacter(left, length) ? length - 1 : length;
}

function commonEndLength(left: string, right: string): number {
  let length = 0;
  while (length < left.length && left.at(-1 - length) === right.at(-1 - length)) length++;
  return splitsCharacter(left, left.length - length) ? length - 1 : length;
}

/** Divides a change at the long texts that both sides have. Short ones are mostly coincidence. */
function divided(whole: Step, deadlineMs: number): Step[] {
  const timeout = deadlineMs - performance.now();
  if (timeout <= 0 || Math.min(whole.removed.length, whole.added.length) <= LONG_LINE_LENGTH) return [whole];
  const parts = diffChars(whole.removed, whole.added, { maxEditLength: EDIT_LENGTH_MAX, timeout });
  if (parts === undefined) return [whole];
  const steps = [{ same: whole.same, removed: "", added: "" }];
  for (const { value, added, removed } of parts) {
    if (!added && !removed && value.length > UNCHANGED_LENGTH.kept)
      steps.push({ same: value, removed: "", added: "" });
    else {
      if (!added) steps.at(-1)!.removed += value;
      if (!removed) steps.at(-1)!.added += value;
    }
  }
  return steps;
}

function joined(steps: readonly Step[], side: "removed" | "added"): MarkedText {
  let text = "";
  const marks: Mark[] = [];
  const mark = (kind: Mark["kind"], part: string) => {
    marks.push({ kind, from: text.length, to: text.length + part.length });
    text += part;
  };
  for (const step of steps) {
    const { same } = step;
    if (same.length <= UNCHANGED_LENGTH.max) text += same;
    else {
      const cut = (at: number) => (splitsCharacter(same, at) ? at + 1 : at);
      const [from, to] = [cut(UNCHANGED_LENGTH.kept), cut(same.length - UNCHANGED_LENGTH.kept)];
      text += same.slice(0, from);
      mark("escape", `…${(to - from).toLocaleString("en")} unchanged…`);
      text += same.slice(to);
    }
    if (step.removed !== step.added) mark("change", step[side]);
  }
  return { text, marks };
}

/** Shortens a line that both values have. */
export function shortened(line: string): MarkedText {
  return joined([{ same: line, removed: "", added: "" }], "added");
}

/**
 * Compares a line with the line that replaces it.
 * @param deadlineMs - The value of `performance.now()` after which all changes of a line get one mark.
 */
export function markChanges(before: string, after: string, deadlineMs: number): [MarkedText, MarkedText] {
  const start = commonLength(before, after);
  const end = commonEndLength(before.slice(start), after.slice(start));
  const middleOf = (line: string) => line.slice(start, line.length - end);
  const steps = [
    ...divided(
      { same: before.slice(0, start), removed: middleOf(before), added: middleOf(after) },
      deadlineMs,
    ),
    { same: before.slice(before.length - end), removed: "", added: "" },
  ];
  return [joined(steps, "removed"), joined(steps, "added")];
}
