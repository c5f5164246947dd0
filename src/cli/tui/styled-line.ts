/** Lines of coloured text, and functions that measure and fit them in terminal columns. */

import type { Tone as MonitorTone } from "../../monitor/index.ts";
import type { ClusterLabel } from "../framework/index.ts";
import { characterWidth, textWidth, toWidth } from "../framework/output/width.ts";

export { characterWidth, textWidth, toWidth };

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
