/** The dialog that undoes what the user has chosen. It shows the plan in read-only mode too, but writes only in edit mode. */

import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { UndoError } from "../../history/index.ts";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { countText } from "../../lib/text/format.ts";
import { isHarmful, isWrite, type Step } from "../../plan/index.ts";
import { consentText, needsConsent } from "../../undo/index.ts";
import {
  Button,
  Dialog,
  ErrorNotice,
  ErrorState,
  LoadingState,
  Notice,
  useDiscardQuestion,
} from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { isAllowed } from "../keys/model/access.ts";
import { NoteField } from "../keys/stamp.tsx";
import { EditSwitch } from "../layout.tsx";
import { useSession } from "../session.ts";
import { SharedState, useSharedState } from "../shared-state.ts";
import { useResource } from "../use-resource.ts";
import { capitalized } from "./change-set.tsx";
import { Caveats, Harm } from "./plan-notices.tsx";
import { type Preview, previewUndo, type ReadCounts } from "./run-undo.ts";
import { keysText, type Row } from "./step-list.tsx";
import { SearchableSteps } from "./step-search.tsx";
import { discardDraft, hasInput, keepDraft, type UndoDraft } from "./undo-drafts.ts";
import { closeUndoDialog, startUndo } from "./undo-runs.ts";

export function UndoDialog({ initialDraft }: { readonly initialDraft: UndoDraft }) {
  const [draft, setDraft] = useState(initialDraft);
  const { subject, overwrites = false, merges = false } = draft;
  const update = (fields: Partial<UndoDraft>) => {
    const next = { ...draft, ...fields };
    setDraft(next);
    keepDraft(next);
  };
  const readCounts = useMemo(() => new SharedState<ReadCounts>({ changes: 0, keys: 0 }), []);
  const { data, error, reload } = useResource(
    (signal) => previewUndo(subject, { overwrites, merges }, signal, readCounts),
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
      <PlanDialog draft={draft} onChange={update} preview={preview} isOutdated={data === undefined}>
        {(mergeableCount.current > 0 || merges) && (
          <Option isChecked={merges} onChange={(isChecked) => update({ merges: isChecked })}>
            Merge {mergeableCount.current > 0 ? keysText(mergeableCount.current) : "where possible"}, and keep
            the later changes to other fields or lines
          </Option>
        )}
        {(keepsChanges || overwrites || data === undefined) && (
          <Option isChecked={overwrites} onChange={(isChecked) => update({ overwrites: isChecked })}>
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
        <PlanningProgress readCounts={readCounts} />
      )}
    </Dialog>
  );
}

function PlanningProgress({ readCounts }: { readonly readCounts: SharedState<ReadCounts> }) {
  const { changes, keys } = useSharedState(readCounts);
  const progress = changes > 0 ? ` Read ${countText(changes, "change")} and ${keysText(keys)} so far.` : "";
  return <LoadingState label={`Reading the plan…${progress}`} />;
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
  readonly draft: UndoDraft;
  readonly onChange: (fields: Partial<UndoDraft>) => void;
  readonly preview: Preview;
  readonly isOutdated: boolean;
  readonly children: ComponentChildren;
}

function PlanDialog({ draft, onChange, preview, isOutdated, children }: PlanProps) {
  const { steps, plan, caveats } = preview;
  const session = useSession();
  const { subject, leftOutKeys, note = preview.note } = draft;
  const [hasConsent, setHasConsent] = useState(false);
  const rows = useMemo(() => steps.map((step): Row => [step, step.action]), [steps]);
  const writes = useMemo(
    () => steps.filter(({ key, action }) => isWrite(action) && !leftOutKeys.has(key)),
    [steps, leftOutKeys],
  );
  const { forbidden, isAllForbidden } = useMemo(() => {
    const isForbidden = ({ key }: Step) =>
      !isAllowed(session.identity, "write", { path: key, isFolder: false });
    const planned = steps.filter(({ action }) => isWrite(action));
    return {
      forbidden: writes.find(isForbidden),
      isAllForbidden: planned.length > 0 && planned.every(isForbidden),
    };
  }, [writes, session.identity]);
  const isValid = writes.length > 0 && !forbidden && noteProblemOf(note) === undefined;
  const toAccept = caveats.filter(needsConsent);
  const canWrite = session.isEditing && isValid && (hasConsent || toAccept.length === 0);
  const confirm = () =>
    startUndo({ draft, preview, accepted: hasConsent ? toAccept : [], writeCount: writes.length });
  const discard = () => {
    discardDraft(draft);
    closeUndoDialog();
  };
  const question = useDiscardQuestion("Discard your selection and note?", () => hasInput(draft), discard);
  const isDone = steps.length === 0 && plan.counts.unchanged > 0 && caveats.length === 0;
  const actions = (
    <>
      <div class="undo-mode">
        <EditSwitch session={session} />
        {!session.isEditing && !isAllForbidden && <span class="small muted">Switch it on to undo.</span>}
      </div>
      <Button key="cancel" onClick={question.cancel}>
        Cancel
      </Button>
      <Button variant="primary" disabled={!canWrite} isBusy={isOutdated} onClick={confirm}>
        {actionsText(writes)}
      </Button>
    </>
  );
  return (
    <Dialog
      title="Undo these changes?"
      actions={question.actions || actions}
      step={question.actions ? "discarding" : preview}
      isWide
      onClose={question.cancel}
    >
      {subject.heading(preview)}
      {steps.some(isHarmful) && <Harm writes={writes} />}
      {isAllForbidden && (
        <Notice tone="bad">
          Your roles do not allow you to change any of these keys. A user who may write them can run this
          undo.
        </Notice>
      )}
      {forbidden && !isAllForbidden && (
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
      {plan.writeCount === 0 && (
        <Notice tone={isDone ? "good" : "neutral"} icon={isDone ? "check" : "info"}>
          {isDone && "These changes are already undone. "}There is nothing to write.
        </Notice>
      )}
      <SearchableSteps
        rows={rows}
        leftOut={{ keys: leftOutKeys, onChange: (keys) => onChange({ leftOutKeys: keys }) }}
      />
      {plan.counts.unchanged > 0 && (
        <p class="muted">No write is needed for {keysText(plan.counts.unchanged)}.</p>
      )}
      <NoteField note={note} disabled={false} onChange={(text) => onChange({ note: text })} />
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
