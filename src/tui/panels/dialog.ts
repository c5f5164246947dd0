/** The prompt that the terminal dashboard shows before it moves leadership to the selected member. */

import type { ClusterModel } from "../../monitor/index.ts";
import type { MoveDialog } from "../screen-state.ts";
import { plain, type StyledLine } from "../styled-line.ts";

/**
 * Renders the confirmation prompt for a leadership transfer. It has at most two lines, because it replaces
 * the dashboard's event list, which may be only two rows high.
 */
export function dialogLines(dialog: MoveDialog, model: ClusterModel | undefined): StyledLine[] {
  const leader = model?.members.find(({ id }) => id === model.leaderId);
  const from = leader === undefined ? "" : ` from ${leader.name}`;
  if (dialog.phase === "running") return [plain(`moving leadership${from} to ${dialog.targetName} ...`)];
  const errorLine: StyledLine =
    dialog.error === undefined ? [] : [{ text: `   ${dialog.error}`, tone: "warning" }];
  return [
    plain(
      `Move leadership${from} to ${dialog.targetName}? Type ${dialog.targetName} and press Enter; Esc cancels.`,
    ),
    [{ text: "> ", tone: "accent" }, { text: `${dialog.typed}█` }, ...errorLine],
  ];
}
