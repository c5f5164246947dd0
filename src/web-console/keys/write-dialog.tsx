/**
 * The dialog that creates, edits, deletes or restores a key. Every write is confirmed on a diff, and is applied
 * only if the key is still the version in that diff.
 */

import type { Identity } from "../../lib/api/rest-types.ts";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { Button, Dialog, ErrorNotice, Notice, useDiscardQuestion } from "../components/index.ts";
import { askBeforeLeaving } from "../leaving.ts";
import { navigate } from "../router.tsx";
import { useSession } from "../session.ts";
import { SharedState, useSharedState } from "../shared-state.ts";
import { DiffLines, KeyText } from "./display.tsx";
import { Editor } from "./editor.tsx";
import { changes } from "./live.ts";
import type { Bytes } from "./model/bytes.ts";
import { type Draft, fromDraft, initialDraft } from "./model/draft.ts";
import { escapeKey, parseEscaped } from "./model/escapes.ts";
import { detectFormat, isJson } from "./model/lines.ts";
import { urlOf, usePlace } from "./place.ts";
import type { Stored } from "./requests.ts";
import { checkWrite, type KeyWrite, type Outcome, sendWrite } from "./send-write.ts";
import { NoteField } from "./stamp.tsx";
import { useDraftValue } from "./use-draft-value.ts";

/** A write that the user has started. */
interface Intent extends Pick<KeyWrite, "key" | "expected"> {
  readonly action: "create" | "edit" | "delete" | "restore";
  /** The value to store, or the initial value in the editor. It is null for a deletion. */
  readonly value: Bytes | null;
  /** The revision whose value is restored. */
  readonly revision?: number;
}

type Step = { readonly name: "editing" | "confirming" } | Outcome;

interface Write extends Intent, KeyWrite {
  readonly user: string | undefined;
  readonly keyText: string;
  readonly initialKeyText: string;
  /** The editor's contents. Absent for a deletion or a restore. */
  readonly draft: Draft | undefined;
  readonly step: Step;
  readonly isBusy?: boolean;
  /** True if another client has changed the key since the user began, so that `expected` is that client's version. */
  readonly isContested?: boolean;
}

/**
 * The state of the open write dialog. It is global, so that the user's text is kept if the token expires and the
 * user signs in again.
 */
const pending = new SharedState<Write | undefined>(undefined);

askBeforeLeaving(() => pending.value !== undefined && hasInput(pending.value));

/** Returns whether closing the dialog would lose a value, a name or a note that the user has typed. */
function hasInput({ draft, value, keyText, initialKeyText, note, step }: Write): boolean {
  if (step.name === "matches") return false;
  return note !== "" || keyText !== initialKeyText || (draft !== undefined && fromDraft(draft) !== value);
}

/** Opens the dialog for a write. */
export function startWrite({ user }: Identity, intent: Intent): void {
  const hasEditor = intent.action === "create" || intent.action === "edit";
  pending.set({
    ...intent,
    user,
    keyText: escapeKey(intent.key),
    initialKeyText: escapeKey(intent.key),
    note: "",
    unconfirmed: [],
    draft: hasEditor ? initialDraft(intent.value ?? "") : undefined,
    step: { name: hasEditor ? "editing" : "confirming" },
  });
}

/** Shows the dialog in every view, if the current user has started a write and the console is in edit mode. */
export function PendingWrite() {
  const { identity, isEditing } = useSession();
  const write = useSharedState(pending);
  if (write === undefined || write.user !== identity.user) return null;
  if (isEditing) return <WriteDialog write={write} />;
  return (
    <div class="pending-write">
      <Notice tone="warning">
        Your change to <KeyText bytes={write.key} /> is not finished. Switch on edit mode to continue.
      </Notice>
    </div>
  );
}

const titles = {
  create: "New key",
  edit: "Edit the value",
  delete: "Delete the key?",
  restore: "Restore this version?",
};
const stepTitles: Partial<Record<Step["name"], string>> = {
  conflict: "Conflict with another write",
  unknown: "The write was not confirmed",
  matches: "Nothing left to write",
};
const verbs = { create: "Create", edit: "Save", delete: "Delete", restore: "Restore" };

function WriteDialog({ write }: { readonly write: Write }) {
  const { action, key, keyText, expected, draft, note, step, isBusy = false } = write;
  const { prefix } = usePlace();
  const update = (fields: Partial<Write>) => pending.set(pending.value && { ...pending.value, ...fields });
  const { value: typedValue, isCurrent } = useDraftValue(draft);
  const value = draft === undefined ? write.value : typedValue;

  const close = () => pending.set(undefined);
  const question = useDiscardQuestion("Discard your text?", () => hasInput(write), close);
  const cancel = () => isBusy || question.cancel();
  const submit = async () => {
    update({ isBusy: true });
    const next = await sendWrite(write, value ?? null);
    changes.set({ key });
    if (next !== undefined) return update({ ...next, isBusy: false });
    close();
    if (action === "create") navigate(urlOf({ prefix, key }));
  };
  const check = async () => {
    update({ isBusy: true });
    update({ ...(await checkWrite(write, value ?? null)), isBusy: false });
  };
  const backToEditor = () =>
    update({ step: { name: "editing" }, ...(step.name === "conflict" && { isContested: true }) });

  const typedKey = parseEscaped(keyText);
  const replaces = action === "create" && expected !== null;
  const verb = replaces ? "Replace" : verbs[action];
  const variant = action === "delete" || step.name === "conflict" || replaces ? "danger" : "primary";
  const cancelButton = (
    <Button key="cancel" onClick={cancel}>
      {write.unconfirmed.length > 0 ? "Close" : "Cancel"}
    </Button>
  );
  const actions =
    step.name === "matches" ? (
      <Button variant="primary" onClick={close}>
        Close
      </Button>
    ) : (
      <>
        {cancelButton}
        {draft && step.name !== "editing" && (
          <Button disabled={isBusy} onClick={backToEditor}>
            Back to the editor
          </Button>
        )}
        {step.name === "editing" ? (
          <Button
            key="review"
            variant="primary"
            disabled={!typedKey || !isCurrent || value === undefined || value === expected?.value}
            onClick={() => update({ key: typedKey!, step: { name: "confirming" } })}
          >
            Review
          </Button>
        ) : step.name === "unknown" && !step.isUnchanged ? (
          <Button key="check" variant="primary" isBusy={isBusy} onClick={check}>
            Check the key
          </Button>
        ) : (
          <Button
            key={step.name}
            variant={variant}
            isBusy={isBusy}
            disabled={noteProblemOf(note) !== undefined}
            onClick={submit}
          >
            {step.name === "conflict" ? `${verb} anyway` : step.name === "unknown" ? "Try again" : verb}
          </Button>
        )}
      </>
    );
  const reviewTitle = replaces
    ? "Replace the value?"
    : action === "create"
      ? "Create the key?"
      : "Save the changes?";
  const title = step.name === "confirming" && draft ? reviewTitle : titles[action];
  return (
    // Each step is a new dialog element. That moves the focus to a harmless control and announces the title.
    <Dialog
      key={step.name}
      title={stepTitles[step.name] ?? title}
      actions={question.actions || actions}
      step={question.actions ? "discarding" : step}
      isWide
      onClose={cancel}
    >
      {(action !== "create" || step.name !== "editing") && (
        <p>
          <KeyText bytes={key} />
        </p>
      )}
      {step.name === "editing" ? (
        <Editor
          keyText={action === "create" ? keyText : undefined}
          onKeyInput={(text) =>
            update({ keyText: text, expected: null, isContested: false, unconfirmed: [] })
          }
          draft={draft!}
          value={value ?? undefined}
          onChange={(next) => update({ draft: next })}
        />
      ) : (
        <Review write={write} value={value ?? null} />
      )}
      {step.name !== "editing" && step.name !== "matches" && (
        <NoteField note={note} disabled={isBusy} onChange={(text) => update({ note: text })} />
      )}
    </Dialog>
  );
}

function Review({ write, value }: { readonly write: Write; readonly value: Bytes | null }) {
  const { action, expected, step, revision } = write;
  if (step.name === "matches") {
    return (
      <Notice tone="good" icon="check">
        {value === null ? "The key no longer exists." : "The key now has this value."} Either an earlier
        attempt was applied, or another client made the same change.
      </Notice>
    );
  }
  const breaksJson =
    value !== null && expected !== null && detectFormat(expected.value) === "json" && !isJson(value);
  const source = action === "restore" ? `The value of revision ${revision}` : "Your value";
  const label =
    value === null
      ? "The value to delete"
      : expected === null
        ? source
        : `${source}, compared with revision ${expected.modRevision}`;
  return (
    <>
      {step.name === "failed" && <ErrorNotice error={step.error} />}
      {step.name === "unknown" && (
        <Notice tone="warning">
          <strong>The outcome is unknown.</strong>{" "}
          {!step.isUnchanged
            ? "The write may or may not have been applied."
            : expected === null
              ? "The key does not exist now. The write may still be applied, or another client may have deleted the key after the write."
              : "The key has not changed so far, but the write may still be applied. Trying again is safe, because it too requires the key to be unchanged."}
        </Notice>
      )}
      {step.name === "unknown" && step.error !== undefined && <ErrorNotice error={step.error} />}
      {step.name === "conflict" && <Conflict write={write} previous={step.previous} />}
      {step.name === "confirming" && write.isContested && expected !== null && (
        <Notice tone="warning">
          <strong>
            {action === "create" ? "The key already exists." : "The key was changed while you were editing."}
          </strong>{" "}
          Your value replaces that of revision {expected.modRevision}.
        </Notice>
      )}
      {breaksJson && (
        <Notice tone="warning">The current value is JSON, but the new value is not valid JSON.</Notice>
      )}
      <DiffLines
        path={write.draft ? undefined : write.key}
        label={label}
        before={expected?.value ?? ""}
        after={value ?? ""}
      />
      {value !== null && expected?.lease !== undefined && (
        <p class="muted">
          The key stays attached to lease <code>{expected.lease}</code>.
        </p>
      )}
      {value !== null && expected === null && (
        <p class="muted">The key is created without a lease, so it does not expire.</p>
      )}
    </>
  );
}

function Conflict({
  write: { key, expected, draft, unconfirmed },
  previous,
}: {
  readonly write: Write;
  readonly previous: Stored | null;
}) {
  const what =
    expected === null
      ? "The key was deleted in the meantime."
      : previous === null
        ? "The key already exists."
        : `The key was changed at revision ${expected.modRevision}.`;
  return (
    <>
      <Notice tone="warning">
        <strong>{what}</strong>{" "}
        {unconfirmed.length > 0
          ? "Your write may have been applied before that; see the key's history."
          : "Your change was not applied."}
        {draft && " Your text is still in the editor."}
      </Notice>
      {expected !== null && previous !== null && (
        <DiffLines
          path={draft ? undefined : key}
          label={`What changed since revision ${previous.modRevision}`}
          before={previous.value}
          after={expected.value}
        />
      )}
    </>
  );
}
