/** A modal dialog. The browser's `dialog` element confines the keyboard focus and handles Escape. */

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";

interface DialogProps {
  readonly title: string;
  /** The buttons at the bottom, with the cancelling button first. */
  readonly actions: ComponentChildren;
  readonly isWide?: boolean;
  /** Called when the user presses Escape. The dialog stays open for as long as it is rendered. */
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** Shows a dialog for as long as it is rendered. Afterwards, the focus returns to its previous element. */
export function Dialog({ title, actions, isWide, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = element.current!;
    dialog.showModal();
    return () => dialog.close();
  }, []);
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
