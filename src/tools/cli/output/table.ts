/** Formats tables for human-readable output. */

/**
 * Formats a table without borders, with two spaces between columns. Lines longer than `widthMax` are
 * truncated.
 */
export function formatTable(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
  widthMax?: number,
): string {
  const widths = headers.map((header, column) =>
    rows.reduce((widest, row) => Math.max(widest, width(row[column] ?? "")), width(header)),
  );
  const lines = [headers, ...rows].map((row) => {
    const line = headers
      .map((_, column) => {
        const cell = row[column] ?? "";
        return column === headers.length - 1 ? cell : cell + " ".repeat(widths[column]! - width(cell));
      })
      .join("  ")
      .trimEnd();
    return widthMax === undefined ? line : truncate(line, widthMax);
  });
  return `${lines.join("\n")}\n`;
}

/** Returns the length of the text in code points. */
function width(text: string): number {
  return [...text].length;
}

function truncate(text: string, widthMax: number): string {
  const characters = [...text];
  return characters.length <= widthMax ? text : `${characters.slice(0, widthMax - 1).join("")}…`;
}
