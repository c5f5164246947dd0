/** Shows the open undo dialog, and a banner above every view for each confirmed undo and each draft that is not in that dialog. */

import { useLayoutEffect } from "preact/hooks";
import { Button, Dialog, Meter, useDiscardQuestion } from "../components/index.ts";
import { useRoute } from "../router.tsx";
import { useSession } from "../session.ts";
import { useSharedState } from "../shared-state.ts";
import { ResultDialog, Summary } from "./result-dialog.tsx";
import { isUnfinished } from "./run-undo.ts";
import { keysText } from "./step-list.tsx";
import { UndoDialog } from "./undo-dialog.tsx";
import {
  discardDraft,
  draftFor,
  idOfSubject,
  isSameUndo,
  type UndoDraft,
  undoDrafts,
} from "./undo-drafts.ts";
import { closeUndoDialog, continueUndo, dismiss, type UndoRun, undoDialog, undoRuns } from "./undo-runs.ts";

export function Undos() {
  const { user } = useSession().identity;
  const route = useRoute();
  const shown = useSharedState(undoDialog);
  useLayoutEffect(() => closeUndoDialog, [route]);
  const shownRun = shown && "run" in shown ? shown.run : undefined;
  const planned =
    shown && "subject" in shown ? (shown.draft ?? draftFor({ user, subject: shown.subject })) : undefined;
  const runs = useSharedState(undoRuns).filter(({ draft }) => draft.user === user);
  const visible = [...runs.map(({ draft }) => draft), ...(planned ? [planned] : [])];
  const waiting = useSharedState(undoDrafts).filter(
    (draft) => draft.user === user && !visible.some((other) => isSameUndo(draft, other)),
  );
  return (
    <>
      {runs.map((run) => run !== shownRun && <RunBanner key={run.id} run={run} />)}
      {waiting.map((draft) => (
        <DraftBanner key={idOfSubject(draft.subject)} draft={draft} />
      ))}
      {shownRun && <RunDialog key={shownRun.id} run={shownRun} />}
      {planned && <UndoDialog key={idOfSubject(planned.subject)} initialDraft={planned} />}
    </>
  );
}

function DraftBanner({ draft }: { readonly draft: UndoDraft }) {
  const discard = () => discardDraft(draft);
  const question = useDiscardQuestion("Discard your selection and note?", () => true, discard);
  return (
    <section class="card undo-banner" aria-label="Undo">
      <div class="field">
        <p role="status">
          <strong>An undo is not finished.</strong> Your selection of keys and your note are kept.
        </p>
        {draft.subject.heading()}
      </div>
      {question.actions || (
        <>
          <Button key="cancel" onClick={question.cancel}>
            Discard…
          </Button>
          <Button onClick={() => continueUndo(draft)}>Continue…</Button>
        </>
      )}
    </section>
  );
}

function RunDialog({ run }: { readonly run: UndoRun }) {
  const result = useSharedState(run.result);
  if (result !== undefined) return <ResultDialog run={run} result={result} />;
  const actions = (
    <>
      <Button onClick={closeUndoDialog}>Continue in the background</Button>
      <Button onClick={run.stop}>Stop</Button>
    </>
  );
  return (
    <Dialog title="Undoing the changes" actions={actions} isWide onClose={closeUndoDialog}>
      {run.draft.subject.heading(run.preview)}
      <Progress run={run} />
    </Dialog>
  );
}

function RunBanner({ run }: { readonly run: UndoRun }) {
  const result = useSharedState(run.result);
  return (
    <section class="card undo-banner" aria-label="Undo">
      {result === undefined ? (
        <>
          <Progress run={run} />
          <Button onClick={run.stop}>Stop</Button>
        </>
      ) : (
        <>
          <div class="field">
            <Summary run={run} result={result} />
          </div>
          <Button onClick={() => undoDialog.set({ run })}>Show the result</Button>
          {isUnfinished(result) && <Button onClick={() => continueUndo(run.draft)}>Continue…</Button>}
          <Button variant="ghost" icon="close" label="Dismiss" onClick={() => dismiss(run)} />
        </>
      )}
    </section>
  );
}

function Progress({ run }: { readonly run: UndoRun }) {
  const writtenCount = useSharedState(run.writtenCount);
  return (
    <div class="field">
      <p role="status">
        <strong>Undoing.</strong> Wrote {writtenCount} of {keysText(run.writeCount)}…
      </p>
      <Meter share={writtenCount / run.writeCount} />
    </div>
  );
}
