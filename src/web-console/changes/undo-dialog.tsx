/** The dialog that undoes what the user has chosen. It shows the plan in read-only mode too, but writes only in edit mode. */

import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { UndoError } from "../../history/index.ts";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { isHarmful, isWrite, type Step } from "../../plan/index.ts";
import { consentText, needsConsent } from "../../undo/index.ts";
import { Button, Dialog, ErrorNotice, ErrorState, LoadingState, Notice } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { isAllowed } from "../keys/model/access.ts";
import { NoteField } from "../keys/stamp.tsx";
import { EditSwitch } from "../layout.tsx";
import { useSession } from "../session.ts";
import { useResource } from "../use-resource.ts";
import { capitalized } from "./change-set.tsx";
import { Caveats, Harm } from "./plan-notices.tsx";
import { type Preview, previewUndo } from "./run-undo.ts";
import { keysText, type Row, StepList } from "./step-list.tsx";
import type { Subject } from "./subject.tsx";
import { closeUndoDialog, startUndo } from "./undo-runs.ts";

export function UndoDialog({ subject }: { readonly subject: Subject }) {
  const [overwrites, setOverwrites] = useState(false);
  const [merges, setMerges] = useState(false);
  const { data, error, reload } = useResource(
    (signal) => previewUndo(subject, { overwrites, merges }, signal),
    [overwrites, merges],
  );
  // A plan stays visible while its other variant is read, so that the user's choices and the focus are kept.
  const shown = useRef(data);
  const preview = data ?? (error ? undefined : shown.current);
  shown.current = preview;
  // A plan that merges or overwrites has no mergeable keys, so the number is that of the last plan with some.
  const mergeableCount = useRef(0);
  mergeableCount.current = preview?.mergeableKeys.length || mergeableCount.current;
  if (preview !== undefined) {
    const keepsChanges = preview.steps.some(
      ({ action, keptAuthors }) => action === "conflict" || keptAuthors,
    );
    return (
      <PlanDialog subject={subject} preview={preview} isOutdated={data === undefined}>
        {mergeableCount.current > 0 && (
          <Option isChecked={merges} onChange={setMerges}>
            Merge {keysText(mergeableCount.current)}, and keep the later changes to other fields or lines
          </Option>
        )}
        {(keepsChanges || overwrites || data === undefined) && (
          <Option isChecked={overwrites} onChange={setOverwrites}>
            Overwrite the later changes too
          </Option>
        )}
      </PlanDialog>
    );
  }
  return (
    <Dialog
      title="Undo changes"
      actions={<Button onClick={closeUndoDialog}>Close</Button>}
      isWide
      onClose={closeUndoDialog}
    >
      {subject.heading()}
      {error ? (
        <Obstacle error={error} id={subject.id} onRetry={reload} />
      ) : (
        <LoadingState label="Reading the plan…" />
      )}
    </Dialog>
  );
}

interface ObstacleProps {
  readonly error: Error;
  readonly id: string | undefined;
  readonly onRetry: () => void;
}

function Obstacle({ error, id, onRetry }: ObstacleProps) {
  if (!(error instanceof UndoError)) return <ErrorState error={error} onRetry={onRetry} />;
  if (error.problem.kind !== "tooLarge") return <ErrorNotice error={error} />;
  return (
    <>
      <p>
        <strong>This undo is too large for the browser.</strong> Use this command, which also{" "}
        {id ? "shows its plan first" : "lists the busy keys"}:
      </p>
      <pre class="command">metastore undo {id}</pre>
    </>
  );
}

interface PlanProps {
  readonly subject: Subject;
  readonly preview: Preview;
  readonly isOutdated: boolean;
  readonly children: ComponentChildren;
}

function PlanDialog({ subject, preview, isOutdated, children }: PlanProps) {
  const { steps, plan, caveats } = preview;
  const session = useSession();
  const [note, setNote] = useState(preview.note);
  const [leftOutKeys, setLeftOutKeys] = useState<ReadonlySet<string>>(new Set());
  const [hasConsent, setHasConsent] = useState(false);
  const rows = useMemo(() => steps.map((step): Row => [step, step.action]), [steps]);
  const writes = useMemo(
    () => steps.filter(({ key, action }) => isWrite(action) && !leftOutKeys.has(key)),
    [steps, leftOutKeys],
  );
  const forbidden = useMemo(
    () => writes.find(({ key }) => !isAllowed(session.identity, "write", { path: key, isFolder: false })),
    [writes, session.identity],
  );
  const isValid = writes.length > 0 && !forbidden && noteProblemOf(note) === undefined;
  const toAccept = caveats.filter(needsConsent);
  const canWrite = session.isEditing && isValid && (hasConsent || toAccept.length === 0);
  const confirm = () =>
    startUndo({
      user: session.identity.user,
      subject,
      preview,
      accepted: hasConsent ? toAccept : [],
      leftOutKeys,
      writeCount: writes.length,
      note,
    });
  const actions = (
    <>
      <div class="undo-mode">
        <EditSwitch session={session} />
        {!session.isEditing && <span class="small muted">Switch it on to undo.</span>}
      </div>
      <Button onClick={closeUndoDialog}>Cancel</Button>
      <Button variant="primary" disabled={!canWrite} isBusy={isOutdated} onClick={confirm}>
        {actionsText(writes)}
      </Button>
    </>
  );
  return (
    <Dialog title="Undo these changes?" actions={actions} isWide onClose={closeUndoDialog}>
      {subject.heading(preview)}
      {steps.some(isHarmful) && <Harm writes={writes} />}
      {forbidden && (
        <Notice tone="bad">
          Your roles do not allow you to change <KeyText bytes={forbidden.key} />. Leave that key out, or
          enter a prefix in the view.
        </Notice>
      )}
      <Caveats caveats={caveats} />
      {toAccept.length > 0 && (
        <Option isChecked={hasConsent} onChange={setHasConsent}>
          {consentText(toAccept).label}
        </Option>
      )}
      {children}
      {plan.writeCount === 0 && <Notice tone="neutral">There is nothing to write.</Notice>}
      <StepList rows={rows} leftOut={{ keys: leftOutKeys, onChange: setLeftOutKeys }} />
      {plan.counts.unchanged > 0 && (
        <p class="muted">Already as before these changes: {keysText(plan.counts.unchanged)}.</p>
      )}
      <NoteField note={note} disabled={false} onChange={setNote} />
    </Dialog>
  );
}

/** Returns a text such as "Delete 1 key and overwrite 136". */
function actionsText(writes: readonly Step[]): string {
  const parts = ["delete", "overwrite", "create"]
    .map((action) => ({ action, count: writes.filter((step) => step.action === action).length }))
    .filter(({ count }) => count > 0)
    .map(({ action, count }, index) => `${action} ${index === 0 ? keysText(count) : count}`);
  return capitalized([parts.slice(0, -1).join(", "), parts.at(-1) ?? "undo"].filter(Boolean).join(" and "));
}

interface OptionProps {
  readonly isChecked: boolean;
  readonly onChange: (isChecked: boolean) => void;
  readonly children: ComponentChildren;
}

function Option({ isChecked, onChange, children }: OptionProps) {
  return (
    <label class="check">
      <input type="checkbox" checked={isChecked} onChange={() => onChange(!isChecked)} />
      {children}
    </label>
  );
}
