/** Shows the open undo dialog, and a banner above every view for each confirmed undo that is not in that dialog. */

import { useLayoutEffect } from "preact/hooks";
import { Button, Dialog, Meter } from "../components/index.ts";
import { useRoute } from "../router.tsx";
import { useSession } from "../session.ts";
import { useSharedState } from "../shared-state.ts";
import { ResultDialog, Summary } from "./result-dialog.tsx";
import { keysText } from "./step-list.tsx";
import { UndoDialog } from "./undo-dialog.tsx";
import { closeUndoDialog, dismiss, type UndoRun, undoDialog, undoRuns } from "./undo-runs.ts";

export function Undos() {
  const { user } = useSession().identity;
  const route = useRoute();
  const shown = useSharedState(undoDialog);
  useLayoutEffect(() => closeUndoDialog, [route]);
  const shownRun = shown && "run" in shown ? shown.run : undefined;
  return (
    <>
      {useSharedState(undoRuns)
        .filter((run) => run.user === user && run !== shownRun)
        .map((run) => (
          <RunBanner key={run.id} run={run} />
        ))}
      {shownRun && <RunDialog key={shownRun.id} run={shownRun} />}
      {shown && "subject" in shown && <UndoDialog key={shown.subject.id} subject={shown.subject} />}
    </>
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
      {run.subject.heading(run.preview)}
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
