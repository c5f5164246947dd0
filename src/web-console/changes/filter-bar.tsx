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
import { changesUrl, type Filters, problemsOf } from "./filters.ts";
import { type Edge, edgeText, parseEdge } from "./period.ts";

/** Time after the last keystroke at which the search starts. */
const TYPING_DELAY_MS = 300;

const kinds = [
  { value: "all", title: "All" },
  { value: "deletions", title: "Deletions" },
] as const;

/** Returns the filters in the URL. */
export function useFilters(): Filters {
  const { prefix = "" } = usePlace();
  const options = new URLSearchParams(useRoute().query);
  const id = options.get("id");
  if (id) return { prefix: "", id };
  return {
    prefix,
    author: options.get("author")?.trim(),
    note: options.get("note")?.trim(),
    since: edgeOption(options.get("since") ?? "", "since"),
    until: edgeOption(options.get("until") ?? "", "until"),
    filter: options.get("filter") === "deletions" ? "deletions" : undefined,
  };
}

/** Keeps an invalid text, so that the view can report it. */
function edgeOption(text: string, edge: Edge): string {
  return parseEdge(text, edge) ?? text.trim();
}

export function FilterBar({ filters }: { readonly filters: Filters }) {
  const { identity } = useSession();
  const { prefix, author = "", note = "", since = "", until = "", filter = "all" } = filters;
  const set = (fields: Partial<Filters>) =>
    navigate(changesUrl({ ...filters, ...fields }), { replace: true });
  const [isExpanded, setExpanded] = useState(false);
  // On a phone, the fields would leave no room for the list.
  const isFoldable = useSharedState(isNarrow);
  const setCount = [author, note, since, until].filter(Boolean).length;
  const problems = problemsOf(filters);
  const field = (name: "author" | "note" | Edge) => ({
    value: filters[name] ?? "",
    isInvalid: problems.some((problem) => problem.name === name),
    onChange: (value: string) => set({ [name]: value }),
  });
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
        <FilterField label="Author" {...field("author")} />
        <FilterField label="Words in the note" {...field("note")} />
        <EdgeField label="Since" edge="since" {...field("since")} />
        <EdgeField label="Until" edge="until" {...field("until")} />
      </div>
      {!isAllowed(identity, "read", { path: prefix, isFolder: true }) && (
        <p class="small muted">This list covers the keys that your roles allow you to read.</p>
      )}
    </div>
  );
}

interface FieldProps {
  readonly label: string;
  /** The option in the URL. */
  readonly value: string;
  readonly isInvalid: boolean;
  readonly onChange: (value: string) => void;
}

interface FilterFieldProps extends FieldProps {
  readonly placeholder?: string;
  readonly toValue?: (text: string) => string;
  readonly toText?: (value: string) => string;
}

function FilterField(props: FilterFieldProps) {
  const { label, value, isInvalid, placeholder, toValue = (text) => text.trim(), toText = String } = props;
  const [text, setText] = useState(toText(value));
  const change = useRef(props.onChange);
  change.current = props.onChange;
  // The text stays as it was typed, unless something else has changed the option.
  const sent = useRef(value);
  useEffect(() => {
    if (value !== sent.current) setText(toText(value));
    sent.current = value;
  }, [value]);
  useEffect(() => {
    if (text === toText(value)) return;
    const timer = setTimeout(() => {
      sent.current = toValue(text);
      change.current(sent.current);
    }, TYPING_DELAY_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <Field label={label}>
      <input
        class="input"
        type="search"
        autocomplete="off"
        placeholder={placeholder}
        aria-invalid={isInvalid}
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
    </Field>
  );
}

/** A text field with a calendar. A `datetime-local` field would have no value for a date without a time. */
function EdgeField({ edge, ...props }: FieldProps & { readonly edge: Edge }) {
  const calendar = useRef<HTMLInputElement>(null);
  const toValue = (text: string) => edgeOption(text, edge);
  const toText = (value: string) => (parseEdge(value, edge) === undefined ? value : edgeText(value, edge));
  return (
    <div class="edge-field">
      <FilterField {...props} placeholder="YYYY-MM-DD hh:mm" toValue={toValue} toText={toText} />
      <input
        ref={calendar}
        class="visually-hidden"
        type="date"
        tabIndex={-1}
        aria-hidden="true"
        value={toText(props.value).slice(0, 10)}
        onChange={({ currentTarget }) => props.onChange(toValue(currentTarget.value))}
      />
      <Button
        icon="calendar"
        label={`Choose the ${edge === "since" ? "first" : "last"} day`}
        onClick={() => calendar.current?.showPicker()}
      />
    </div>
  );
}
