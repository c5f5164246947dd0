/** The prompt that the terminal dashboard shows before it moves leadership to the selected member. */

import type { ClusterModel } from "../../monitor/index.ts";
import type { MoveDialog } from "../screen-state.ts";

/** Returns the question that confirms a leadership transfer, or the progress message once it is confirmed. */
export function dialogQuestion({ phase, targetName }: MoveDialog, model: ClusterModel | undefined): string {
  const leader = model?.members.find(({ id }) => id === model.leaderId);
  const move = `leadership${leader === undefined ? "" : ` from ${leader.name}`} to ${targetName}`;
  return phase === "running"
    ? `moving ${move} ...`
    : `Move ${move}? Type ${targetName} and press Enter; Esc cancels.`;
}
