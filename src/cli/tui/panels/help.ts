/** The panel of the terminal dashboard that opens when the user presses "?". */

import type { ScreenAbilities } from "../screen-state.ts";
import { type StyledLine, toWidth, wrapLine } from "../styled-line.ts";

/** One line of the dashboard's help: a keyboard shortcut or a label on the screen, and its explanation. */
export type Definition = readonly [term: string, meaning: string];

const termWidth = 12;

/** Renders the help view, which explains the keys and the terms on the dashboard. */
export function helpLines(
  { canMoveLeader, canInjectFaults, canBrowse }: ScreenAbilities,
  width: number,
): StyledLine[] {
  const keys: [string, string][] = [
    ["↑ ↓, k j", "select a member"],
    ["Enter", "show or hide details of the selected member"],
    ...(canMoveLeader
      ? [["m", "move leadership to the selected member (asks to confirm)"] as [string, string]]
      : []),
    ...(canInjectFaults
      ? ([
          ["x", "kill the selected member (SIGKILL), or start it again"],
          ["p", "pause the selected member (SIGSTOP), or resume it"],
        ] as [string, string][])
      : []),
    ...(canBrowse ? [["Tab", "switch between the cluster and the keys"] as [string, string]] : []),
    ["?", "show or hide this help"],
    ["Ctrl-L", "redraw the screen"],
    ["Ctrl-Z", "suspend"],
    ["q, Ctrl-C", "quit"],
  ];
  const terms: [string, string][] = [
    ["LAG", "log entries by which it trails the most advanced member"],
    ["RESPONSE", "response time of the member's last status request"],
    ["FSYNC p99", "p99 WAL fsync time in the last 10 polls; ! marks ≥ 25 ms"],
    ["SLOW", "3 polls in a row with lag, fsync ≥ 100 ms or response ≥ 500 ms"],
    ["n/m voters", "n of the m voting members respond and know a leader"],
  ];
  return definitionLines([...keys, ["", ""], ...terms], width);
}

export function definitionLines(definitions: readonly Definition[], width: number): StyledLine[] {
  return definitions.flatMap(([term, meaning]) =>
    wrapLine([{ text: toWidth(term, termWidth), tone: "accent" }, { text: meaning }], width, termWidth),
  );
}
