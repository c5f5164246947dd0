/** Shows the author, time and note of a change, and asks for the note of a write. */

import { type JsonStamp, noteProblemOf } from "../../lib/api/stamp.ts";
import { formatLocalTime } from "../../lib/text/format.ts";
import { Field, Icon, sentence } from "../components/index.ts";
import { PlainText } from "./display.tsx";

/** Words that keep a user from being mistaken for a certificate, an address or the server of the same name. */
const kindLabels = { user: "", certificate: "certificate ", address: "address ", server: "the server " };

export function Time({ stamp: { time } }: { readonly stamp: JsonStamp }) {
  if (time === undefined) return null;
  return (
    <time class="small muted" dateTime={time} title="Approximate time">
      {formatLocalTime(new Date(time))}
    </time>
  );
}

export function Author({ stamp: { author, authorKind, unverifiedName } }: { readonly stamp: JsonStamp }) {
  if (authorKind === undefined) return null;
  if (unverifiedName !== undefined) {
    return (
      <span class="author">
        <span class="muted">by </span>
        <PlainText text={unverifiedName} />
        <span class="muted"> (unverified, {author})</span>
      </span>
    );
  }
  return (
    <span class="author">
      <span class="muted">by {kindLabels[authorKind]}</span>
      {author !== undefined && <PlainText text={author} />}
    </span>
  );
}

export function Note({ stamp: { note } }: { readonly stamp: JsonStamp }) {
  if (note === undefined) return null;
  return (
    <span class="note" title="Note">
      <Icon name="note" />
      <PlainText text={note} />
    </span>
  );
}

interface NoteFieldProps {
  readonly note: string;
  readonly disabled: boolean;
  readonly onChange: (note: string) => void;
}

/** The field for the note of a write. The dialog must not send a note for which `noteProblemOf` has a reason. */
export function NoteField({ note, disabled, onChange }: NoteFieldProps) {
  const problem = noteProblemOf(note);
  return (
    <div class="field">
      <Field label="Note">
        <input
          class="input"
          placeholder="Optional, for the history"
          autocomplete="off"
          aria-invalid={problem !== undefined}
          disabled={disabled}
          value={note}
          onInput={({ currentTarget }) => onChange(currentTarget.value)}
        />
      </Field>
      {problem !== undefined && (
        <p class="small editor-problem" role="alert">
          {sentence(problem)}
        </p>
      )}
    </div>
  );
}
