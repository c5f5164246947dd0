/** A modal dialog. The browser's `dialog` element confines the keyboard focus and handles Escape. */

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button } from "./controls.tsx";
import { endGesture } from "./gestures.ts";

/**
 * Time for which a new step ignores the pointer. That covers a double tap, whose clicks not every browser counts, and a click
 * that was aimed at the previous step.
 */
const SETTLING_MS = 400;

interface DialogProps {
  readonly title: string;
  /** The buttons at the bottom, with the cancelling button first. */
  readonly actions: ComponentChildren;
  readonly isWide?: boolean;
  /** A value that changes whenever the open dialog asks something else. One gesture never answers two steps. */
  readonly step?: unknown;
  /** Called when the user presses Escape. The dialog stays open for as long as it is rendered. */
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** Shows a dialog for as long as it is rendered. Afterwards, the focus returns to its previous element. */
export function Dialog({ title, actions, isWide, step, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => showModal(element.current!), []);
  useLayoutEffect(() => beginStep(element.current!), [step]);
  return (
    <dialog
      ref={element}
      class={isWide ? "dialog dialog-wide" : "dialog"}
      aria-labelledby={titleId}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      // A browser ignores `preventDefault` if Escape is pressed twice in a row.
      onClose={() => element.current?.showModal()}
    >
      <h2 id={titleId}>{title}</h2>
      <div class="dialog-body">{children}</div>
      <div class="dialog-actions">{actions}</div>
    </dialog>
  );
}

/** Protects a step from the gesture that has led to it. Returns the function that ends the step. */
function beginStep(dialog: HTMLDialogElement): () => void {
  endGesture();
  dialog.toggleAttribute("data-settling", true);
  const timer = setTimeout(() => dialog.removeAttribute("data-settling"), SETTLING_MS);
  return () => {
    clearTimeout(timer);
    endGesture();
  };
}

/** The label of the list entry from which the open dialog, or the first of a sequence of dialogs, was opened. */
let openingEntry: string | null | undefined;

/** Opens a dialog, and returns the function that closes it. */
function showModal(dialog: HTMLDialogElement): () => void {
  openingEntry ??= document.activeElement?.closest("article")?.ariaLabel;
  dialog.showModal();
  return () => {
    dialog.close();
    // The same render can open the next dialog of a sequence.
    queueMicrotask(() => document.querySelector("dialog[open]") ?? restoreFocus());
  };
}

/** The browser cannot restore the focus to an element that is gone, as after a write, which makes a list load again. */
function restoreFocus(): void {
  const entry = [...document.querySelectorAll("article")].find(({ ariaLabel }) => ariaLabel === openingEntry);
  openingEntry = undefined;
  if (document.activeElement !== document.body) return;
  const target = entry?.querySelector<HTMLElement>("button, a") ?? document.querySelector("main");
  target?.focus({ preventScroll: entry === undefined });
}

interface DiscardQuestion {
  /** Discards at once if there is no input. Otherwise it shows the question, or takes it back. */
  cancel(): void;
  /** While the question is open, the elements that replace the dialog's buttons. */
  readonly actions: ComponentChildren;
}

/** Asks before a dialog discards what the user has typed or chosen. The cancelling button needs the key "cancel" to keep the focus. */
export function useDiscardQuestion(
  question: string,
  hasInput: () => boolean,
  discard: () => void,
): DiscardQuestion {
  const [isAsking, setAsking] = useState(false);
  const cancel = () => (isAsking || hasInput() ? setAsking(!isAsking) : discard());
  const actions = isAsking && (
    <>
      <span class="dialog-question" role="alert">
        {question}
      </span>
      <Button key="cancel" onClick={cancel}>
        Keep it
      </Button>
      <Button key="discard" variant="danger" onClick={discard}>
        Discard
      </Button>
    </>
  );
  return { cancel, actions };
}
