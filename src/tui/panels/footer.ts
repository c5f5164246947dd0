/** The status bar at the bottom of the terminal dashboard. */

import type { ScreenAbilities } from "../screen-state.ts";
import { fitLine, type Segment, type StyledLine } from "../styled-line.ts";

/** Renders the dashboard's last line: a message if there is one, and otherwise the keyboard shortcuts. */
export function footerLine(
  message: Segment | undefined,
  { canMoveLeader, canInjectFaults }: ScreenAbilities,
  width: number,
): StyledLine {
  const keys = [
    ["↑↓", "select"],
    ["⏎", "details"],
    ...(canMoveLeader ? [["m", "move leader"]] : []),
    ...(canInjectFaults
      ? [
          ["x", "kill/start"],
          ["p", "pause"],
        ]
      : []),
    ["?", "help"],
    ["q", "quit"],
  ];
  const shown: StyledLine =
    message === undefined
      ? keys.flatMap(([key, text]) => [
          { text: `${key} `, tone: "accent" as const },
          { text: `${text}  `, tone: "dim" as const },
        ])
      : [message];
  return fitLine([{ text: " " }, ...shown], width);
}
