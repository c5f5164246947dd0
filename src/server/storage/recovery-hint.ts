import { commandText } from "../../lib/text/command-text.ts";

/**
 * Returns advice for the operator of a member whose data is corrupt or missing. It is appended to the hints of
 * storage errors.
 */
export const recoveryHint = (): string =>
  `If the other members still have a quorum, replace this member: move its data directory aside, run "${commandText("member remove")}" ` +
  `and "${commandText("member add")}", then start the member with "--initial-cluster-state existing". If no healthy member is left, ` +
  `restore a backup with "${commandText("snapshot restore", "FILE", ["--data-dir", "NEW-DIRECTORY"])}".`;
