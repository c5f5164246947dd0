/** The panel that shows one lease and the keys that are attached to it. */

import { useLayoutEffect, useRef } from "preact/hooks";
import type { Lease } from "../../lib/rest/types.ts";
import { formatCount } from "../../monitor/model/index.ts";
import { ApiError, hasCode, requestJson } from "../api.ts";
import { Button, Card, EmptyState, ErrorNotice, ErrorState, LoadingState } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { keyOf } from "../keys/model/bytes.ts";
import { urlOf } from "../keys/place.ts";
import { Link } from "../router.tsx";
import { useResource } from "../use-resource.ts";
import { Countdown, formatDuration, LEASE_POLL_INTERVAL_MS } from "./countdown.tsx";

export function LeaseDetail({ id, onClose }: { readonly id: string; readonly onClose: () => void }) {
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
              <Link href={urlOf({ key })}>
                <KeyText bytes={key} />
              </Link>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}
