/** The field in which the user types a prefix, with escape sequences for any byte. */

import { useEffect, useRef, useState } from "preact/hooks";
import { Icon } from "../components/index.ts";
import type { Bytes } from "./model/bytes.ts";
import { escapeKey, parseEscaped } from "./model/escapes.ts";
import { KeyInOrder } from "./reading-order.tsx";

/** Time after the last keystroke in the search field at which the search starts. */
const SEARCH_DELAY_MS = 150;

export function Search({
  prefix,
  onSearch,
}: {
  readonly prefix: Bytes;
  readonly onSearch: (prefix: Bytes) => void;
}) {
  const [text, setText] = useState(escapeKey(prefix));
  const typed = parseEscaped(text);
  const search = useRef(onSearch);
  search.current = onSearch;
  useEffect(() => {
    if (typed !== prefix) setText(escapeKey(prefix));
  }, [prefix]);
  useEffect(() => {
    if (typed === undefined || typed === prefix) return;
    const timer = setTimeout(() => search.current(typed), SEARCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return (
    <search class="key-search">
      <Icon name="search" />
      <input
        class="input"
        type="search"
        aria-label="Search by prefix"
        placeholder="Search by prefix"
        aria-invalid={typed === undefined}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
      <KeyInOrder text={text} />
      {typed === undefined && (
        <p class="small muted" role="status">
          Write a backslash as <code>\\</code> and a byte as <code>\xff</code>.
        </p>
      )}
    </search>
  );
}
