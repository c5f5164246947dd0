/** Shows one change set in the list: its heading, some of its keys, and its diffs. The undo dialog uses the same parts. */

import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import {
  type Change,
  type ChangeSet,
  ChangeSetFilter,
  changeCountOf,
  changeSetId,
  durationText,
  effectText,
  typeOf,
} from "../../undo/index.ts";
import { Badge, Button, ErrorState, LoadingState, Notice } from "../components/index.ts";
import { DiffLines, KeyText } from "../keys/display.tsx";
import type { Bytes } from "../keys/model/bytes.ts";
import { urlOf } from "../keys/place.ts";
import { Author, Note, Time } from "../keys/stamp.tsx";
import { Link } from "../router.tsx";
import { useResource } from "../use-resource.ts";
import { queryOf, readChangePage } from "./requests.ts";

/** Number of keys on one page of diffs or of a plan. */
export const PAGE_KEYS = 10;

/** The colour of each type of change, and of each write of a plan. */
const tones: Record<string, string> = { created: "good", create: "good", deleted: "bad", delete: "bad" };

export function ChangeSetHeading({ set }: { readonly set: ChangeSet }) {
  const { stamp, commonPrefix } = set;
  const duration = durationText(set);
  return (
    <div class="change-set-heading">
      <p>
        <strong>{effectText(set).replace(/^./, (first) => first.toUpperCase())}</strong>{" "}
        {commonPrefix !== "" && (
          <>
            <span class="muted">under</span> <KeyText bytes={commonPrefix} />{" "}
          </>
        )}
        <Author stamp={stamp} />
      </p>
      <p class="small muted">
        <Time stamp={stamp} />
        {duration && `, in ${duration}`} <span class="change-set-id">ID {changeSetId(set)}</span>{" "}
        {set.isPartial && <Badge>May have begun earlier</Badge>}
      </p>
      <Note stamp={stamp} />
    </div>
  );
}

interface EntryProps {
  readonly set: ChangeSet;
  readonly prefix: Bytes;
}

export function ChangeSetEntry({ set, prefix, onUndo }: EntryProps & { readonly onUndo: () => void }) {
  const [isOpen, setOpen] = useState(false);
  const { sample, keyCount } = set;
  return (
    <article class="change-set" aria-label={`Change set ${changeSetId(set)}`}>
      <ChangeSetHeading set={set} />
      <div class="actions">
        <Button icon={isOpen ? "chevronDown" : "chevronRight"} onClick={() => setOpen(!isOpen)}>
          {isOpen ? "Hide diffs" : "Show diffs"}
        </Button>
        <Button icon="restore" onClick={onUndo}>
          Undo…
        </Button>
      </div>
      {isOpen ? (
        <Diffs key={set.from} set={set} prefix={prefix} />
      ) : (
        <div class="change-set-keys">
          {sample.map(({ key, type }) => (
            <ChangedKey key={key} bytes={key} label={type} isLink />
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
  readonly label: string;
  /** If true, the key is a link to its history, in which `revision` is selected. */
  readonly isLink?: boolean;
  readonly revision?: number;
}

export function ChangedKey({ bytes, label, isLink, revision }: ChangedKeyProps) {
  const text = <KeyText bytes={bytes} />;
  return (
    <p class="changed-key">
      <span class={`small tone-${tones[label] ?? "accent"}`}>{label}</span>{" "}
      {isLink ? <Link href={urlOf({ key: bytes, tab: "history", revision })}>{text}</Link> : text}
    </p>
  );
}

interface PagerProps {
  readonly offset: number;
  readonly count: number;
  readonly onMove: (offset: number) => void;
}

export function Pager({ offset, count, onMove }: PagerProps): ComponentChildren {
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

/** Returns a function that reads the changes of a set until it has at least `count` of them. It keeps what it has read. */
function changeReaderOf({ set, prefix }: EntryProps) {
  const filter = new ChangeSetFilter(set.stamp);
  let changes: Change[] = [];
  let cursor: string | undefined;
  let isComplete = false;
  return async (count: number, signal: AbortSignal) => {
    while (!isComplete && changes.length < count) {
      const page = await readChangePage(queryOf(set, prefix), cursor, signal);
      signal.throwIfAborted();
      const accepted = page.changes.filter((change) => filter.accept(change));
      changes = [...changes, ...accepted].filter(({ revision }) => filter.hasRevision(revision));
      cursor = page.next;
      isComplete = cursor === undefined;
    }
    return { changes, count: isComplete ? changes.length : changeCountOf(set) };
  };
}

function Diffs(props: EntryProps) {
  const [offset, setOffset] = useState(0);
  const read = useMemo(() => changeReaderOf(props), []);
  const { data, error, reload } = useResource((signal) => read(offset + PAGE_KEYS, signal), [offset]);
  return (
    <div class="change-set-diffs">
      {error && <ErrorState error={error} onRetry={reload} />}
      {!error && !data && <LoadingState />}
      {data && data.count < changeCountOf(props.set) && (
        <Notice tone="neutral">This member no longer has all changes of this set.</Notice>
      )}
      {data?.changes.slice(offset, offset + PAGE_KEYS).map((change) => (
        <Diff key={`${change.revision} ${change.key}`} change={change} />
      ))}
      <Pager offset={offset} count={data?.count ?? changeCountOf(props.set)} onMove={setOffset} />
    </div>
  );
}

function Diff({ change }: { readonly change: Change }) {
  const { key, revision, before, after } = change;
  const type = typeOf(change);
  const labels = {
    created: "First value",
    changed: `Changes since revision ${before?.modRevision}`,
    deleted: "Deleted value",
  };
  return (
    <div class="field">
      <ChangedKey bytes={key} label={type} revision={revision} isLink />
      <DiffLines label={labels[type]} before={before?.value ?? ""} after={after?.value ?? ""} />
    </div>
  );
}
