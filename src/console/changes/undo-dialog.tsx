/** The dialog that undoes a change set. It shows the plan in read-only mode too, but writes only in edit mode. */

import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { type ChangeSet, changeSetId, isRestorableObject } from "../../undo/index.ts";
import { Button, Dialog, ErrorState, Meter, Notice } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { changes } from "../keys/live.ts";
import { isAllowed } from "../keys/model/access.ts";
import { type Bytes, hexOf } from "../keys/model/bytes.ts";
import { NoteField } from "../keys/stamp.tsx";
import { EditSwitch } from "../layout.tsx";
import { useSession } from "../session.ts";
import { useResource } from "../use-resource.ts";
import { ChangeSetHeading } from "./change-set.tsx";
import { keysText, PlanView, ResultView, writesOf } from "./plan-view.tsx";
import { findWholeSet, type Plan, PlanReader, PlanTooLargeError } from "./read-plan.ts";
import type { Filters } from "./requests.ts";
import { type Outcome, PlanWriter } from "./write-plan.ts";

interface UndoProps {
  readonly set: ChangeSet;
  /** The filters with which the set was found. Only the prefix limits the undo. */
  readonly filters: Filters;
  readonly onClose: () => void;
}

export function UndoDialog(props: UndoProps) {
  const { filters, onClose } = props;
  const { prefix } = filters;
  const [set, setWholeSet] = useState(props.set);
  const [share, setShare] = useState(0);
  const { data, error, reload } = useResource(async (signal) => {
    const whole = await findWholeSet(props.set, filters, signal);
    setWholeSet(whole);
    return await new PlanReader(whole, prefix, signal, setShare).read();
  }, []);
  const obstacle = obstacleOf(data, error);
  if (data !== undefined && obstacle === undefined) return <PlanDialog {...props} set={set} plan={data} />;
  return (
    <Frame {...props} set={set} title="Undo a change set" actions={<Button onClick={onClose}>Close</Button>}>
      {obstacle === undefined && error === undefined && <Progress label="Reading the plan…" share={share} />}
      {obstacle === undefined && error !== undefined && <ErrorState error={error} onRetry={reload} />}
      {obstacle !== undefined && (
        <>
          <p>
            <strong>{obstacle}</strong> Use this command, which also shows its plan first:
          </p>
          <pre class="command">{undoCommand(set, prefix)}</pre>
        </>
      )}
    </Frame>
  );
}

/** Returns why the undo needs the CLI, or undefined if the console can do it. */
function obstacleOf(plan: Plan | undefined, error: unknown): string | undefined {
  if (error instanceof PlanTooLargeError) return "This change set is too large for the browser.";
  // Kubernetes deletes an object again if it comes back with its deletion mark. Only the CLI finds the version before that mark.
  const mayBeMarked = (value = "") => value.startsWith("k8s\0") || value.includes('"deletionTimestamp"');
  const restoresObject =
    plan !== undefined &&
    plan.set.counts.deleted > 0 &&
    plan.overwriting.some(({ key, wanted }) => isRestorableObject(key) && mayBeMarked(wanted?.value));
  return restoresObject ? "The console cannot bring back this Kubernetes object." : undefined;
}

function PlanDialog({ plan, ...props }: UndoProps & { readonly plan: Plan }) {
  const session = useSession();
  const [note, setNote] = useState(`undo ${changeSetId(plan.set)}`);
  const [overwrites, setOverwrites] = useState(false);
  const [restoredCount, setRestoredCount] = useState<number>();
  const [outcome, setOutcome] = useState<Outcome>();
  const controller = useMemo(() => new AbortController(), []);
  // The undo stops if the dialog disappears, as it does when the user navigates back.
  useEffect(() => () => controller.abort(), []);
  const steps = overwrites ? plan.overwriting : plan.keeping;
  const writes = useMemo(() => writesOf(steps), [steps]);
  const forbidden = useMemo(
    () => writes.find(({ key }) => !isAllowed(session.identity, "write", { path: key, isFolder: false })),
    [writes, session.identity],
  );

  if (outcome !== undefined) {
    return (
      <Dialog
        title="Result of the undo"
        actions={<Button onClick={props.onClose}>Close</Button>}
        isWide
        onClose={props.onClose}
      >
        <ResultView plan={plan} steps={steps} outcome={outcome} />
        <Subject {...props} />
      </Dialog>
    );
  }
  if (restoredCount !== undefined) {
    const stop = <Button onClick={() => controller.abort()}>Stop</Button>;
    return (
      <Frame {...props} title="Undoing the change set" actions={stop} onClose={() => undefined}>
        <Progress
          label={`Restored ${restoredCount} of ${keysText(writes.length)}…`}
          share={restoredCount / writes.length}
        />
      </Frame>
    );
  }

  const submit = async () => {
    setRestoredCount(0);
    setOutcome(await new PlanWriter(note, controller.signal, setRestoredCount).write(steps, plan.revision));
    changes.set({});
  };
  const canWrite = session.isEditing && writes.length > 0 && !forbidden && noteProblemOf(note) === undefined;
  const actions = (
    <>
      <div class="undo-mode">
        <EditSwitch session={session} />
        {!session.isEditing && <span class="small muted">Switch it on to undo.</span>}
      </div>
      <Button onClick={props.onClose}>Cancel</Button>
      <Button variant="primary" disabled={!canWrite} onClick={submit}>
        Restore {keysText(writes.length)}
      </Button>
    </>
  );
  return (
    <Frame {...props} title="Undo this change set?" actions={actions}>
      {forbidden && (
        <Notice tone="bad">
          Your roles do not allow you to change <KeyText bytes={forbidden.key} />. To undo a part of the set,
          enter a prefix in the view.
        </Notice>
      )}
      <PlanView plan={plan} steps={steps}>
        {plan.keeping.some(({ action }) => action === "conflict") && (
          <label class="undo-overwrite">
            <input type="checkbox" checked={overwrites} onChange={() => setOverwrites(!overwrites)} />
            Overwrite the later changes too
          </label>
        )}
        <NoteField note={note} disabled={false} onChange={setNote} />
      </PlanView>
    </Frame>
  );
}

interface FrameProps extends UndoProps {
  readonly title: string;
  readonly actions: ComponentChildren;
  readonly children: ComponentChildren;
}

function Frame({ title, actions, children, ...props }: FrameProps) {
  return (
    // Each stage gets a new dialog element, which moves the focus and announces the title.
    <Dialog key={title} title={title} actions={actions} isWide onClose={props.onClose}>
      <Subject {...props} />
      {children}
    </Dialog>
  );
}

/** Says what is being undone. */
function Subject({ set, filters: { prefix } }: UndoProps) {
  return (
    <>
      <ChangeSetHeading set={set} />
      {prefix !== "" && (
        <p class="small muted">
          The undo covers only the keys under <KeyText bytes={prefix} />. If the change set has other keys,
          clear the prefix in the view to include them.
        </p>
      )}
    </>
  );
}

function Progress({ label, share }: { readonly label: string; readonly share: number }) {
  return (
    <div class="field">
      <p role="status">{label}</p>
      <Meter share={share} />
    </div>
  );
}

/** Returns the command that undoes a set under `prefix`, quoted for a POSIX shell. */
function undoCommand(set: ChangeSet, prefix: Bytes): string {
  // The CLI reads only the escape sequence \xNN.
  const text = prefix.replace(/[^ -~]|\\/g, (byte) => `\\x${hexOf(byte)}`);
  const quoted = /^[\w./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
  return `metastore undo ${changeSetId(set)} ${text.startsWith("-") ? "-- " : ""}${quoted}`.trim();
}
