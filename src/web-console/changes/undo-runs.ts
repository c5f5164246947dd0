/** The undos that the user has confirmed. They live outside the component tree, so that they continue in every view. */

import type { Caveat } from "../../undo/index.ts";
import { credentials } from "../api.ts";
import { changes } from "../keys/live.ts";
import { SharedState } from "../shared-state.ts";
import { type Preview, type Result, writeUndo } from "./run-undo.ts";
import type { Subject } from "./subject.tsx";

/** What the user has confirmed. */
export interface Confirmed {
  readonly user: string | undefined;
  readonly subject: Subject;
  readonly preview: Preview;
  readonly accepted: readonly Caveat[];
  readonly leftOutKeys: ReadonlySet<string>;
  readonly writeCount: number;
  readonly note: string;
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

/** What the open dialog shows: the plan for a subject, or an undo that has been confirmed. */
export const undoDialog = new SharedState<
  { readonly subject: Subject } | { readonly run: UndoRun } | undefined
>(undefined);

let lastId = 0;

export function showPlan(subject: Subject): void {
  undoDialog.set({ subject });
}

export function closeUndoDialog(): void {
  undoDialog.set(undefined);
}

/** Starts to write an undo, and shows its dialog. */
export async function startUndo(confirmed: Confirmed): Promise<void> {
  const { preview, leftOutKeys, accepted, note } = confirmed;
  const controller = new AbortController();
  const run: UndoRun = {
    ...confirmed,
    id: ++lastId,
    writtenCount: new SharedState(0),
    result: new SharedState<Result | undefined>(undefined),
    stop: () => controller.abort(),
  };
  undoRuns.set([...undoRuns.value, run]);
  undoDialog.set({ run });
  // The undo must not continue with the token of the next user.
  const unsubscribe = credentials.subscribe(run.stop);
  const confirmLeaving = (event: Event) => event.preventDefault();
  addEventListener("beforeunload", confirmLeaving);
  const onProgress = (count: number) => run.writtenCount.set(run.writtenCount.value + count);
  run.result.set(
    await writeUndo(preview, leftOutKeys, { accepted, note, stop: controller.signal, onProgress }),
  );
  removeEventListener("beforeunload", confirmLeaving);
  unsubscribe();
  changes.set({});
}

/** Forgets an undo that has ended. */
export function dismiss(run: UndoRun): void {
  undoRuns.set(undoRuns.value.filter((each) => each !== run));
  closeUndoDialog();
}
