/** Stage 1 of an undo resolves what the user has chosen. No later stage looks at an ID, or at the words of a note. */

import {
  type Change,
  type ClusterPoint,
  type HistoryStore,
  ignoringGaps,
  readChanges,
} from "../history/index.ts";
import type { Caveat } from "./caveats.ts";
import { type Choice, chooseNote, type Part, type Parts, resolveChoice } from "./change-sets/choice.ts";

export interface Selected {
  /** The present, when the choice was resolved. */
  readonly point: ClusterPoint;
  readonly parts: Parts;
  /** The one note that a chosen change must have, if the filter asks for one. */
  readonly note: string | undefined;
  /** True if no ID fixes the end of the choice, so that it can include an earlier undo when it is made again. */
  readonly isOpenEnded: boolean;
  readonly caveats: readonly Caveat[];
}

/** @throws UndoError if an ID is wrong, or several notes match. */
export async function select(store: HistoryStore, choice: Choice): Promise<Selected> {
  const parts = await resolveChoice(store, choice);
  const [note, ...otherNotes] = await notesOf(store, parts, choice.filter.note);
  return {
    point: parts[0].point,
    parts,
    note,
    isOpenEnded: parts.every((part) =>
      part.kind === "revisions" ? part.isOpen : part.kind !== "runs" && part.idText === undefined,
    ),
    caveats: note === undefined ? [] : [{ kind: "note", effect: "note", note, otherNotes }],
  };
}

/** Returns the first part that has a change, or undefined if the change is not chosen. */
export function partOf({ parts, note }: Selected, change: Change): Part | undefined {
  return note === undefined || change.stamp.note === note
    ? parts.find((part) => part.includes(change))
    : undefined;
}

/** Returns the note that some words select, followed by the others that contain them. */
async function notesOf(store: HistoryStore, parts: Parts, words: string | undefined): Promise<string[]> {
  if (words === undefined) return [];
  const [notes, ordinaryNotes] = [new Set<string>(), new Set<string>()];
  for (const { query, includes } of parts) {
    const onMissing = ignoringGaps("the plan reads the same revisions, and reports their gaps");
    for await (const { changes } of readChanges(
      store,
      { ...query, keysOnly: true, skipsRoutine: true },
      onMissing,
    ))
      for (const { stamp } of changes.filter(includes)) {
        notes.add(stamp.note ?? "");
        if (stamp.undoes === undefined) ordinaryNotes.add(stamp.note ?? "");
      }
  }
  return [...new Set([chooseNote(words, notes, ordinaryNotes), ...notes])];
}
