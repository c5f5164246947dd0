/** Shows one revision in the changes view: its heading, the first of its keys, and its diffs. */

import { useState } from "preact/hooks";
import type { ChangeKind, KeyChange, RevisionSummary } from "../../lib/api/rest-types.ts";
import { hasCode } from "../api.ts";
import { Button, ErrorState, LoadingState, Notice, type Tone } from "../components/index.ts";
import { DiffLines, KeyText } from "../keys/display.tsx";
import { type Bytes, keyOf } from "../keys/model/bytes.ts";
import { urlOf } from "../keys/place.ts";
import { valueIn } from "../keys/requests.ts";
import { Author, Note, Time } from "../keys/stamp.tsx";
import { Link } from "../router.tsx";
import { useResource } from "../use-resource.ts";
import { readRevision } from "./requests.ts";

const PAGE_DIFFS = 10;

const tones: Record<ChangeKind, Tone> = { deleted: "bad", created: "good", updated: "accent" };

export const totalOf = ({ created, updated, deleted }: RevisionSummary) => created + updated + deleted;

export const keysText = (count: number) => `${count.toLocaleString("en")} ${count === 1 ? "key" : "keys"}`;

export function RevisionHeading({ summary }: { readonly summary: RevisionSummary }) {
  const counts = (Object.keys(tones) as ChangeKind[])
    .filter((kind) => summary[kind] > 0)
    .map((kind) => `${kind} ${keysText(summary[kind])}`);
  return (
    <div class="revision-heading">
      <p>
        <strong>{counts.join(", ").replace(/^./, (first) => first.toUpperCase())}</strong>{" "}
        <Author stamp={summary} />
      </p>
      <p>
        <span class="small muted">Revision {summary.revision}</span> <Time stamp={summary} />
      </p>
      <Note stamp={summary} />
    </div>
  );
}

interface RevisionProps {
  readonly summary: RevisionSummary;
  readonly prefix: Bytes;
  /** Absent if the console is read-only. */
  readonly onRevert: (() => void) | undefined;
}

export function Revision({ summary, prefix, onRevert }: RevisionProps) {
  const [isOpen, setOpen] = useState(false);
  const { revision, keys } = summary;
  const unlistedCount = totalOf(summary) - keys.length;
  return (
    <article class="revision" aria-label={`Revision ${revision}`}>
      <RevisionHeading summary={summary} />
      <div class="actions">
        <Button icon={isOpen ? "chevronDown" : "chevronRight"} onClick={() => setOpen(!isOpen)}>
          {isOpen ? "Hide diffs" : "Show diffs"}
        </Button>
        {onRevert && (
          <Button icon="restore" onClick={onRevert}>
            Revert…
          </Button>
        )}
      </div>
      {isOpen ? (
        <Diffs summary={summary} prefix={prefix} />
      ) : (
        <ul class="revision-keys">
          {keys.map((each) => (
            <li key={keyOf(each)}>
              <ChangedKey bytes={keyOf(each)} kind={each.kind} revision={revision} />
            </li>
          ))}
          {unlistedCount > 0 && keys.length > 0 && (
            <li class="small muted">and {unlistedCount.toLocaleString("en")} more</li>
          )}
        </ul>
      )}
    </article>
  );
}

function ChangedKey(props: { readonly bytes: Bytes; readonly kind: ChangeKind; readonly revision: number }) {
  const { bytes, kind, revision } = props;
  return (
    <p class="changed-key">
      <span class={`small tone-${tones[kind]}`}>{kind}</span>{" "}
      <Link href={urlOf({ key: bytes, tab: "history", revision })}>
        <KeyText bytes={bytes} />
      </Link>
    </p>
  );
}

function Diffs({ summary, prefix }: Omit<RevisionProps, "onRevert">) {
  // The offset of each page that the user has moved to. The last one is shown.
  const [offsets, setOffsets] = useState([0]);
  const offset = offsets.at(-1)!;
  const load = () => readRevision(summary.revision, prefix, offset, PAGE_DIFFS);
  const { data, error, reload } = useResource(load, [offset]);
  return (
    <div class="revision-diffs">
      {hasCode(error, "revision-compacted") ? (
        <Notice tone="neutral">The earlier values are no longer kept, so there are no diffs.</Notice>
      ) : error ? (
        <ErrorState error={error} onRetry={reload} />
      ) : data === undefined ? (
        <LoadingState />
      ) : (
        data.changes.map((each) => <Diff key={keyOf(each)} keyChange={each} />)
      )}
      {data && (offset > 0 || data.next !== undefined) && (
        <div class="actions">
          <span class="small muted">
            {offset + 1}–{offset + data.changes.length} of {keysText(totalOf(summary))}
          </span>
          <Button
            icon="chevronLeft"
            label="Previous keys"
            disabled={offset === 0}
            onClick={() => setOffsets(offsets.slice(0, -1))}
          />
          <Button
            icon="chevronRight"
            label="Next keys"
            disabled={data.next === undefined}
            onClick={() => setOffsets([...offsets, data.next!])}
          />
        </div>
      )}
    </div>
  );
}

function Diff({ keyChange }: { readonly keyChange: KeyChange }) {
  const { change, previous } = keyChange;
  const [kind, label] =
    change.type === "delete"
      ? (["deleted", "Deleted value"] as const)
      : previous === undefined
        ? (["created", "First value"] as const)
        : (["updated", `Changes since revision ${previous.revision}`] as const);
  return (
    <div class="field">
      <ChangedKey bytes={keyOf(keyChange)} kind={kind} revision={change.revision} />
      <DiffLines label={label} before={valueIn(previous ?? {})} after={valueIn(change)} />
    </div>
  );
}
