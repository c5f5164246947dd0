/** The history tab: a list of the changes to a key, and the diff of the selected change. */

import { useState } from "preact/hooks";
import type { HistoryChange } from "../../lib/api/rest-types.ts";
import { hasCode } from "../api.ts";
import { Badge, Button, EmptyState, ErrorState, LoadingState, Notice } from "../components/index.ts";
import { Link } from "../router.tsx";
import { useSession } from "../session.ts";
import { useResource } from "../use-resource.ts";
import { DiffLines, defaultFormatOf, ValueLines } from "./display.tsx";
import { useLiveResource } from "./live.ts";
import type { Bytes } from "./model/bytes.ts";
import { OmissionNotices } from "./omissions.tsx";
import { type Place, urlOf } from "./place.ts";
import { readHistory, readKey, type Stored, URL_KEY_BYTES_MAX } from "./requests.ts";
import { Author, Note, Time } from "./stamp.tsx";
import { startWrite } from "./write-dialog.tsx";

interface KeyHistoryProps {
  readonly path: Bytes;
  readonly place: Place;
  /** The key's current value, or null if the key does not exist. */
  readonly current: Stored | null;
  readonly canWrite: boolean;
}

/** The key directly before and after a revision. `before` is undefined if it is no longer kept. */
interface Change {
  readonly revision: number;
  readonly before: Stored | null | undefined;
  readonly after: Stored | null;
}

async function readChange(key: Bytes, revision: number): Promise<Change> {
  const after = await readKey(key, revision);
  if (after?.version === 1 || revision === 1)
    return { revision: after?.modRevision ?? revision, before: null, after };
  const before = await readKey(key, (after?.modRevision ?? revision) - 1).catch((error) =>
    hasCode(error, "revision-compacted") ? undefined : Promise.reject(error),
  );
  return { revision: after?.modRevision ?? revision, before, after };
}

/**
 * Reads a key before and after a change in its history. The changes are kept from `compactRevision` on, so an
 * older change is read at the revision before that one, which is the oldest readable state.
 */
function readListedChange(key: Bytes, revision: number, compactRevision = 0): Promise<Change> {
  return readChange(key, Math.max(revision, compactRevision - 1));
}

export function KeyHistory(props: KeyHistoryProps) {
  if (props.path.length <= URL_KEY_BYTES_MAX) return <Changes {...props} />;
  return (
    <EmptyState title="This key is too long for the history tab">
      Use <code>metastore history</code> for keys of more than {URL_KEY_BYTES_MAX} bytes.
    </EmptyState>
  );
}

function Changes(props: KeyHistoryProps) {
  const { path: key, place } = props;
  // The `before` option of each page that the user has moved to. The last one is shown.
  const [pages, setPages] = useState<readonly number[]>([]);
  const { data, error, reload } = useLiveResource(key, async () => {
    const history = await readHistory(key, pages.at(-1));
    const revision = history.changes[0]?.revision;
    if (revision === undefined) return { history, first: undefined };
    // A later gap in the change log can make the state at a listed change unreadable.
    const first = await readListedChange(key, revision, history.compactRevision).catch((error) =>
      hasCode(error, "revision-compacted") ? undefined : Promise.reject(error),
    );
    return { history, first };
  }, [pages]);
  if (data === undefined) return error ? <ErrorState error={error} onRetry={reload} /> : <LoadingState />;
  const { history, first } = data;
  const { changes, next, compactRevision, gaps, excluded } = history;
  const reason = history.isBeforeGrant ? "need root or an earlier grant" : "are no longer kept";
  const isComplete = next === undefined && gaps === undefined && excluded === undefined;
  if (changes.length === 0 && isComplete && pages.length === 0 && place.revision === undefined) {
    return (
      <EmptyState title="No history" icon="clock">
        {compactRevision === undefined
          ? "This key has never been written."
          : `This key has not been written since revision ${compactRevision}. Older changes ${reason}.`}
      </EmptyState>
    );
  }
  const selected = place.revision ?? changes[0]?.revision;
  const isListed = changes.some(({ revision }) => revision === selected);
  return (
    <div class="history">
      <nav class="change-list" aria-label="Changes">
        {pages.length > 0 && <Button onClick={() => setPages(pages.slice(0, -1))}>Newer changes</Button>}
        <ol>
          {changes.map((change) => (
            <li key={change.revision}>
              <Link
                href={urlOf({ ...place, revision: change.revision })}
                aria-current={change.revision === selected ? "true" : undefined}
              >
                <ChangeEntry change={change} />
              </Link>
            </li>
          ))}
        </ol>
        {next !== undefined && <Button onClick={() => setPages([...pages, next])}>Older changes</Button>}
        {next === undefined && compactRevision !== undefined && (
          <p class="small muted">
            Changes before revision {compactRevision} {reason}.
          </p>
        )}
      </nav>
      <div class="history-change">
        <OmissionNotices omissions={history} />
        {changes.some(({ revision, isErased }) => revision === selected && isErased) ? (
          <EmptyState title={`The value of revision ${selected} has been erased`} icon="clock">
            An operator has run <code>metastore compact --forget --match</code> for this key.
          </EmptyState>
        ) : place.revision !== undefined ? (
          <SelectedChange
            {...props}
            revision={place.revision}
            compactRevision={isListed ? compactRevision : undefined}
          />
        ) : first !== undefined ? (
          <ChangeDetail {...props} change={first} />
        ) : (
          selected !== undefined && <MissingRevision revision={selected} />
        )}
      </div>
    </div>
  );
}

function ChangeEntry({ change }: { readonly change: HistoryChange }) {
  const { type, version, revision } = change;
  const [tone, title] =
    type === "delete" ? ["bad", "Deleted"] : version === 1 ? ["good", "Created"] : ["accent", "Updated"];
  return (
    <>
      <span class={`dot tone-${tone}`} />
      <strong>{title}</strong> <span class="small muted">revision {revision}</span> <Time stamp={change} />{" "}
      {change.isThinned && <Badge>Value {change.isErased ? "erased" : "thinned"}</Badge>}{" "}
      <Author stamp={change} /> <Note stamp={change} />
    </>
  );
}

function SelectedChange(
  props: KeyHistoryProps & { readonly revision: number; readonly compactRevision: number | undefined },
) {
  const { path: key, revision, compactRevision } = props;
  const { data, error, reload } = useResource(
    () => readListedChange(key, revision, compactRevision),
    [key, revision],
  );
  if (data !== undefined) return <ChangeDetail key={revision} {...props} change={data} />;
  if (!hasCode(error, "revision-compacted"))
    return error ? <ErrorState error={error} onRetry={reload} /> : <LoadingState />;
  return <MissingRevision revision={revision} />;
}

function MissingRevision({ revision }: { readonly revision: number }) {
  return (
    <EmptyState title={`Revision ${revision} is no longer kept`} icon="clock">
      This member's change log no longer has the value that the key had at this revision.
    </EmptyState>
  );
}

function ChangeDetail({
  path: key,
  current,
  canWrite,
  change,
}: KeyHistoryProps & { readonly change: Change }) {
  const { identity } = useSession();
  const { revision, before, after } = change;
  const isCurrent = after !== null && after.modRevision === current?.modRevision;
  // A deletion has no value, so its button restores the value that was deleted.
  const restorable = after ?? before;
  const restore = ({ value, modRevision }: Stored) =>
    startWrite(identity, { action: "restore", key, expected: current, value, revision: modRevision });
  const label =
    before === null
      ? "First value"
      : after === null
        ? "Deleted value"
        : `Changes since revision ${before?.modRevision}`;
  return (
    <>
      <div class="history-header">
        <h3>Revision {revision}</h3>
        {after && <span class="muted">version {after.version}</span>}
        {isCurrent && <Badge tone="good">Current</Badge>}
        {canWrite && restorable && !isCurrent && (
          <div class="actions">
            <Button icon="restore" onClick={() => restore(restorable)}>
              {after ? "Restore this version" : "Restore the deleted value"}
            </Button>
          </div>
        )}
      </div>
      {before === undefined ? (
        <>
          <Notice tone="neutral">The previous value is no longer kept, so there is no diff.</Notice>
          {after && <ValueLines path={key} value={after.value} format={defaultFormatOf(key, after.value)} />}
        </>
      ) : before === null && after === null ? (
        <EmptyState title="The key did not exist at this revision" />
      ) : (
        <DiffLines path={key} label={label} before={before?.value ?? ""} after={after?.value ?? ""} />
      )}
    </>
  );
}
