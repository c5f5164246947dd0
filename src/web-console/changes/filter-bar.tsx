/** The filters of the changes view. They are kept in the URL, so that a search can be shared. */

import { useEffect, useRef, useState } from "preact/hooks";
import { Button, Field } from "../components/index.ts";
import { Choice, isNarrow } from "../keys/display.tsx";
import { isAllowed } from "../keys/model/access.ts";
import { usePlace } from "../keys/place.ts";
import { Search } from "../keys/search.tsx";
import { navigate, useRoute } from "../router.tsx";
import { useSession } from "../session.ts";
import { useSharedState } from "../shared-state.ts";
import { changesUrl, type Filters } from "./filters.ts";

/** Time after the last keystroke at which the search starts. */
const TYPING_DELAY_MS = 300;

const kinds = [
  { value: "all", title: "All" },
  { value: "deletions", title: "Deletions" },
] as const;

/** Returns the filters in the URL. Invalid ones are ignored. */
export function useFilters(): Filters {
  const { prefix = "" } = usePlace();
  const options = new URLSearchParams(useRoute().query);
  return {
    prefix,
    author: options.get("author") ?? undefined,
    note: options.get("note") ?? undefined,
    since: toUtc(options.get("since") ?? ""),
    until: toUtc(options.get("until") ?? ""),
    filter: options.get("filter") === "deletions" ? "deletions" : undefined,
  };
}

export function FilterBar({ filters }: { readonly filters: Filters }) {
  const { identity } = useSession();
  const { prefix, author = "", note = "", since, until, filter = "all" } = filters;
  const set = (fields: Partial<Filters>) =>
    navigate(changesUrl({ ...filters, ...fields }), { replace: true });
  const [isExpanded, setExpanded] = useState(false);
  // On a phone, the fields would leave no room for the list.
  const isFoldable = useSharedState(isNarrow);
  const setCount = [author, note, since, until].filter(Boolean).length;
  return (
    <div class="changes-filters">
      <Search prefix={prefix} onSearch={(next) => set({ prefix: next })} />
      <Choice
        label="Changes to list"
        options={kinds}
        value={filter}
        onChange={(next) => set({ filter: next === "all" ? undefined : next })}
      />
      {isFoldable && (
        <Button icon={isExpanded ? "chevronDown" : "chevronRight"} onClick={() => setExpanded(!isExpanded)}>
          Filters{setCount > 0 && ` (${setCount} set)`}
        </Button>
      )}
      <div class="changes-fields small" hidden={isFoldable && !isExpanded}>
        <FilterField label="Author" type="search" value={author} onChange={(text) => set({ author: text })} />
        <FilterField
          label="Words in the note"
          type="search"
          value={note}
          onChange={(text) => set({ note: text })}
        />
        <FilterField
          label="Since"
          type="datetime-local"
          value={toLocal(since)}
          onChange={(text) => set({ since: toUtc(text) })}
        />
        <FilterField
          label="Until"
          type="datetime-local"
          value={toLocal(until)}
          onChange={(text) => set({ until: toUtc(text) })}
        />
      </div>
      {!isAllowed(identity, "read", { path: prefix, isFolder: true }) && (
        <p class="small muted">This list covers the keys that your roles allow you to read.</p>
      )}
    </div>
  );
}

interface FilterFieldProps {
  readonly label: string;
  readonly type: "search" | "datetime-local";
  readonly value: string;
  readonly onChange: (text: string) => void;
}

function FilterField({ label, type, value, onChange }: FilterFieldProps) {
  const [text, setText] = useState(value);
  const change = useRef(onChange);
  change.current = onChange;
  useEffect(() => setText(value), [value]);
  useEffect(() => {
    if (text === value) return;
    const timer = setTimeout(() => change.current(text), TYPING_DELAY_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <Field label={label}>
      <input
        class="input"
        // The types of Preact accept either value, but not their union.
        type={type as "search"}
        autocomplete="off"
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
    </Field>
  );
}

/** Converts a time to RFC 3339 format, which has four digits for the year. Returns undefined if that is not possible. */
function toUtc(text: string): string | undefined {
  const time: string | null = new Date(text).toJSON();
  return /^\d{4}-/.test(time ?? "") ? time : undefined;
}

/** Converts a time to the value of a `datetime-local` field. */
function toLocal(time: string | undefined): string {
  if (time === undefined) return "";
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}
