/** Shows what an undo has done to each key. It looks like a success only if every chosen change was taken back. */

import { useMemo } from "preact/hooks";
import { UndoError } from "../../history/index.ts";
import { undoIdOf, writesOf } from "../../plan/index.ts";
import { isComplete, managerAdvice, omitsChosen } from "../../undo/index.ts";
import { Button, Dialog, ErrorNotice, Notice } from "../components/index.ts";
import { capitalized } from "./change-set.tsx";
import { Caveats } from "./plan-notices.tsx";
import { failureOf } from "./rest-store.ts";
import type { Result } from "./run-undo.ts";
import { keysText, type Row, StepList } from "./step-list.tsx";
import { type Subject, subjectOfSet, subjectOfUndo } from "./subject.tsx";
import { dismiss, showPlan, type UndoRun } from "./undo-runs.ts";

interface ResultProps {
  readonly run: UndoRun;
  readonly result: Result;
}

export function ResultDialog({ run, result }: ResultProps) {
  const { subject, preview } = run;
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
    </>
  );
  return (
    <Dialog title="Result of the undo" actions={actions} isWide onClose={onClose}>
      <Summary run={run} result={result} />
      {subject.heading(preview)}
      <Caveats caveats={preview.caveats} onUndo={(set) => onUndo(subjectOfSet(set))} />
      <StepList rows={rows} />
    </Dialog>
  );
}

export function Summary({ run: { subject, preview }, result: { journal, leftOut, error } }: ResultProps) {
  const { create, overwrite, delete: deleted, unchanged, pending, unknown } = journal.counts();
  const restoredCount = create + overwrite + deleted;
  const isAll =
    error === undefined &&
    isComplete(journal.results(), preview.caveats) &&
    leftOut.length === 0 &&
    !preview.caveats.some(omitsChosen);
  const isFull = failureOf(error).kind === "quota";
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
          the write. Undo the same changes again to see what remains.
        </Notice>
      )}
      {pending > 0 && (
        <Notice tone="warning">
          <strong>Not written yet: {keysText(pending)}.</strong>{" "}
          {isFull ? <QuotaSteps /> : "Undo the same changes again to continue."}
        </Notice>
      )}
      {error !== undefined && !isFull && <ErrorNotice error={error} />}
      {error instanceof UndoError && error.problem.kind === "stillDeleting" && (
        <p>Undo the same changes again to restore them.</p>
      )}
      {error instanceof UndoError && error.problem.kind === "controllerManager" && (
        <p>
          {capitalized(managerAdvice(error.problem, `"${["metastore undo", subject.id].join(" ").trim()}"`))}.
        </p>
      )}
    </>
  );
}

function QuotaSteps() {
  return (
    <>
      A quota is full, so the undo has made its deletions first. To finish:
      <ol>
        <li>
          An administrator runs <code>metastore compact now</code>, or raises the quota.
        </li>
        <li>Undo the same changes again.</li>
      </ol>
    </>
  );
}
