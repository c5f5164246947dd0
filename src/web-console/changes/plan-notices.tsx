/** Says what a plan destroys, and what it does not cover. */

import { commandText } from "../../lib/text/command-text.ts";
import type { Step } from "../../plan/index.ts";
import { type Caveat, type CaveatText, type ChangeSet, caveatText } from "../../undo/index.ts";
import { Button, Notice } from "../components/index.ts";
import { KeyText, PlainText } from "../keys/display.tsx";
import { ChangeSetHeading } from "./change-set.tsx";
import { ShortList } from "./short-list.tsx";
import { keysText } from "./step-list.tsx";

/** Sums up the harm, which the list of keys may spread over more than one screen. */
export function Harm({ writes }: { readonly writes: readonly Step[] }) {
  const deletedCount = writes.filter(({ action }) => action === "delete").length;
  const discarding = writes.filter(({ laterAuthors }) => laterAuthors !== undefined);
  const authors = [...new Set(discarding.flatMap(({ laterAuthors = [] }) => laterAuthors))];
  const parts = [
    deletedCount > 0 && `deletes ${keysText(deletedCount)}`,
    discarding.length > 0 &&
      `discards later changes to ${keysText(discarding.length)} by ${authors.join(", ")}`,
  ].filter(Boolean);
  // The notice stays if there is no harm, so that the checkboxes do not move under the pointer.
  return (
    <Notice tone={parts.length > 0 ? "warning" : "neutral"}>
      <PlainText text={`This undo ${parts.join(" and ") || "deletes no key"}.`} />
    </Notice>
  );
}

interface CaveatsProps {
  readonly caveats: readonly Caveat[];
  /** If set, each change set that a caveat names has a button that calls this. */
  readonly onUndo?: ((set: ChangeSet) => void) | undefined;
}

export function Caveats({ caveats, onUndo }: CaveatsProps) {
  return (
    <>
      {caveats.map(caveatText).map((text) => (
        <Notice key={text.sentence} tone="warning">
          {text.sets ? (
            <Sets sentence={text.sentence} sets={text.sets} onUndo={onUndo} />
          ) : (
            <PlainText text={text.sentence} />
          )}
          {text.keys && <Examples keys={text.keys} />}
          <Advice {...text} />
        </Notice>
      ))}
    </>
  );
}

function Examples({ keys }: { readonly keys: readonly string[] }) {
  return (
    <p>
      Such as{" "}
      {keys.map((key, index) => (
        <span key={key}>
          {index > 0 && ", "}
          <KeyText bytes={key} />
        </span>
      ))}
    </p>
  );
}

function Advice({ advice = [], consoleAdvice }: CaveatText) {
  if (consoleAdvice)
    return (
      <>
        {consoleAdvice.map((text) => (
          <p key={text}>{text}</p>
        ))}
      </>
    );
  return (
    <>
      {advice.map(({ text, command }) => (
        <p key={text + (command ? commandText(...command) : "")}>
          {text}
          {command && (
            <>
              :{" "}
              <code>
                <span class="key-text">{commandText(...command)}</span>
              </code>
            </>
          )}
        </p>
      ))}
    </>
  );
}

interface SetsProps extends Pick<CaveatsProps, "onUndo"> {
  readonly sentence: string;
  readonly sets: readonly ChangeSet[];
}

function Sets({ sentence, sets, onUndo }: SetsProps) {
  return (
    <details class="neighbours" open={onUndo !== undefined}>
      <summary>{sentence}</summary>
      <ShortList items={sets}>
        {(set) => (
          <li key={set.id}>
            <ChangeSetHeading set={set} />
            {onUndo && (
              <Button icon="restore" onClick={() => onUndo(set)}>
                Undo…
              </Button>
            )}
          </li>
        )}
      </ShortList>
    </details>
  );
}
