/** Completes an entry that a list has shown before its search reached the first change. */

import type { HistoryStore } from "../../history/index.ts";
import type { ChangeSet } from "./change-set.ts";
import { ChangeSetReader } from "./change-set-reader.ts";
import { wrongIdError } from "./entry.ts";
import { type ChangeId, idOf } from "./id.ts";
import { selectAll } from "./selection.ts";
import { endCheckOf } from "./set-ids.ts";

/**
 * Continues the list without a limit until the entry is complete, and returns the ID that it then has.
 * @throws UndoError if no set ends as the ID says.
 */
export async function readToStart(
  store: HistoryStore,
  id: Extract<ChangeId, { kind: "partialEntry" }>,
): Promise<ChangeId> {
  const { from, to, scope } = id;
  const selection = await selectAll(store, { ...scope, revisions: { from, to } });
  const reader = new ChangeSetReader(store, { ...selection, scope });
  const isWanted = (set: ChangeSet) => set.to === to && endCheckOf(set) === id.check;
  let set: ChangeSet | undefined;
  try {
    do {
      const complete = await reader.readPage();
      set = [...complete, ...reader.pendingSets()].findLast(isWanted);
    } while (!reader.isDone && (reader.isWithinRevision || reader.oldest === undefined || set?.isPartial));
  } finally {
    await reader.close();
  }
  if (set === undefined) throw reader.missing.error ?? wrongIdError(id);
  return { ...idOf(set), text: id.text };
}
