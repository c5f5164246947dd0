/** Shows what an undo has done to each key. It looks like a success only if every chosen change was taken back. */

import { useMemo } from "preact/hooks";
import { UndoError } from "../../history/index.ts";
import { undoIdOf, writesOf } from "../../plan/index.ts";
import { isComplete, managerAdvice, omitsChosen } from "../../undo/index.ts";
import { ApiError } from "../api.ts";
import { Button, Dialog, ErrorNotice, Notice } from "../components/index.ts";
import { capitalized } from "./change-set.tsx";
import { Caveats } from "./plan-notices.tsx";
import { failureOf } from "./rest-store.ts";
import { isUnfinished, type Result } from "./run-undo.ts";
import { keysText, type Row } from "./step-list.tsx";
import { SearchableSteps } from "./step-search.tsx";
import { type Subject, subjectOfSet, subjectOfUndo } from "./subject.tsx";
import { continueUndo, dismiss, showPlan, type UndoRun } from "./undo-runs.ts";

interface ResultProps {
  readonly run: UndoRun;
  readonly result: Result;
}

export function ResultDialog({ run, result }: ResultProps) {
  const { draft, preview } = run;
  const onClose = () => dismiss(run);
  const onUndo = (next: Subject) => {
    dismiss(run);
    showPlan(next);
  };
  const { journal, leftOut } = result;
  const rows = useMemo(
    () => [...journal.results(), ...leftOut.map((step): Row => [step, "left out"])],
    [result],
  );
  const writes = writesOf(journal, preview.operation);
  const undoId = journal.plan.isReversible && undoIdOf(writes);
  const actions = (
    <>
      <Button onClick={onClose}>Close</Button>
      {undoId && (
        <Button icon="restore" onClick={() => onUndo(subjectOfUndo(undoId, writes.keyCount))}>
          Undo this undo…
        </Button>
      )}
      {isUnfinished(result) && (
        <Button variant="primary" onClick={() => continueUndo(draft)}>
          Continue…
        </Button>
      )}
    </>
  );
  return (
    <Dialog title="Result of the undo" actions={actions} isWide onClose={onClose}>
      <Summary run={run} result={result} />
      {draft.subject.heading(preview)}
      <Caveats caveats={preview.caveats} onUndo={(set) => onUndo(subjectOfSet(set))} />
      <SearchableSteps rows={rows} />
    </Dialog>
  );
}

export function Summary({ run: { draft, preview }, result: { journal, leftOut, error } }: ResultProps) {
  const { create, overwrite, delete: deleted, unchanged, pending, unknown } = journal.counts();
  const restoredCount = create + overwrite + deleted;
  const isAll =
    error === undefined &&
    isComplete(journal.results(), preview.caveats) &&
    leftOut.length === 0 &&
    !preview.caveats.some(omitsChosen);
  const hasDeletedFirst = deleted > 0 && failureOf(error).kind === "quota";
  const isSignedOut = error instanceof ApiError && error.problem.status === 401;
  return (
    <>
      {(restoredCount > 0 || unknown === 0) && (
        <Notice tone={isAll ? "good" : "warning"} icon={isAll ? "check" : "alert"}>
          <strong>{isAll ? "Undone." : restoredCount > 0 ? "Partly undone." : "Not undone."}</strong> Restored
          the earlier state of {keysText(restoredCount)}.
          {unchanged > 0 && ` ${keysText(unchanged)} needed no change.`}
        </Notice>
      )}
      {unknown > 0 && (
        <Notice tone="warning">
          <strong>The outcome for {keysText(unknown)} is unknown,</strong> because the member did not confirm
          the write. Continue the undo to see what remains.
        </Notice>
      )}
      {pending > 0 && (
        <Notice tone="warning">
          <strong>Not written yet: {keysText(pending)}.</strong>{" "}
          {hasDeletedFirst && "A quota is full, so the undo has made its deletions first. "}You can continue
          with the same keys and note.
        </Notice>
      )}
      {isSignedOut && <Notice tone="bad">The undo stopped because your session had ended.</Notice>}
      {error !== undefined && !isSignedOut && <ErrorNotice error={error} />}
      {error instanceof UndoError && error.problem.kind === "stillDeleting" && (
        <p>Continue the undo to restore them.</p>
      )}
      {error instanceof UndoError && error.problem.kind === "controllerManager" && (
        <p>
          {capitalized(
            managerAdvice(error.problem, `"${["metastore undo", draft.subject.id].join(" ").trim()}"`),
          )}
          .
        </p>
      )}
    </>
  );
}
