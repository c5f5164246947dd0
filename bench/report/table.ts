/**
 * Returns a Markdown table that is padded to be readable in a terminal. All columns except the first are
 * right-aligned.
 */
export function markdownTable(head: readonly string[], lines: readonly (readonly string[])[]): string[] {
  const widths = head.map((_, index) =>
    Math.max(...[head, ...lines].map((line) => line[index]?.length ?? 0)),
  );
  const pad = (cell: string, index: number): string =>
    index === 0 ? cell.padEnd(widths[index] ?? 0) : cell.padStart(widths[index] ?? 0);
  const draw = (line: readonly string[]): string => `| ${line.map(pad).join(" | ")} |`;
  const rule = widths.map((width, index) => (index === 0 ? "-".repeat(width) : `${"-".repeat(width - 1)}:`));
  return [draw(head), `| ${rule.join(" | ")} |`, ...lines.map(draw)];
}

/** Formats a number with three significant digits, or as an integer if it has more digits than that. */
export const formatNumber = (value: number): string =>
  value >= 99.95 ? Math.round(value).toLocaleString("en-US") : value.toPrecision(3);
