/** The keys view: the search field and the key tree on one side, and the selected key on the other. */

import { useMemo } from "preact/hooks";
import { changesUrl } from "../changes/filters.ts";
import { Badge, Button, EmptyState, Icon, Notice, PageHeader, type Tone } from "../components/index.ts";
import { Link, navigate } from "../router.tsx";
import { useSession } from "../session.ts";
import { KeyText } from "./display.tsx";
import { KeyDetail } from "./key-detail.tsx";
import { KeyTree } from "./key-tree.tsx";
import { type LiveStatus, useLiveChanges } from "./live.ts";
import { isAllowed, rootOf } from "./model/access.ts";
import { keyOf } from "./model/bytes.ts";
import { urlOf, usePlace } from "./place.ts";
import { Search } from "./search.tsx";
import { startWrite } from "./write-dialog.tsx";

const statuses: Record<LiveStatus, readonly [Tone, string, string]> = {
  connecting: ["neutral", "Connecting", "Waiting for the member to start a watch"],
  live: ["good", "Live", "Changes appear as they happen"],
  polling: ["accent", "Updates every second", "One watch cannot cover these keys, or they change too often"],
  reconnecting: ["warning", "Reconnecting", "The watch was interrupted, so the keys may be out of date"],
};

export function KeysView() {
  const { identity, isEditing } = useSession();
  const place = usePlace();
  const { key, prefix = "" } = place;
  const root = useMemo(() => rootOf(identity, prefix), [identity, prefix]);
  const scopes = typeof root === "string" ? [{ path: root, isFolder: true }] : root;
  const [tone, status, explanation] = statuses[useLiveChanges(identity, scopes, key)];
  const canCreate = identity.isRoot || identity.permissions.some(({ access }) => access === "readwrite");
  const ranges = isAllowed(identity, "read", { path: prefix, isFolder: true })
    ? []
    : identity.permissions.filter(({ access, match }) => match === "range" && access !== "write");
  const create = () => {
    const folder = key?.slice(0, key.lastIndexOf("/") + 1) ?? prefix;
    startWrite(identity, { action: "create", key: folder, expected: null, value: "" });
  };
  return (
    <>
      <PageHeader
        title="Keys"
        actions={
          <>
            <Link class="button" href={changesUrl({ prefix })}>
              <Icon name="history" />
              Recent changes
            </Link>
            {isEditing && canCreate && (
              <Button variant="primary" icon="plus" onClick={create}>
                New key
              </Button>
            )}
          </>
        }
      >
        <span role="status" title={explanation}>
          <Badge tone={tone} hasDot>
            {status}
          </Badge>
        </span>
      </PageHeader>
      <div class={key === undefined ? "keys" : "keys has-selection"}>
        <section class="card pane tree-pane" aria-label="Key browser">
          <Search
            prefix={prefix}
            onSearch={(next) => navigate(urlOf({ ...place, prefix: next }), { replace: true })}
          />
          {ranges.map((range) => (
            <Notice key={JSON.stringify(range)}>
              You may read the keys from <KeyText bytes={keyOf(range)} />{" "}
              {range.end ? (
                <>
                  up to <KeyText bytes={keyOf(range.end)} />
                </>
              ) : (
                "onwards"
              )}
              . To list them, search for a prefix in that range.
            </Notice>
          ))}
          <KeyTree
            key={prefix}
            root={root}
            selected={key}
            onSelect={(next) => navigate(urlOf({ prefix, key: next, tab: place.tab }))}
          />
        </section>
        <section class="card pane detail-pane" aria-label="Selected key">
          {key === undefined ? (
            <EmptyState title="No key selected" icon="key">
              Select a key to see its value and its history.
            </EmptyState>
          ) : (
            <KeyDetail key={key} path={key} place={place} />
          )}
        </section>
      </div>
    </>
  );
}
