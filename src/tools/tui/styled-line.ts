/** Lines of coloured text, and functions that measure and fit them in terminal columns. */

import { eastAsianWidth } from "get-east-asian-width";
import type { ClusterLabel } from "../cli/index.ts";
import type { Tone as MonitorTone } from "../monitor/index.ts";

export type Tone = MonitorTone | "selected" | NonNullable<ClusterLabel["color"]>;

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

const noWidth = /[\p{Mn}\p{Me}\u200b-\u200d]/u;

/** Returns the width of a Unicode code point in terminal columns. */
export function characterWidth(codePoint: number): number {
  if (codePoint <= 0xff) return 1;
  return noWidth.test(String.fromCodePoint(codePoint)) ? 0 : eastAsianWidth(codePoint);
}

/** Returns the width of a text in terminal columns. */
export function textWidth(text: string): number {
  let width = 0;
  for (const character of text) width += characterWidth(character.codePointAt(0)!);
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
    const next = used + characterWidth(character.codePointAt(0)!);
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

/** Returns the text if it fits in `width` columns, and otherwise an ellipsis followed by the end of the text. */
export function tailOf(text: string, width: number): string {
  if (textWidth(text) <= width) return text;
  let kept = "";
  let used = 1;
  for (const character of [...text].reverse()) {
    used += characterWidth(character.codePointAt(0)!);
    if (used > width) break;
    kept = character + kept;
  }
  return `…${kept}`;
}

/**
 * Divides a line into rows of at most `width` columns, between words if possible. The rows after the first start
 * with `indent` spaces, unless that would fill more than half of them.
 */
export function wrapLine(line: StyledLine, width: number, indent = 0): StyledLine[] {
  if (lineWidth(line) <= width) return [line];
  const margin = 2 * indent <= width ? indent : 0;
  const rows: Segment[][] = [[]];
  let used = 0;
  const place = (piece: Segment): void => {
    const row = rows.at(-1)!;
    if (row.length > 0 && row.at(-1)!.tone === piece.tone)
      row.push(toned(row.pop()!.text + piece.text, piece.tone));
    else row.push(piece);
    used += textWidth(piece.text);
  };
  for (const { text, tone } of line) {
    for (const word of text.match(/ +|[^ ]+/g) ?? []) {
      const isSpace = word.startsWith(" ");
      for (const piece of isSpace || textWidth(word) <= width - margin ? [word] : word) {
        if (isSpace) place(toned(piece.slice(0, Math.max(0, width - used)), tone));
        else {
          if (used > margin && used + textWidth(piece) > width) {
            rows.push([{ text: " ".repeat(margin) }]);
            used = margin;
          }
          place(toned(piece, tone));
        }
      }
    }
  }
  return rows;
}
