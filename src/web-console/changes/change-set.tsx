/** Shows one change set in the list: its heading, some of its keys, and its diffs. The undo dialog uses the same parts. */

import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { type Change, readChanges, typeOf } from "../../history/index.ts";
import { hasObjectView, objectNameOf } from "../../kubernetes/index.ts";
import {
  type ChangeSet,
  changeCountOf,
  deletionText,
  durationText,
  effectText,
  selectChoice,
} from "../../undo/index.ts";
import { request } from "../api.ts";
import { Badge, Button, ErrorState, LoadingState } from "../components/index.ts";
import { DiffLines, KeyText } from "../keys/display.tsx";
import type { Bytes } from "../keys/model/bytes.ts";
import { urlOf } from "../keys/place.ts";
import { Author, Note, Time } from "../keys/stamp.tsx";
import { Link } from "../router.tsx";
import { useResource } from "../use-resource.ts";
import { changesUrl, choiceOf } from "./filters.ts";
import { RestStore } from "./rest-store.ts";

/** Number of keys on one page of diffs. */
const PAGE_KEYS = 10;

const tones = { created: "good", changed: "accent", deleted: "bad" };
const undoneMarks = { all: "Undone", part: "Partly undone" };

export function capitalized(text: string): string {
  return text.replace(/^./, (first) => first.toUpperCase());
}

export function Period({ of }: { readonly of: Pick<ChangeSet, "stamp" | "endTime"> }) {
  const duration = durationText(of);
  return (
    <>
      <Time stamp={of.stamp} />
      {duration && `, took ${duration}`}
    </>
  );
}

interface HeadingProps {
  readonly set: ChangeSet;
  /** If true, the ID links to a page with only this set. */
  readonly hasLink?: boolean;
}

export function ChangeSetHeading({ set, hasLink }: HeadingProps) {
  const { stamp, commonPrefix, undone } = set;
  const deletion = deletionText(set);
  return (
    <div class="change-set-heading">
      <p>
        <strong>{deletion ? <KeyText bytes={capitalized(deletion)} /> : capitalized(effectText(set))}</strong>{" "}
        {commonPrefix !== "" && !deletion && (
          <>
            <span class="muted">under</span> <KeyText bytes={commonPrefix} />{" "}
          </>
        )}
        <Author stamp={stamp} />{" "}
        {undone && <Badge tone={undone === "all" ? "good" : "warning"}>{undoneMarks[undone]}</Badge>}
      </p>
      <p class="small muted">
        <span class="change-set-period">
          <Period of={set} />
        </span>{" "}
        {hasLink ? (
          <Link
            class="change-set-id"
            href={changesUrl({ prefix: "", id: set.id })}
            title="Link to this entry"
          >
            ID {set.id}
          </Link>
        ) : (
          <span class="change-set-id">ID {set.id}</span>
        )}{" "}
        {set.isPartial && <Badge>May have begun earlier</Badge>}
      </p>
      <Note stamp={stamp} />
    </div>
  );
}

interface EntryProps {
  readonly set: ChangeSet;
  readonly onUndo: () => void;
}

export function ChangeSetEntry({ set, onUndo }: EntryProps) {
  const [isOpen, setOpen] = useState(false);
  const { sample, keyCount } = set;
  return (
    <article class="change-set" aria-label={`Change set ${set.id}`}>
      <ChangeSetHeading set={set} hasLink />
      <div class="actions">
        <Button icon={isOpen ? "chevronDown" : "chevronRight"} onClick={() => setOpen(!isOpen)}>
          {isOpen ? "Hide diffs" : "Show diffs"}
        </Button>
        <Button icon="restore" onClick={onUndo}>
          Undo…
        </Button>
      </div>
      {isOpen ? (
        <Diffs key={set.id} set={set} />
      ) : (
        <div class="change-set-keys">
          {sample.map(({ key, type, objectName }) => (
            <ChangedKey key={key} bytes={key} objectName={objectName} label={type} />
          ))}
          {sample.length > 0 && keyCount !== sample.length && (
            <p class="small muted">{keyCount === undefined ? "…" : `and ${keyCount - sample.length} more`}</p>
          )}
        </div>
      )}
    </article>
  );
}

interface ChangedKeyProps {
  readonly bytes: Bytes;
  readonly objectName: Bytes | undefined;
  readonly label: keyof typeof tones;
  /** The revision to select in the key's history. */
  readonly revision?: number;
}

function ChangedKey({ bytes, objectName, label, revision }: ChangedKeyProps) {
  return (
    <p class="changed-key">
      <span class={`small tone-${tones[label]}`}>{label}</span>{" "}
      <Link href={urlOf({ key: bytes, tab: "history", revision })}>
        <KeyText bytes={objectName ?? bytes} />
      </Link>
    </p>
  );
}

interface PagerProps {
  readonly offset: number;
  readonly count: number;
  readonly onMove: (offset: number) => void;
}

function Pager({ offset, count, onMove }: PagerProps): ComponentChildren {
  const end = Math.min(count, offset + PAGE_KEYS);
  if (offset === 0 && end === count) return null;
  return (
    <div class="actions">
      <span class="small muted">
        {offset + 1}–{end} of {count}
      </span>
      <Button
        icon="chevronLeft"
        label="Previous keys"
        disabled={offset === 0}
        onClick={() => onMove(offset - PAGE_KEYS)}
      />
      <Button icon="chevronRight" label="Next keys" disabled={end === count} onClick={() => onMove(end)} />
    </div>
  );
}

async function* changesOf({ id }: ChangeSet, signal: AbortSignal): AsyncGenerator<Change[], void> {
  const store = new RestStore(request, signal);
  const { query, includes } = await selectChoice(store, choiceOf(id));
  const detail = {
    hasPrevious: true,
    acceptsThinned: true,
    isOldestFirst: true,
    expectedCount: 2 * PAGE_KEYS,
  };
  // The list names the excluded prefixes, and has not counted their changes either.
  for await (const { changes } of readChanges(
    store,
    { ...query, ...detail },
    { onExcluded: () => undefined },
  ))
    yield changes.filter(includes);
}

/** Returns a function that reads the changes of a set until it has more than `count` of them. It keeps what it has read. */
function changeReaderOf(set: ChangeSet, signal: AbortSignal) {
  const pages = changesOf(set, signal);
  const changes: Change[] = [];
  return async (count: number) => {
    while (changes.length <= count) {
      const page = await pages.next();
      if (page.done) return { changes, count: changes.length };
      changes.push(...page.value);
    }
    return { changes, count: Math.max(changes.length, changeCountOf(set)) };
  };
}

function Diffs({ set }: { readonly set: ChangeSet }) {
  const [offset, setOffset] = useState(0);
  // A reader cannot continue after an error, so a retry replaces it.
  const [attempt, setAttempt] = useState(() => new AbortController());
  useEffect(() => () => attempt.abort(), [attempt]);
  const read = useMemo(() => changeReaderOf(set, attempt.signal), [attempt]);
  const { data, error } = useResource(() => read(offset + PAGE_KEYS), [offset, read]);
  return (
    <div class="change-set-diffs">
      {error && <ErrorState error={error} onRetry={() => setAttempt(new AbortController())} />}
      {!error && !data && <LoadingState />}
      {data?.changes.slice(offset, offset + PAGE_KEYS).map((change) => (
        <Diff key={`${change.revision} ${change.key}`} change={change} />
      ))}
      {!error && <Pager offset={offset} count={data?.count ?? changeCountOf(set)} onMove={setOffset} />}
    </div>
  );
}

function Diff({ change }: { readonly change: Change }) {
  const { key, revision, before, after } = change;
  const type = typeOf(change);
  const value = (after ?? before)?.value;
  const objectName = hasObjectView(key, value) ? objectNameOf(key, value) : undefined;
  const labels = {
    created: "First value",
    changed: `Changes since revision ${before?.modRevision}`,
    deleted: "Deleted value",
  };
  return (
    <div class="field">
      <ChangedKey bytes={key} objectName={objectName} label={type} revision={revision} />
      {before?.isThinned || after?.isThinned ? (
        <p class="small muted">
          {before?.isErased || after?.isErased
            ? "A value has been erased"
            : "The change log has thinned a value"}
          , so there is no diff.
        </p>
      ) : (
        <DiffLines path={key} label={labels[type]} before={before?.value ?? ""} after={after?.value ?? ""} />
      )}
    </div>
  );
}
