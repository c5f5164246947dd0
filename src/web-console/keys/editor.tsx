/** The form of the write dialog: the name of a new key, and the value in one of several notations. */

import { useMemo } from "preact/hooks";
import { formatSize } from "../../lib/text/format.ts";
import { Field } from "../components/index.ts";
import { Choice } from "./display.tsx";
import type { Bytes } from "./model/bytes.ts";
import { type Draft, fromDraft, type Notation, toDraft } from "./model/draft.ts";
import { parseEscaped } from "./model/escapes.ts";
import { KeyInOrder } from "./reading-order.tsx";
import { ValueField } from "./value-field.tsx";

interface EditorProps {
  /** The text in the input field for the name of a new key, or undefined to hide that field. */
  readonly keyText: string | undefined;
  readonly onKeyInput: (text: string) => void;
  readonly draft: Draft;
  /** The editor's text converted to bytes, or undefined if the text is invalid. It can lack the last keystrokes. */
  readonly value: Bytes | undefined;
  readonly onChange: (draft: Draft) => void;
}

const ESCAPE_HELP = String.raw`Write a backslash as \\, a byte as \xff and a character as \u{202e}.`;
const problems = {
  text: "The text contains an incomplete Unicode character.",
  json: "The text is not valid JSON.",
  escaped: `An escape sequence is invalid. ${ESCAPE_HELP}`,
  hex: "Write each byte as two hexadecimal digits.",
};

export function Editor({ keyText, onKeyInput, draft, value, onChange }: EditorProps) {
  const { notation, text, hasBom, hasCrlf } = draft;
  const [canBeText, canBeJson] = useMemo(
    () =>
      (["text", "json"] as const).map(
        (each) =>
          each === notation ||
          (each === "text" && notation === "json") ||
          (value !== undefined && toDraft(value, each) !== undefined),
      ),
    [notation, value],
  );
  const convert = (next: Notation) => {
    const current = fromDraft(draft);
    if (current !== undefined) onChange(toDraft(current, next) ?? draft);
    // Invalid JSON has no bytes to convert, but it can become plain text as it is.
    else if (notation === "json" && next === "text") onChange({ notation: next, text });
  };
  const isKeyInvalid = keyText !== undefined && parseEscaped(keyText) === undefined;
  const notes = [
    hasCrlf && "CRLF line endings are kept",
    hasBom && "The byte order mark is kept",
    notation === "json" && "Stored without white space",
    notation === "escaped" && ESCAPE_HELP,
  ];
  return (
    <>
      {keyText !== undefined && (
        <Field label="Key">
          <input
            class="input mono"
            aria-invalid={isKeyInvalid}
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={keyText}
            onInput={({ currentTarget }) => onKeyInput(currentTarget.value)}
          />
        </Field>
      )}
      <KeyInOrder text={keyText ?? ""} />
      {isKeyInvalid && (
        <p class="small editor-problem" role="status">
          {problems.escaped}
        </p>
      )}
      <ValueField
        text={text}
        isInvalid={value === undefined}
        onChange={(next) => onChange({ ...draft, text: next })}
      />
      <div class="editor-footer">
        <Choice
          label="Notation"
          options={[
            { value: "text", title: "Text", isDisabled: !canBeText },
            { value: "json", title: "JSON", isDisabled: !canBeJson },
            { value: "escaped", title: "Escaped" },
            { value: "hex", title: "Hex" },
          ]}
          value={notation}
          onChange={convert}
        />
        {value === undefined ? (
          <p class="small editor-problem" role="status">
            {problems[notation]}
          </p>
        ) : (
          <p class="small muted">{[formatSize(value.length), ...notes].filter(Boolean).join(" · ")}</p>
        )}
      </div>
    </>
  );
}
