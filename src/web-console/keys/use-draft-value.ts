/** Converts the editor's text to bytes, without making each keystroke in a large text wait for that. */

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Bytes } from "./model/bytes.ts";
import { type Draft, fromDraft } from "./model/draft.ts";
import { PART_LENGTH_MAX } from "./model/parts.ts";

/** Time after the last keystroke at which a large text is converted. */
const TYPING_PAUSE_MS = 400;

interface DraftValue {
  /** Undefined if the text is invalid, or if there is no draft. */
  readonly value: Bytes | undefined;
  /** False if `value` belongs to an earlier text, because the user is still typing. */
  readonly isCurrent: boolean;
}

export function useDraftValue(draft: Draft | undefined): DraftValue {
  const converted = useRef(draft);
  const [paused, setPaused] = useState(draft);
  if (draft === undefined || draft === paused || draft.text.length <= PART_LENGTH_MAX)
    converted.current = draft;
  const { current } = converted;
  useEffect(() => {
    if (current === draft) return;
    const timer = setTimeout(() => setPaused(draft), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [draft]);
  return { value: useMemo(() => current && fromDraft(current), [current]), isCurrent: current === draft };
}
