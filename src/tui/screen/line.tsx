/** Renders styled lines as Ink components. */

import chalk from "chalk";
import { Box, Transform } from "ink";
import type { StyledLine, Tone } from "../styled-line.ts";

const styles: Record<Tone, (text: string) => string> = {
  good: chalk.green,
  warning: chalk.yellow,
  bad: chalk.red,
  dim: chalk.dim,
  accent: chalk.cyan,
  title: chalk.bold,
  selected: chalk.inverse,
};

/**
 * Renders lines of text one below the other. If `isStale` is set, all text is grey to show that the data is
 * out of date.
 */
export function Lines({
  lines,
  isStale,
}: {
  readonly lines: readonly StyledLine[];
  readonly isStale: boolean;
}) {
  return (
    <Box flexDirection="column" flexShrink={0}>
      {lines.map((line, row) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: a row of the screen is its position
        <Line key={row} line={line} isStale={isStale} />
      ))}
    </Box>
  );
}

/**
 * Renders one line of the dashboard, which must already fit the terminal's width. The text bypasses the layout
 * step of the Ink library, which would leak memory by caching every distinct text that it measures.
 */
function Line({ line, isStale }: { readonly line: StyledLine; readonly isStale: boolean }) {
  const styled = line.map(({ text, tone }) => (isStale ? styles.dim : tone ? styles[tone] : String)(text));
  return <Transform transform={() => styled.join("")}>-</Transform>;
}
