/**
 * The dialog that creates, edits, deletes or restores a key. Every write is confirmed on a diff, and is applied
 * only if the key is still the version in that diff.
 */

import { useEffect, useState } from "preact/hooks";
import type { Identity } from "../../lib/api/rest-types.ts";
import { noteProblemOf } from "../../lib/api/stamp.ts";
import { ApiError } from "../api.ts";
import { Button, Dialog, ErrorNotice, Notice } from "../components/index.ts";
import { useSession } from "../session.ts";
import { SharedState, useSharedState } from "../shared-state.ts";
import { DiffLines, KeyText } from "./display.tsx";
import { Editor } from "./editor.tsx";
import { changes } from "./live.ts";
import type { Bytes } from "./model/bytes.ts";
import { type Draft, initialDraft } from "./model/draft.ts";
import { escapeKey, parseEscaped } from "./model/escapes.ts";
import { detectFormat, isJson } from "./model/lines.ts";
import { compareAndSwap, readKey, type Stored } from "./requests.ts";
import { NoteField } from "./stamp.tsx";
import { useDraftValue } from "./use-draft-value.ts";

/** A write that the user has started. */
interface Intent {
  readonly action: "create" | "edit" | "delete" | "restore";
  readonly key: Bytes;
  /** The version that the write replaces, or null if the key must not exist. */
  readonly expected: Stored | null;
  /** The value to store, or the initial value in the editor. It is null for a deletion. */
  readonly value: Bytes | null;
  /** The revision whose value is restored. */
  readonly revision?: number;
}

type Step =
  | { readonly name: "editing" | "confirming" }
  /** The write was not sent, or was rejected and not applied. */
  | { readonly name: "failed"; readonly error: unknown }
  /** The key was changed by another write. `expected` is now its new version, and `previous` the one before. */
  | { readonly name: "conflict"; readonly previous: Stored | null }
  /** The write may or may not have been applied. With `isUnchanged`, a later read did not show it. */
  | { readonly name: "unknown"; readonly isUnchanged?: boolean; readonly error?: unknown }
  /** The key is already in the state that the write would produce. */
  | { readonly name: "matches" };

interface Write extends Intent {
  readonly user: string | undefined;
  readonly keyText: string;
  readonly note: string;
  /** The editor's contents. Absent for a deletion or a restore. */
  readonly draft: Draft | undefined;
  readonly step: Step;
  readonly isBusy?: boolean;
  /** True if an earlier attempt to send this write may or may not have been applied. */
  readonly wasUnknown?: boolean;
}

/**
 * The state of the open write dialog. It is global, so that the user's text is kept if the token expires and the
 * user signs in again.
 */
const pending = new SharedState<Write | undefined>(undefined);

/** Opens the dialog for a write. */
export function startWrite({ user }: Identity, intent: Intent): void {
  const hasEditor = intent.action === "create" || intent.action === "edit";
  pending.set({
    ...intent,
    user,
    keyText: escapeKey(intent.key),
    note: "",
    draft: hasEditor ? initialDraft(intent.value ?? "") : undefined,
    step: { name: hasEditor ? "editing" : "confirming" },
  });
}

/** Shows the dialog if the current user has started a write and the console is in edit mode. */
export function PendingWrite({ onCreated }: { readonly onCreated: (key: Bytes) => void }) {
  const { identity, isEditing } = useSession();
  const write = useSharedState(pending);
  if (write === undefined || write.user !== identity.user) return null;
  if (isEditing) return <WriteDialog write={write} onCreated={onCreated} />;
  return (
    <div class="pending-write">
      <Notice tone="warning">
        Your change to <KeyText bytes={write.key} /> is not finished. Switch on edit mode to continue.
      </Notice>
    </div>
  );
}

/** Reads the key. Returns the next step if the key is no longer as the write expects, and otherwise undefined. */
async function inspect({ key, expected }: Write, value: Bytes | null): Promise<Partial<Write> | undefined> {
  const current = await readKey(key);
  // A cluster that was restored from a snapshot can have another value at the same revision.
  if (current?.modRevision === expected?.modRevision && current?.value === expected?.value) return undefined;
  if ((current?.value ?? null) === value) return { step: { name: "matches" } };
  return { expected: current, step: { name: "conflict", previous: expected } };
}

/**
 * Sends the write. Returns the next step, or undefined if the write was applied.
 *
 * A browser resends a request if a reused connection breaks, and the page sees only the last response. A rejection
 * therefore does not prove that the write was not applied. Only a conflict that is found before sending does.
 */
async function send(write: Write, value: Bytes | null): Promise<Partial<Write> | undefined> {
  try {
    const next = await inspect(write, value);
    if (next !== undefined) return next;
  } catch (error) {
    return { step: { name: write.wasUnknown ? "unknown" : "failed", error } };
  }
  let rejection: ApiError | undefined;
  try {
    if (await compareAndSwap(write.key, write.expected, value, write.note)) return undefined;
  } catch (error) {
    if (!(error instanceof ApiError) || error.problem.outcome === "unknown")
      return { step: { name: "unknown", error }, wasUnknown: true };
    rejection = error;
  }
  const next = await inspect(write, value).catch((error) => ({ step: { name: "unknown" as const, error } }));
  // An earlier copy may still be in progress, unless the reason for the rejection applies to that copy too.
  const isPermanent = rejection !== undefined && ![429, 503].includes(rejection.problem.status);
  if (next === undefined && isPermanent && !write.wasUnknown)
    return { step: { name: "failed", error: rejection } };
  return { step: { name: "unknown", isUnchanged: true, error: rejection }, ...next, wasUnknown: true };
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

function WriteDialog({
  write,
  onCreated,
}: {
  readonly write: Write;
  readonly onCreated: (key: Bytes) => void;
}) {
  const { action, key, keyText, expected, draft, note, step, isBusy = false } = write;
  const [isDiscarding, setDiscarding] = useState(false);
  const update = (fields: Partial<Write>) => pending.set(pending.value && { ...pending.value, ...fields });
  const { value: typedValue, isCurrent } = useDraftValue(draft);
  const value = draft === undefined ? write.value : typedValue;
  const hasUnsavedText = (value !== write.value || !isCurrent) && step.name !== "matches";
  useEffect(() => {
    if (!hasUnsavedText) return;
    const warn = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", warn);
    return () => removeEventListener("beforeunload", warn);
  }, [hasUnsavedText]);

  const close = () => pending.set(undefined);
  const cancel = () => isBusy || (hasUnsavedText ? setDiscarding(!isDiscarding) : close());
  const submit = async () => {
    update({ isBusy: true });
    const next = await send(write, value ?? null);
    changes.set({ key });
    if (next !== undefined) return update({ ...next, isBusy: false });
    close();
    if (action === "create") onCreated(key);
  };
  const check = async () => {
    update({ isBusy: true });
    const next = await inspect(write, value ?? null).catch((error) => ({
      step: { name: "unknown" as const, error },
    }));
    update({ step: { name: "unknown", isUnchanged: true }, ...next, isBusy: false });
  };

  const typedKey = parseEscaped(keyText);
  const variant = action === "delete" || step.name === "conflict" ? "danger" : "primary";
  const cancelButton = (
    <Button key="cancel" onClick={cancel}>
      {write.wasUnknown ? "Close" : "Cancel"}
    </Button>
  );
  const actions = isDiscarding ? (
    <>
      <span class="dialog-question" role="alert">
        Discard your text?
      </span>
      <Button key="cancel" onClick={cancel}>
        Keep it
      </Button>
      <Button key="discard" variant="danger" onClick={close}>
        Discard
      </Button>
    </>
  ) : step.name === "matches" ? (
    <Button variant="primary" onClick={close}>
      Close
    </Button>
  ) : (
    <>
      {cancelButton}
      {draft && step.name !== "editing" && step.name !== "unknown" && (
        <Button disabled={isBusy} onClick={() => update({ step: { name: "editing" } })}>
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
          {step.name === "conflict"
            ? `${verbs[action]} anyway`
            : step.name === "unknown"
              ? "Try again"
              : verbs[action]}
        </Button>
      )}
    </>
  );
  const title =
    step.name === "confirming" && draft
      ? `${action === "create" ? "Create the key" : "Save the changes"}?`
      : titles[action];
  return (
    // Each step is a new dialog element. That moves the focus to a harmless control and announces the title.
    <Dialog key={step.name} title={stepTitles[step.name] ?? title} actions={actions} isWide onClose={cancel}>
      {(action !== "create" || step.name !== "editing") && (
        <p>
          <KeyText bytes={key} />
        </p>
      )}
      {step.name === "editing" ? (
        <Editor
          keyText={action === "create" ? keyText : undefined}
          onKeyInput={(text) => update({ keyText: text, expected: null })}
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
  write: { key, expected, draft, wasUnknown },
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
        {wasUnknown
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
