/** Formats tables and byte sizes for human-readable output. */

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

const sizeUnits = ["B", "kB", "MB", "GB", "TB"];

/**
 * Formats a size in decimal units, such as "512 B" or "20 kB". From kB upwards, a number below 10 gets one
 * decimal place, as in "1.5 MB".
 */
export function formatSize(sizeBytes: number): string {
  let size = sizeBytes;
  let unit = 0;
  while (size >= 1_000 && unit < sizeUnits.length - 1) {
    size /= 1_000;
    unit += 1;
  }
  const digits = unit > 0 && size < 10 ? 1 : 0;
  return `${size.toFixed(digits)} ${sizeUnits[unit]}`;
}
