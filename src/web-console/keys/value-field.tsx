/** The editor's text field. It holds one part of a large text at a time. */

import { useRef, useState } from "preact/hooks";
import { Button, Field } from "../components/index.ts";
import { PART_LINE_LENGTH_MAX, splitIntoParts } from "./model/parts.ts";
import { Pager } from "./pager.tsx";
import { LineInOrder } from "./reading-order.tsx";

interface ValueFieldProps {
  readonly text: string;
  readonly isInvalid: boolean;
  readonly onChange: (text: string) => void;
}

export function ValueField({ text, isInvalid, onChange }: ValueFieldProps) {
  // The boundaries of the parts stay while the user types, so that no text moves out of the field.
  const divided = useRef({ text: "", parts: [""] });
  if (divided.current.text !== text) divided.current = { text, parts: splitIntoParts(text) };
  const { parts } = divided.current;
  const [wanted, setWanted] = useState(0);
  const index = Math.min(wanted, parts.length - 1);
  const [caret, setCaret] = useState(0);
  const followCaret = ({ currentTarget }: Event) =>
    setCaret((currentTarget as HTMLTextAreaElement).selectionStart);
  const replacePart = (replacements: readonly string[]) => {
    const next = parts.toSpliced(index, 1, ...replacements);
    divided.current = { text: next.join(""), parts: next };
    setWanted(index);
    onChange(divided.current.text);
  };
  const divideLargeInsertion = (event: InputEvent) => {
    if (event.data === null || event.data.length <= PART_LINE_LENGTH_MAX) return;
    const { value, selectionStart, selectionEnd } = event.currentTarget as HTMLTextAreaElement;
    // A text area converts line endings in the same way.
    const inserted = event.data.replace(/\r\n?/g, "\n");
    const replacements = splitIntoParts(
      value.slice(0, selectionStart) + inserted + value.slice(selectionEnd),
    );
    if (replacements.length === 1) return;
    event.preventDefault();
    replacePart(replacements);
  };
  return (
    <div class="field">
      <Field label="Value">
        <textarea
          // Each part gets a new element, so that the browser's undo cannot bring in the text of another part.
          key={index}
          class="input mono editor-text"
          aria-invalid={isInvalid}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          value={parts[index]}
          onBeforeInput={divideLargeInsertion}
          onInput={(event) => {
            followCaret(event);
            replacePart([event.currentTarget.value]);
          }}
          onKeyUp={followCaret}
          onClick={followCaret}
        />
      </Field>
      <LineInOrder text={parts[index]!} caret={caret} />
      <Pager index={index} count={parts.length} onMove={setWanted}>
        <Button icon="trash" onClick={() => onChange("")}>
          Clear all parts
        </Button>
      </Pager>
    </div>
  );
}
