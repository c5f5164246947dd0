/** Selects changes to users and roles by the arguments of `log` and `undo`, and says which changes are no longer kept. */

import type { AuthChange, AuthHistory } from "../../history/index.ts";
import { UndoError } from "../../history/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { authSetsOf, filterAuthChanges, revisionInAuthId } from "../../undo/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import type { Output } from "../framework/output/output.ts";
import type { CliChoice } from "./selection-arguments.ts";

/**
 * Returns the selected changes, oldest first. The filter only narrows an ID.
 * @throws UndoError if an ID is wrong, and CommandError (exit code 8) if its changes are no longer kept.
 */
export function selectAuthChanges(history: AuthHistory, { filter, authIds = [] }: CliChoice): AuthChange[] {
  const matching = filterAuthChanges(history, filter);
  if (authIds.length === 0) return matching;
  const sets = authSetsOf(history.changes);
  const named = new Set(
    authIds.flatMap((id) => sets.find((set) => set.id === id)?.changes ?? rejectId(id, history)),
  );
  return matching.filter((change) => named.has(change));
}

/** Says so if a period reaches further back than the recorded changes. */
export function reportStart(
  out: Output,
  { filter, authIds = [] }: CliChoice,
  { startMs }: AuthHistory,
): void {
  if (authIds.length === 0 && startMs > (filter.since?.getTime() ?? 0))
    out.notice(`The ${lostText(startMs)}.`);
}

function rejectId(id: string, { changes, startMs }: AuthHistory): never {
  const mismatch = `the ID ${id} matches no change to a user or role`;
  const oldestRevision = changes[0]?.revision ?? Number.POSITIVE_INFINITY;
  if (startMs > 0 && (revisionInAuthId(id) ?? 0) <= oldestRevision)
    throw new CommandError(
      "OUT_OF_RANGE",
      exitCode.compacted,
      `${mismatch}, and the ${lostText(startMs)}`,
      `"${commandText("log", ["--auth"])}" lists the later ones`,
    );
  throw new UndoError(
    { kind: "wrongId" },
    `${mismatch}: it is mistyped, is from another cluster, or its command changed nothing`,
  );
}

function lostText(startMs: number): string {
  return `changes to users and roles from before ${new Date(startMs).toISOString()} are no longer kept`;
}
