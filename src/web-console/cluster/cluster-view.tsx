/** The cluster view: health, alarms, totals, members, quotas, charts, storage and recent events. */

import type { ComponentChildren } from "preact";
import type { MemberSample } from "../../lib/api/member-sample.ts";
import type { ClusterStatus } from "../../lib/api/rest-types.ts";
import { countText } from "../../lib/text/format.ts";
import {
  type ClusterHealth,
  type ClusterModel,
  formatClock,
  formatCount,
  formatLogSize,
  formatMs,
  formatRate,
  formatReach,
  formatSize,
  quotaUseOf,
  updateModel,
} from "../../monitor/model/index.ts";
import { ApiError, credentials, requestJson } from "../api.ts";
import {
  Badge,
  Card,
  ErrorNotice,
  ErrorState,
  LoadingState,
  Meter,
  Notice,
  PageHeader,
  QuorumAdvice,
  type Tone,
} from "../components/index.ts";
import { type Resource, useResource } from "../use-resource.ts";
import { Chart } from "./chart.tsx";
import { MemberTable, orDash } from "./member-table.tsx";
import { QuotaTable } from "./quota-table.tsx";

const healthLabels: Record<ClusterHealth, readonly [string, Tone]> = {
  healthy: ["Healthy", "good"],
  degraded: ["Degraded", "warning"],
  noLeader: ["No leader", "bad"],
  noQuorum: ["No quorum", "bad"],
  late: ["Slow to respond", "warning"],
  unreachable: ["Unreachable", "bad"],
};

const throughputLabels = { put: "Put", range: "Range", txn: "Txn", delete: "Delete" };
const latencyLabels = { fsync: "Fsync p99", peers: "Peer round trip p99", status: "Status request" };

export function ClusterView() {
  const { data, error, reload } = useCluster();
  if (data === undefined) {
    return (
      <>
        <PageHeader title="Cluster" />
        <div class="card">{error ? <ErrorState error={error} onRetry={reload} /> : <LoadingState />}</div>
      </>
    );
  }
  const { model, memberId, times } = data;
  const [health, tone] = error
    ? ([`Last updated at ${formatClock(model.wallMs)}`, "neutral"] as const)
    : healthLabels[model.health];
  const id = (
    <span class="muted small">
      Cluster ID <span class="mono">{model.clusterId}</span>
    </span>
  );
  return (
    <>
      <PageHeader title="Cluster" actions={id}>
        <span role="status">
          <Badge tone={tone} hasDot>
            {health}
          </Badge>
        </span>
      </PageHeader>
      {error instanceof ApiError && <ErrorNotice error={error} />}
      {!error && (model.health === "noLeader" || model.health === "noQuorum") && (
        <QuorumAdvice voters={model.voters} />
      )}
      {model.alarms.length > 0 && <Alarms alarms={model.alarms} />}
      <div class={error ? "cluster is-stale" : "cluster"}>
        <Totals model={model} />
        <Card title="Members">
          <MemberTable model={model} ownId={memberId} />
        </Card>
        <QuotaTable />
        <div class="cluster-pair">
          <Card title="Throughput" actions={<span class="muted small">Operations per second</span>}>
            <Chart times={times} series={model.throughput} labels={throughputLabels} format={formatRate} />
          </Card>
          <Card title="Latency" actions={<span class="muted small">Slowest member</span>}>
            <Chart times={times} series={model.latency} labels={latencyLabels} format={formatMs} />
          </Card>
          <Storage model={model} />
          <Events model={model} />
        </div>
      </div>
    </>
  );
}

function Alarms({ alarms }: { readonly alarms: readonly string[] }) {
  const has = (type: string) => alarms.some((alarm) => alarm.startsWith(type));
  return (
    <Notice tone="bad">
      <strong>
        {alarms.length === 1 ? "Alarm" : "Alarms"}:{" "}
        {alarms.map((alarm) => alarm.replace(" ", " on member ")).join(", ")}.
      </strong>{" "}
      {has("NOSPACE") && "The storage quota is exceeded, so the cluster rejects writes that add data. "}
      {has("CORRUPT") && "A member's data is corrupt. "}
      Run <code>metastore doctor</code> for the next steps.
    </Notice>
  );
}

interface StatProps {
  readonly label: string;
  readonly note?: string | undefined;
  readonly children: ComponentChildren;
}

function Stat({ label, note, children }: StatProps) {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd>
        <span class="stat-value truncate">{children}</span>
        {note && <span class="muted small">{note}</span>}
      </dd>
    </div>
  );
}

function Totals({ model }: { readonly model: ClusterModel }) {
  const { members, leaderId, term, voters, votersReady, learners, revision, space } = model;
  return (
    <dl class="card totals">
      <Stat label="Leader" note={`term ${formatCount(term)}`}>
        {members.find(({ id }) => id === leaderId)?.name ?? "None"}
      </Stat>
      <Stat label="Voters ready" note={learners > 0 ? `+ ${countText(learners, "learner")}` : undefined}>
        {votersReady} of {voters}
      </Stat>
      <Stat label="Revision">{formatCount(revision)}</Stat>
      <Stat label="Keys">{orDash(space.keys, formatCount)}</Stat>
      <Stat label="Leases">{orDash(space.leases, formatCount)}</Stat>
      <Stat
        label="Watchers"
        note={space.slowWatchers ? `${formatCount(space.slowWatchers)} slow` : undefined}
      >
        {orDash(space.watchers, formatCount)}
      </Stat>
    </dl>
  );
}

function Storage({ model: { space, wallMs } }: { readonly model: ClusterModel }) {
  const use = quotaUseOf(space);
  const compacted = (revision: number) => (revision > 0 ? formatCount(revision) : "Never");
  return (
    <Card title="Storage" actions={<span class="muted small">Largest member</span>}>
      <div class="card-body storage">
        <p>
          <span class="stat-value">{formatSize(space.dbSizeBytes)}</span>{" "}
          {use && <span class="muted">{`${use.percent} of the quota`}</span>}
        </p>
        {use && <Meter share={use.share} tone={use.tone === "good" ? "accent" : use.tone} />}
        <dl class="facts">
          <div>
            <dt>In use</dt>
            <dd>{formatSize(space.inUseBytes)}</dd>
          </div>
          <div>
            <dt>Quota</dt>
            <dd>{use ? formatSize(space.quotaBytes) : "None"}</dd>
          </div>
          <div>
            <dt>Compacted to</dt>
            <dd>{orDash(space.compactRevision, compacted)}</dd>
          </div>
          {space.undo && (
            <>
              <div>
                <dt>Undo reaches back</dt>
                <dd>{formatReach(space.undo, wallMs)}</dd>
              </div>
              <div>
                <dt>Change log</dt>
                <dd>{formatLogSize(space.undo)}</dd>
              </div>
            </>
          )}
        </dl>
      </div>
    </Card>
  );
}

function Events({ model }: { readonly model: ClusterModel }) {
  return (
    <Card title="Events" actions={<span class="muted small">Observed by this page</span>}>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus. */}
      <ol class="events" aria-label="Events, newest first" tabIndex={0}>
        {model.events.map(({ wallMs, member, text, tone }) => (
          <li key={`${wallMs} ${member} ${text}`}>
            <time class="muted small">{formatClock(wallMs)}</time>
            <span class={`dot tone-${tone === "dim" || tone === "title" ? "neutral" : tone}`} />
            <span class={member === undefined ? "capitalized" : undefined}>
              {member !== undefined && <strong>{member} </strong>}
              {text}
            </span>
          </li>
        ))}
      </ol>
    </Card>
  );
}

interface Cluster {
  readonly model: ClusterModel;
  /** The id of the member that serves this page. */
  readonly memberId: string;
  /** The time of each data point in the charts, as Unix time in seconds. */
  readonly times: readonly number[];
}

const POLL_INTERVAL_MS = 1_000;

/**
 * The cluster's state after the latest poll. It is global, so that the charts keep their data while the user is
 * in another view.
 */
let latest: Cluster | undefined;
credentials.subscribe(() => {
  latest = undefined;
});

function update(last: Cluster | undefined, status: ClusterStatus<MemberSample>): Cluster {
  const { clusterId, memberId, members } = status;
  const atMs = Date.parse(status.time);
  // The member returns the same collection to requests in quick succession.
  if (atMs === last?.model.atMs) return last;
  // Rates cannot be computed if the member's clock was set back.
  const previous = last !== undefined && last.model.atMs < atMs ? last : undefined;
  const isLate = members.some((member) => member.isLate);
  const sample = { atMs, wallMs: atMs, clusterId, members, isLate, failure: undefined };
  const model = updateModel(previous?.model, sample);
  const times = [...(previous?.times ?? []), atMs / 1_000].slice(-model.latency[0]!.trend.length);
  return { model, memberId, times };
}

/** Returns the state of the cluster, and updates it every second while the component is mounted. */
function useCluster(): Resource<Cluster> {
  const poll = async (signal: AbortSignal) => {
    const status = await requestJson<ClusterStatus<MemberSample>>("/v1/cluster", { signal });
    latest = update(latest, status);
    return latest;
  };
  return useResource(poll, [], POLL_INTERVAL_MS);
}
