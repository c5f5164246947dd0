/** The panel of the terminal dashboard that opens when the user presses "?". */

import type { ScreenAbilities } from "../screen-state.ts";
import { plain, type StyledLine, toWidth } from "../styled-line.ts";

/** Renders the help view, which explains the keys and the terms on the dashboard. */
export function helpLines({ canMoveLeader, canInjectFaults }: ScreenAbilities): StyledLine[] {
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
    ["?", "show or hide this help"],
    ["Ctrl-L", "redraw the screen"],
    ["Ctrl-Z", "suspend"],
    ["q, Ctrl-C", "quit"],
  ];
  const terms: [string, string][] = [
    ["LAG", "log entries left to apply to match the most advanced member"],
    ["RESPONSE", "response time of the member's last status request"],
    ["FSYNC p99", "p99 log sync time over 10 samples; ! means 25 ms or more"],
    ["SLOW", "fsync ≥ 100 ms, response ≥ 500 ms or lag, for 3 samples in a row"],
    ["n/m voters", "n of the m voting members respond and know a leader"],
  ];
  const line = ([left, right]: [string, string]): StyledLine => [
    { text: toWidth(left, 12), tone: "accent" },
    { text: right },
  ];
  return [...keys.map(line), plain(""), ...terms.map(line)];
}
