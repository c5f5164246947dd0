/** Draws the borders of the dashboard's panels with box-drawing characters. */

import type { Size } from "../screen-store.ts";
import { fitLine, type StyledLine, textWidth } from "../styled-line.ts";

export interface RuleSpec {
  /** Total width of the horizontal border, in terminal columns. */
  readonly width: number;
  readonly ends: readonly [left: string, right: string];
  /** The terminal columns at which a vertical divider meets this horizontal border from above. */
  readonly above: readonly number[];
  readonly below: readonly number[];
  /**
   * The panel titles to draw in the horizontal border. Each title starts just after the terminal column `at`.
   */
  readonly titles: readonly { readonly at: number; readonly text: string }[];
}

/**
 * Draws a horizontal border of the dashboard, with panel titles, and with junctions where vertical dividers
 * meet it.
 */
export function rule({ width, ends, above, below, titles }: RuleSpec): StyledLine {
  const line: { text: string; tone: "dim" | "title" }[] = [];
  let column = 0;
  const drawTo = (end: number): void => {
    let text = "";
    for (; column < end; column++) text += ruleCharacter(column, width, ends, above, below);
    if (text !== "") line.push({ text, tone: "dim" });
  };
  for (const { at, text } of titles) {
    drawTo(Math.min(at + 1, width - 1));
    const title = ` ${text} `;
    if (column + textWidth(title) >= width) break;
    line.push({ text: title, tone: "title" });
    column += textWidth(title);
  }
  drawTo(width);
  return fitLine(line, width);
}

function ruleCharacter(
  column: number,
  width: number,
  [left, right]: RuleSpec["ends"],
  above: readonly number[],
  below: readonly number[],
): string {
  if (column === 0) return left;
  if (column === width - 1) return right;
  if (above.includes(column)) return below.includes(column) ? "┼" : "┴";
  return below.includes(column) ? "┬" : "─";
}

/** One of several panels that are drawn side by side. */
export interface Panel {
  /** Width of the panel in terminal columns, excluding its left and right borders. */
  readonly width: number;
  readonly lines: readonly StyledLine[];
}

/**
 * Given the widths of side-by-side dashboard panels, returns the terminal columns of the vertical lines
 * between them.
 */
export function dividerColumns(widths: readonly number[]): number[] {
  let column = 0;
  return widths.slice(0, -1).map((width) => {
    column += width + 1;
    return column;
  });
}

export function sideBySide(panels: readonly Panel[], rows: number): StyledLine[] {
  return Array.from({ length: Math.max(0, rows) }, (_, row) => [
    { text: "│", tone: "dim" as const },
    ...panels.flatMap(({ width, lines }) => [
      ...fitLine([{ text: " " }, ...(lines[row] ?? [])], width - 1),
      { text: " " },
      { text: "│", tone: "dim" as const },
    ]),
  ]);
}

/**
 * Returns the widths of side-by-side panels that fill `width` terminal columns, including their borders. Each
 * panel gets its fraction in `shares`, and the last gets the remainder.
 */
export function divide(width: number, shares: readonly number[]): number[] {
  const inside = width - 1 - shares.length;
  const widths = shares.slice(0, -1).map((share) => Math.floor(inside * share));
  return [...widths, inside - widths.reduce((sum, part) => sum + part, 0)];
}

/**
 * Draws lines of text in a box with a title. If they do not all fit, the bottom border asks the user to enlarge
 * the terminal.
 */
export function framed(title: string, lines: readonly StyledLine[], { columns, rows }: Size): StyledLine[] {
  const border = (ends: RuleSpec["ends"], text: string): StyledLine =>
    rule({ width: columns, ends, above: [], below: [], titles: text === "" ? [] : [{ at: 0, text }] });
  return [
    border(["┌", "┐"], title),
    ...sideBySide([{ width: columns - 2, lines }], rows - 2),
    border(["└", "┘"], lines.length > rows - 2 ? "enlarge the terminal for more" : ""),
  ].map((line) => fitLine(line, columns));
}
