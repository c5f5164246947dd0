/** Formats tables for human-readable output. */

import { textWidth, toWidth } from "./width.ts";

/**
 * Formats a table without borders, with two spaces between columns. Lines longer than `widthMax` are
 * truncated.
 */
export function formatTable(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
  widthMax?: number,
): string {
  // The last column is not padded, and often has the longest cells.
  const widths = headers
    .slice(0, -1)
    .map((header, column) =>
      rows.reduce((widest, row) => Math.max(widest, textWidth(row[column] ?? "")), textWidth(header)),
    );
  const lines = [headers, ...rows].map((row) => {
    const line = headers
      .map((_, column) => {
        const cell = row[column] ?? "";
        return column === headers.length - 1 ? cell : cell + " ".repeat(widths[column]! - textWidth(cell));
      })
      .join("  ")
      .trimEnd();
    return widthMax === undefined || textWidth(line) <= widthMax ? line : toWidth(line, widthMax).trimEnd();
  });
  return `${lines.join("\n")}\n`;
}
