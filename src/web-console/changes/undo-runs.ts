/** The undos that the user has confirmed. They live outside the component tree, so that they continue in every view. */

import type { Caveat } from "../../undo/index.ts";
import { credentials } from "../api.ts";
import { changes } from "../keys/live.ts";
import { askBeforeLeaving } from "../leaving.ts";
import { SharedState } from "../shared-state.ts";
import { isUnfinished, type Preview, type Result, writeUndo } from "./run-undo.ts";
import type { Subject } from "./subject.tsx";
import { discardDraft, isSameUndo, keepDraft, type UndoDraft, undoDrafts } from "./undo-drafts.ts";

/** What the user has confirmed. */
export interface Confirmed {
  readonly draft: UndoDraft;
  readonly preview: Preview;
  readonly accepted: readonly Caveat[];
  readonly writeCount: number;
}

export interface UndoRun extends Confirmed {
  readonly id: number;
  readonly writtenCount: SharedState<number>;
  /** Undefined while the undo is writing. */
  readonly result: SharedState<Result | undefined>;
  stop(): void;
}

/** The undos that are writing, and those whose result the user has not dismissed. */
export const undoRuns = new SharedState<readonly UndoRun[]>([]);

/** What the open dialog shows: the plan for a subject, which can continue a draft, or an undo that has been confirmed. */
export const undoDialog = new SharedState<
  { readonly subject: Subject; readonly draft?: UndoDraft } | { readonly run: UndoRun } | undefined
>(undefined);

let lastId = 0;

askBeforeLeaving(isUndoing);

export function isUndoing(): boolean {
  return undoRuns.value.some(({ result }) => result.value === undefined);
}

export function showPlan(subject: Subject): void {
  undoDialog.set({ subject });
}

/** Plans an undo again, with the user's choices. The keys that it has already restored need no write. */
export function continueUndo(stopped: UndoDraft): void {
  // The user may have opened the plan since, and changed the choices.
  const draft = undoDrafts.value.find((kept) => isSameUndo(kept, stopped)) ?? stopped;
  keepDraft(draft);
  dismissResultsOf(draft);
  undoDialog.set({ subject: draft.subject, draft });
}

function dismissResultsOf(draft: UndoDraft): void {
  undoRuns.set(
    undoRuns.value.filter((run) => run.result.value === undefined || !isSameUndo(run.draft, draft)),
  );
}

export function closeUndoDialog(): void {
  undoDialog.set(undefined);
}

/** Starts to write an undo, and shows its dialog. */
export async function startUndo(confirmed: Confirmed): Promise<void> {
  const { preview, accepted, draft } = confirmed;
  const { leftOutKeys, note = preview.note } = draft;
  const controller = new AbortController();
  const run: UndoRun = {
    ...confirmed,
    id: ++lastId,
    writtenCount: new SharedState(0),
    result: new SharedState<Result | undefined>(undefined),
    stop: () => controller.abort(),
  };
  dismissResultsOf(draft);
  undoRuns.set([...undoRuns.value, run]);
  undoDialog.set({ run });
  // The undo must not continue with the token of the next user.
  const unsubscribe = credentials.subscribe(run.stop);
  const onProgress = (count: number) => run.writtenCount.set(run.writtenCount.value + count);
  const result = await writeUndo(preview, leftOutKeys, {
    accepted,
    note,
    stop: controller.signal,
    onProgress,
  });
  if (!isUnfinished(result)) discardDraft(draft);
  run.result.set(result);
  unsubscribe();
  changes.set({});
}

/** Forgets an undo that has ended. */
export function dismiss(run: UndoRun): void {
  undoRuns.set(undoRuns.value.filter((each) => each !== run));
  closeUndoDialog();
}
