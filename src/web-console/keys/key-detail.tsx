/** Shows the selected key: its metadata, and a tab with its current value or its history. */

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { hasObjectView } from "../../kubernetes/index.ts";
import type { Lease } from "../../lib/api/rest-types.ts";
import { formatSize } from "../../lib/text/format.ts";
import { DisconnectedError, requestJson } from "../api.ts";
import { changesUrl } from "../changes/filters.ts";
import { Button, EmptyState, ErrorState, Icon, LoadingState } from "../components/index.ts";
import { Countdown, formatDuration, LEASE_POLL_INTERVAL_MS } from "../leases/countdown.tsx";
import { Link, navigate } from "../router.tsx";
import { useSession } from "../session.ts";
import { useResource } from "../use-resource.ts";
import { Choice, defaultFormatOf, isNarrow, KeyText, ValueLines } from "./display.tsx";
import { KeyHistory } from "./key-history.tsx";
import { useLiveResource } from "./live.ts";
import { isAllowed } from "./model/access.ts";
import { type Bytes, decodeUtf8, toArray } from "./model/bytes.ts";
import { escapeKey } from "./model/escapes.ts";
import { isJson } from "./model/lines.ts";
import { type Place, urlOf } from "./place.ts";
import { readKey, type Stored } from "./requests.ts";
import { startWrite } from "./write-dialog.tsx";

export function KeyDetail({ path: key, place }: { readonly path: Bytes; readonly place: Place }) {
  const { identity, isEditing } = useSession();
  const { data, error, reload } = useLiveResource(key, () => readKey(key));
  // The last value stays visible while the member is unreachable, because the layout already reports that.
  const stored = error === undefined || error instanceof DisconnectedError ? data : undefined;
  const canWrite = isEditing && isAllowed(identity, "write", { path: key, isFolder: false });
  const folder = key.slice(0, key.lastIndexOf("/") + 1);
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (isNarrow.value) heading.current!.focus();
  }, []);
  const write = (action: "create" | "edit" | "delete", value: Bytes | null) => () =>
    startWrite(identity, { action, key, expected: stored ?? null, value });
  return (
    <>
      <div class="detail-header">
        <Link
          class="button button-ghost button-icon detail-back"
          href={urlOf({ prefix: place.prefix })}
          aria-label="Back to the keys"
        >
          <Icon name="chevronLeft" />
        </Link>
        <h2 ref={heading} tabIndex={-1}>
          <KeyText bytes={key} />
        </h2>
        <CopyButton label="Copy the key" text={() => escapeKey(key)} />
        {canWrite && stored && (
          <div class="actions">
            <Button icon="edit" onClick={write("edit", stored.value)}>
              Edit
            </Button>
            <Button icon="trash" onClick={write("delete", null)}>
              Delete
            </Button>
          </div>
        )}
        {isEditing && !canWrite && stored && (
          <span class="actions small muted">Your roles cannot change this key</span>
        )}
      </div>
      {stored && <Metadata stored={stored} />}
      <div class="detail-tabs">
        <nav aria-label="Key details">
          {([undefined, "history"] as const).map((tab) => (
            <Link
              key={tab}
              href={urlOf({ ...place, tab, revision: undefined })}
              aria-current={tab === place.tab ? "page" : undefined}
            >
              {tab === undefined ? "Value" : "History"}
            </Link>
          ))}
        </nav>
        {stored && place.tab === undefined && <ValueTools path={key} value={stored.value} place={place} />}
      </div>
      {stored === undefined ? (
        error ? (
          <ErrorState
            error={error}
            forbidden="Your roles do not allow you to read this key."
            onRetry={reload}
          />
        ) : (
          <LoadingState />
        )
      ) : place.tab === "history" ? (
        <KeyHistory path={key} place={place} current={stored} canWrite={canWrite} />
      ) : stored === null ? (
        <EmptyState
          title="This key does not exist"
          icon="search"
          action={
            canWrite && (
              <Button icon="plus" onClick={write("create", "")}>
                Create the key
              </Button>
            )
          }
        >
          If it was deleted, its <Link href={urlOf({ ...place, tab: "history" })}>history</Link> has the
          earlier values, by default for 30 days.
          {isAllowed(identity, "read", { path: folder, isFolder: true }) && (
            <>
              {" "}
              To restore it together with other keys, see the{" "}
              <Link href={changesUrl({ prefix: folder, filter: "deletions" })}>recent deletions</Link>.
            </>
          )}
        </EmptyState>
      ) : (
        <Value path={key} value={stored.value} place={place} />
      )}
    </>
  );
}

function Metadata({
  stored: { value, modRevision, createRevision, version, lease },
}: {
  readonly stored: Stored;
}) {
  const { data: leaseState, error } = useResource(
    async (signal) =>
      lease === undefined
        ? undefined
        : await requestJson<Lease>(`/v1/leases/${lease}?keys=false`, { signal }),
    [lease],
    lease === undefined ? undefined : LEASE_POLL_INTERVAL_MS,
  );
  const items = {
    Size: formatSize(value.length),
    Version: version,
    Modified: `revision ${modRevision}`,
    Created: `revision ${createRevision}`,
    Lease:
      lease === undefined ? (
        "none"
      ) : (
        <Link class="mono" href={`/ui/leases?id=${lease}`}>
          {lease}
        </Link>
      ),
    ...(leaseState &&
      error === undefined && {
        "Time to live": formatDuration(leaseState.ttlSeconds),
        Remaining: <Countdown lease={leaseState} />,
      }),
  };
  return (
    <dl class="detail-metadata">
      {Object.entries(items).map(([name, content]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{content}</dd>
        </div>
      ))}
    </dl>
  );
}

interface ValueProps {
  readonly path: Bytes;
  readonly value: Bytes;
  readonly place: Place;
}

/** Returns the format in the URL if the value can be shown in it, and otherwise the detected format. */
function useFormat({ path, value, place: { format } }: ValueProps) {
  return useMemo(
    () =>
      format === undefined || (format === "json" && !isJson(value)) ? defaultFormatOf(path, value) : format,
    [path, value, format],
  );
}

function Value(props: ValueProps) {
  return <ValueLines path={props.path} value={props.value} format={useFormat(props)} />;
}

function ValueTools({ path, value, place }: ValueProps) {
  const [text, canBeJson] = useMemo(() => [decodeUtf8(value), isJson(value)] as const, [value]);
  const shownFormat = useFormat({ path, value, place });
  const download = () => {
    const href = URL.createObjectURL(new Blob([toArray(value)], { type: "application/octet-stream" }));
    const name = path
      .slice(path.lastIndexOf("/") + 1)
      .replace(/[^\w.-]/g, "_")
      .slice(0, 100);
    Object.assign(document.createElement("a"), { href, download: name || "value" }).click();
    setTimeout(() => URL.revokeObjectURL(href), 10_000);
  };
  return (
    <div class="actions">
      <Choice
        label="Format"
        options={[
          ...(hasObjectView(path, value) ? [{ value: "yaml", title: "YAML" } as const] : []),
          { value: "text", title: "Text" },
          { value: "json", title: "JSON", isDisabled: !canBeJson },
          { value: "hex", title: "Hex" },
        ]}
        value={shownFormat}
        onChange={(format) => navigate(urlOf({ ...place, format }), { replace: true })}
      />
      {/* The copy has the stored bytes, which a user who sees a masked Secret does not expect. */}
      {text !== undefined && shownFormat !== "yaml" && (
        <CopyButton label="Copy the value" text={() => text} />
      )}
      <Button variant="ghost" icon="download" label="Download the value" onClick={download} />
    </div>
  );
}

function CopyButton({ label, text }: { readonly label: string; readonly text: () => string }) {
  const [result, setResult] = useState<"check" | "alert">();
  // Browsers provide the clipboard only to pages that use HTTPS or come from localhost.
  if (!isSecureContext) return null;
  const copy = async () => {
    setResult(
      await navigator.clipboard.writeText(text()).then(
        () => "check" as const,
        () => "alert" as const,
      ),
    );
    setTimeout(() => setResult(undefined), 1_500);
  };
  const labels = { check: "Copied", alert: "The browser did not allow copying" };
  return (
    <Button variant="ghost" icon={result ?? "copy"} label={result ? labels[result] : label} onClick={copy} />
  );
}
