/** Lines of coloured text, and functions that measure and fit them in terminal columns. */

import type { Tone } from "../monitor/index.ts";

export type { Tone };

export interface Segment {
  readonly text: string;
  readonly tone?: Tone;
}

/** One line of the dashboard, as a sequence of coloured segments. */
export type StyledLine = readonly Segment[];

export function plain(text: string): StyledLine {
  return [{ text }];
}

export function toned(text: string, tone: Tone | undefined): Segment {
  return tone === undefined ? { text } : { text, tone };
}

const wide =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]|\p{Extended_Pictographic}/u;
/** Arrows and other symbols that are counted as one column wide, even if they are also pictographs. */
const narrow = /[\u2190-\u27bf]/u;
const noWidth = /[\p{Mn}\p{Me}\u200b-\u200d]/u;

/** Returns the width of a character in terminal columns. */
function characterWidth(character: string): number {
  if (character <= "\u00ff") return 1;
  if (noWidth.test(character)) return 0;
  return wide.test(character) && !narrow.test(character) ? 2 : 1;
}

/** Returns the width of a text in terminal columns. */
export function textWidth(text: string): number {
  let width = 0;
  for (const character of text) width += characterWidth(character);
  return width;
}

/** Pads the text with spaces, or truncates it with an ellipsis, to exactly `width` columns. */
export function toWidth(text: string, width: number, align: "left" | "right" = "left"): string {
  const own = textWidth(text);
  if (own <= width) {
    const blanks = " ".repeat(width - own);
    return align === "left" ? text + blanks : blanks + text;
  }
  if (width <= 0) return "";
  let kept = "";
  let used = 0;
  for (const character of text) {
    const next = used + characterWidth(character);
    if (next > width - 1) break;
    kept += character;
    used = next;
  }
  return `${kept}…${" ".repeat(width - 1 - used)}`;
}

export function lineWidth(line: StyledLine): number {
  return line.reduce((sum, { text }) => sum + textWidth(text), 0);
}

/** Pads or truncates a line to exactly `width` columns. */
export function fitLine(line: StyledLine, width: number): StyledLine {
  const fitted: Segment[] = [];
  let left = width;
  for (const segment of line) {
    const own = textWidth(segment.text);
    if (own > left) {
      if (left > 0) fitted.push({ ...segment, text: toWidth(segment.text, left) });
      return fitted;
    }
    fitted.push(segment);
    left -= own;
  }
  return left > 0 ? [...fitted, { text: " ".repeat(left) }] : fitted;
}

/** Places `left` and `right` at the two ends of a line of `width` columns, truncating `left` if necessary. */
export function spread(left: StyledLine, right: StyledLine, width: number): StyledLine {
  const rightWidth = lineWidth(right);
  if (rightWidth >= width) return fitLine(right, width);
  return [...fitLine(left, width - rightWidth), ...right];
}
