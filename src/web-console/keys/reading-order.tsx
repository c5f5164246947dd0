/** Repeats typed text that has right-to-left letters. A form field cannot keep the folders of a key, or names and values, in order. */

import type { ComponentChildren } from "preact";
import { KeyText, LineText } from "./display.tsx";
import { hasRightToLeft } from "./model/direction.ts";
import { parseEscaped } from "./model/escapes.ts";

function ReadingOrder({ children }: { readonly children: ComponentChildren }) {
  return (
    // A screen reader has the field's own text in the right order.
    <p class="reading-order small" aria-hidden="true">
      <span class="muted">In order:</span> <bdi dir="ltr">{children}</bdi>
    </p>
  );
}

/** @param text - A key or a prefix, with escape sequences. */
export function KeyInOrder({ text }: { readonly text: string }) {
  const key = hasRightToLeft(text) && text.includes("/") ? parseEscaped(text) : undefined;
  if (key === undefined) return null;
  return (
    <ReadingOrder>
      <KeyText bytes={key} />
    </ReadingOrder>
  );
}

/** Shows the line of `text` that has the caret. */
export function LineInOrder({ text, caret }: { readonly text: string; readonly caret: number }) {
  if (!hasRightToLeft(text)) return null;
  const start = text.slice(0, caret).lastIndexOf("\n") + 1;
  const [line = ""] = text.slice(start).split("\n", 1);
  return (
    <ReadingOrder>
      <LineText text={line.trim()} />
    </ReadingOrder>
  );
}
