/** Renders styled lines as Ink components. */

import { Box, Text, type TextProps } from "ink";
import type { StyledLine, Tone } from "../styled-line.ts";

const styles: Record<Tone, TextProps> = {
  good: { color: "green" },
  warning: { color: "yellow" },
  bad: { color: "red" },
  dim: { dimColor: true },
  accent: { color: "cyan" },
  title: { bold: true },
};
const staleStyle: TextProps = { dimColor: true };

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

function Line({ line, isStale }: { readonly line: StyledLine; readonly isStale: boolean }) {
  return (
    <Text wrap="truncate-end">
      {line.map(({ text, tone }, at) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: a piece of a line is its position
        <Text key={at} {...(isStale ? staleStyle : tone === undefined ? {} : styles[tone])}>
          {text}
        </Text>
      ))}
    </Text>
  );
}
