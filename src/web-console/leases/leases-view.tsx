/** The lease view: one page of the cluster's leases, and the lease that `?id=` selects. */

import { useLayoutEffect, useRef } from "preact/hooks";
import type { Lease, LeaseList } from "../../lib/api/rest-types.ts";
import { countText } from "../../lib/text/format.ts";
import { formatCount } from "../../monitor/model/index.ts";
import { ApiError, hasCode, requestJson } from "../api.ts";
import {
  Badge,
  Button,
  Card,
  EmptyState,
  ErrorNotice,
  ErrorState,
  LoadingState,
  PageHeader,
  Table,
} from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { isAllowed } from "../keys/model/access.ts";
import { keyOf } from "../keys/model/bytes.ts";
import { urlOf as urlOfKey } from "../keys/place.ts";
import { Link, navigate, useRoute } from "../router.tsx";
import { useSession } from "../session.ts";
import { type Resource, useResource } from "../use-resource.ts";
import { Countdown, formatDuration, LEASE_POLL_INTERVAL_MS } from "./countdown.tsx";

const PAGE_LEASES_MAX = 50;

/** The options in the view's URL: the selected lease, and the last lease of the previous page. */
interface Selection {
  readonly id?: string | undefined;
  readonly after?: string | undefined;
}

function queryOf(options: Record<string, string | undefined>): string {
  const given = Object.entries(options).filter((entry): entry is [string, string] => Boolean(entry[1]));
  return given.length === 0 ? "" : `?${new URLSearchParams(given)}`;
}

const urlOf = (selection: Selection) => `/ui/leases${queryOf({ ...selection })}`;

export function LeasesView() {
  const { identity } = useSession();
  const query = new URLSearchParams(useRoute().query);
  const id = query.get("id") || undefined;
  const after = query.get("after") || undefined;
  const path = `/v1/leases${queryOf({ limit: String(PAGE_LEASES_MAX), keys: "true", after })}`;
  const list = useResource(
    (signal) => requestJson<LeaseList>(path, { signal }),
    [path],
    LEASE_POLL_INTERVAL_MS,
  );
  const find = (event: Event) => {
    event.preventDefault();
    const input = (event.currentTarget as HTMLFormElement).querySelector("input")!;
    navigate(urlOf({ after, id: input.value.trim() }));
  };
  const search = (
    <form class="lease-search" onSubmit={find}>
      <input class="input" type="search" aria-label="Find a lease by ID" placeholder="Find a lease by ID" />
    </form>
  );
  return (
    <>
      <PageHeader title="Leases" actions={search}>
        {list.data && <Badge>{formatCount(list.data.count)}</Badge>}
      </PageHeader>
      {!isAllowed(identity, "read", { path: "", isFolder: true }) && (
        <p class="small muted">This list covers the leases whose keys your roles allow you to read.</p>
      )}
      <div class={id === undefined ? "leases" : "leases has-detail"}>
        <div class="card lease-list">
          <LeaseTable list={list} selection={{ id, after }} />
        </div>
        {id !== undefined && <LeaseDetail id={id} onClose={() => navigate(urlOf({ after }))} />}
      </div>
    </>
  );
}

interface LeaseTableProps {
  readonly list: Resource<LeaseList>;
  readonly selection: Selection;
}

function LeaseTable({ list: { data, error, reload }, selection: { id, after } }: LeaseTableProps) {
  if (error && data === undefined) return <ErrorState error={error} onRetry={reload} />;
  if (data === undefined) return <LoadingState />;
  const firstPage = after !== undefined && (
    <Link class="button" href={urlOf({ id })}>
      First page
    </Link>
  );
  const failure = error instanceof ApiError && (
    <div class="card-body">
      <ErrorNotice error={error} />
    </div>
  );
  if (data.leases.length === 0) {
    return (
      failure || (
        <EmptyState
          title={after === undefined ? "No leases" : "No more leases"}
          icon="clock"
          action={firstPage}
        >
          A lease deletes its keys when it expires. Grant one with <code>metastore lease grant 60</code>.
        </EmptyState>
      )
    );
  }
  return (
    <div class={error ? "is-stale" : undefined}>
      {failure}
      <Table label="Leases">
        <thead>
          <tr>
            <th>ID</th>
            <th class="lease-optional">Keys</th>
            <th class="number lease-optional">Time to live</th>
            <th class="lease-remaining">Remaining</th>
          </tr>
        </thead>
        <tbody>
          {data.leases.map((lease) => (
            <tr key={lease.id}>
              <th scope="row" class="mono">
                <Link
                  href={urlOf({ after, id: lease.id })}
                  aria-current={lease.id === id ? "true" : undefined}
                >
                  {lease.id}
                </Link>
                <div class="lease-narrow">
                  <KeySample lease={lease} />
                </div>
              </th>
              <td class="lease-optional lease-sample">
                <KeySample lease={lease} />
              </td>
              <td class="number lease-optional">{formatDuration(lease.ttlSeconds)}</td>
              <td class="lease-remaining">
                <Countdown lease={lease} />
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
      {(firstPage || data.next !== undefined) && (
        <nav class="lease-pages" aria-label="Pages">
          {firstPage}
          {data.next !== undefined && (
            <Link class="button" href={urlOf({ id, after: data.next })}>
              Next page
            </Link>
          )}
        </nav>
      )}
    </div>
  );
}

function KeySample({ lease: { keys = [], keyCount = 0 } }: { readonly lease: Lease }) {
  const [first] = keys;
  if (first === undefined)
    return <span class="muted">{keyCount === 0 ? "No keys" : countText(keyCount, "key")}</span>;
  return (
    <>
      <KeyText bytes={keyOf(first)} bytesMax={160} />
      {keyCount > 1 && <span class="small muted"> and {formatCount(keyCount - 1)} more</span>}
    </>
  );
}

function LeaseDetail({ id, onClose }: { readonly id: string; readonly onClose: () => void }) {
  const panel = useRef<HTMLDivElement>(null);
  // The panel follows the whole list in the tab order, so it takes the focus when it opens.
  useLayoutEffect(() => panel.current?.focus(), [id]);
  const title = (
    <>
      Lease <span class="mono">{id}</span>
    </>
  );
  return (
    <div ref={panel} class="lease-detail" tabIndex={-1}>
      <Card title={title} actions={<Button variant="ghost" icon="close" label="Close" onClick={onClose} />}>
        {/^[0-9a-f]{1,16}$/i.test(id) ? (
          <LeaseContent id={id} />
        ) : (
          <EmptyState title="Not a lease ID" icon="search">
            A lease ID has up to 16 hexadecimal digits.
          </EmptyState>
        )}
      </Card>
    </div>
  );
}

function LeaseContent({ id }: { readonly id: string }) {
  const load = (signal: AbortSignal) => requestJson<Lease>(`/v1/leases/${id}`, { signal });
  const { data: lease, error, reload } = useResource(load, [id], LEASE_POLL_INTERVAL_MS);
  if (error instanceof ApiError && error.problem.code === "lease-not-found") {
    return (
      <EmptyState title="Lease not found" icon="clock">
        This lease has expired, has been revoked or never existed.
      </EmptyState>
    );
  }
  if (error && (lease === undefined || hasCode(error, "permission-denied"))) {
    const forbidden = "This lease has keys that your roles do not allow you to read.";
    return <ErrorState error={error} forbidden={forbidden} onRetry={reload} />;
  }
  if (lease === undefined) return <LoadingState />;
  const { keys = [], keyCount = keys.length } = lease;
  return (
    <div class={error ? "card-body lease-content is-stale" : "card-body lease-content"}>
      {error instanceof ApiError && <ErrorNotice error={error} />}
      <dl class="facts">
        <div>
          <dt>Time to live</dt>
          <dd>{formatDuration(lease.ttlSeconds)}</dd>
        </div>
        <div class="lease-remaining">
          <dt>Remaining</dt>
          <dd>
            <Countdown lease={lease} />
          </dd>
        </div>
      </dl>
      <h3>
        Keys{" "}
        <span class="muted">
          {keys.length < keyCount && `${formatCount(keys.length)} of `}
          {formatCount(keyCount)}
        </span>
      </h3>
      {keys.length === 0 ? (
        <p class="muted">No keys are attached to this lease.</p>
      ) : (
        <ul class="lease-keys mono">
          {keys.map(keyOf).map((key) => (
            <li key={key}>
              <Link href={urlOfKey({ key })}>
                <KeyText bytes={key} />
              </Link>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}
