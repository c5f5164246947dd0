/**
 * Computes the cluster state that the dashboard shows, from the previous state and the results of a new poll.
 */

import { eventsBetween } from "./cluster-events.ts";
import type { ClusterModel } from "./cluster-model.ts";
import type { ClusterSample, MemberSample } from "./cluster-sample.ts";
import { alarmsOf, healthOf, latencyOf, spaceOf, throughputOf, votersOf } from "./cluster-stats.ts";
import {
  alarmsIn,
  isLagging,
  type MemberModel,
  type MemberState,
  roleOf,
  slowFsyncMs,
  slowResponseMs,
  slowSamplesMin,
  trendSamples,
} from "./member-model.ts";
import { type MemberTrend, type Observed, observe, windowQuantileMs } from "./member-trend.ts";

const eventsMax = 200;

/**
 * Returns the dashboard's cluster state, updated with the results of one more poll. Members that did not
 * respond keep their last status, marked as stale. The function is pure and does not read the clock.
 */
export function updateModel(last: ClusterModel | undefined, sample: ClusterSample): ClusterModel {
  // Discard the previous model if a different cluster or timeline now runs at the same addresses.
  const differ = (one?: string, other?: string) => one !== undefined && other !== undefined && one !== other;
  const isOther =
    differ(sample.clusterId, last?.clusterId) || differ(sample.timeline?.id, last?.timeline?.id);
  const previous = isOther ? undefined : last;
  const samples = sample.members.length > 0 ? sample.members : unresponsiveMembers(previous, sample);
  const view = survey(samples, previous);
  const entriesPerSecond = entryRate(previous, sample.atMs, view.highestIndex);
  const trends = new Map<string, MemberTrend>();
  const members = samples.map((member) => {
    const known = previous?.trends.get(member.id);
    const observed = observe(known, member, sample.atMs);
    const context = { ...view, atMs: sample.atMs, entriesPerSecond: entriesPerSecond ?? 0 };
    const next = updateTrend(known, observed, member, context);
    trends.set(member.id, next);
    return toModel(member, next, context);
  });
  members.sort((left, right) => compareNames(left.name, right.name) || compareNames(left.id, right.id));
  const responding = members.filter(({ isCurrent }) => isCurrent);
  const hasResponse = responding.length > 0;
  const alarms = hasResponse ? alarmsOf(members) : (previous?.alarms ?? []);
  const endpointErrors = [
    ...(sample.conflict === undefined ? [] : [sample.conflict]),
    ...(sample.unlisted ?? []).flatMap(({ endpoint, failure, isLate }) =>
      isLate ? [] : `${endpoint}: ${failure}`,
    ),
  ];
  const health = healthOf(members, view.leaderId, sample.isLate);
  const partial = {
    atMs: sample.atMs,
    wallMs: sample.wallMs,
    clusterId: sample.clusterId ?? previous?.clusterId,
    timeline: sample.timeline ?? previous?.timeline,
    endpointErrors,
    revision: Math.max(0, ...responding.map(({ status }) => status!.revision)) || (previous?.revision ?? 0),
    term: Math.max(0, ...responding.map(({ status }) => status!.term)) || (previous?.term ?? 0),
    leaderId: view.leaderId,
    lastLeaderId: view.leaderId ?? previous?.lastLeaderId,
    ...votersOf(members),
    health: health === "healthy" && endpointErrors.length > 0 ? "degraded" : health,
    members,
    throughput: throughputOf(previous, [...trends.values()], entriesPerSecond),
    latency: latencyOf(previous, members, [...trends.values()]),
    space: hasResponse ? spaceOf(members, trends) : (previous?.space ?? spaceOf(members, trends)),
    alarms,
    respondedAtMs: hasResponse ? sample.atMs : previous?.respondedAtMs,
    failure: hasResponse ? undefined : (sample.failure ?? members[0]?.failure ?? "no member is responding"),
    trends,
  };
  const happened = eventsBetween(previous, partial).reverse();
  return { ...partial, events: [...happened, ...(previous?.events ?? [])].slice(0, eventsMax) };
}

/**
 * Returns the members that the dashboard already knew, each marked as not responding. Used when a poll of the
 * cluster returns no member list.
 */
function unresponsiveMembers(
  previous: ClusterModel | undefined,
  { failure, isLate }: ClusterSample,
): MemberSample[] {
  return (previous?.members ?? []).map((member) => ({
    ...member,
    name: member.name === member.id ? "" : member.name,
    status: undefined,
    failure: failure ?? "no response",
    isLate,
    responseMs: undefined,
    metrics: undefined,
  }));
}

interface Survey {
  readonly leaderTerm: number;
  readonly leaderId: string | undefined;
  /**
   * The highest Raft commit index that any member is known to have, or 0 if no member responded to the latest
   * poll of the cluster.
   */
  readonly highestIndex: number;
}

interface Context extends Survey {
  readonly atMs: number;
  readonly entriesPerSecond: number;
}

function survey(samples: readonly MemberSample[], previous: ClusterModel | undefined): Survey {
  const statuses = samples.flatMap(({ status }) => (status === undefined ? [] : [status]));
  const leading = samples.flatMap(({ id, status }) => (status?.leaderId === id ? [status.term] : []));
  const informed = statuses.filter(({ leaderId }) => leaderId !== undefined);
  const newest = informed.sort((left, right) => right.term - left.term)[0];
  const silent = samples.filter(({ status }) => status === undefined);
  const known = silent.map(({ id }) => previous?.trends.get(id)?.status?.index ?? 0);
  return {
    leaderTerm: Math.max(0, ...leading),
    leaderId: newest?.leaderId,
    // Include the last index of unresponsive members, because one of them may have been the most advanced.
    highestIndex: Math.max(0, ...statuses.map(({ index }) => index), ...(statuses.length > 0 ? known : [])),
  };
}

function entryRate(
  previous: ClusterModel | undefined,
  atMs: number,
  highestIndex: number,
): number | undefined {
  if (previous === undefined || highestIndex === 0) return undefined;
  const before = Math.max(0, ...[...previous.trends.values()].map(({ status }) => status?.index ?? 0));
  const seconds = (atMs - previous.atMs) / 1_000;
  return before === 0 || seconds <= 0 ? undefined : Math.max(0, highestIndex - before) / seconds;
}

function updateTrend(
  known: MemberTrend | undefined,
  observed: Observed,
  sample: MemberSample,
  context: Context,
): MemberTrend {
  const { status } = sample;
  const lag = status === undefined ? undefined : Math.max(0, context.highestIndex - status.applied);
  const isBehind = lag !== undefined && isLagging(lag, context.entriesPerSecond);
  const wasAway = known === undefined || known.state === "unreachable" || known.state === "notStarted";
  const isReturning = isBehind && (wasAway || known.isReturning || sample.isLearner);
  const slow = slowness(known, observed, sample, isBehind && !isReturning);
  const base = { status: status ?? known?.status, ...slow, isReturning, lag };
  const state = stateOf(sample, { ...base, isBehind });
  return {
    ...observed,
    ...base,
    state,
    ...(known?.state === state
      ? { stateSinceMs: known.stateSinceMs, stateStartLag: known.stateStartLag }
      : { stateSinceMs: context.atMs, stateStartLag: lag ?? 0 }),
    lagTrend: [...(known?.lagTrend ?? []), lag].slice(-trendSamples),
    responseTrend: [...(known?.responseTrend ?? []), sample.responseMs].slice(-trendSamples),
  };
}

/**
 * Decides whether the dashboard shows a member as slow. To avoid flicker, a responding member switches
 * between slow and normal only after several consecutive polls agree.
 */
function slowness(
  known: MemberTrend | undefined,
  observed: Observed,
  { responseMs, status }: MemberSample,
  isBehind: boolean,
): Pick<MemberTrend, "slowStreak" | "isSlow"> {
  if (status === undefined) return { slowStreak: 0, isSlow: false };
  const fsyncMs = windowQuantileMs(observed.fsyncs, 0.99) ?? 0;
  const isSlowNow = isBehind || fsyncMs >= slowFsyncMs || (responseMs ?? 0) >= slowResponseMs;
  const run = known?.slowStreak ?? 0;
  const slowStreak = isSlowNow ? Math.max(1, run + 1) : Math.min(-1, run - 1);
  const wasSlow = known?.isSlow ?? false;
  return {
    slowStreak: slowStreak,
    isSlow: slowStreak >= slowSamplesMin || (wasSlow && slowStreak > -slowSamplesMin),
  };
}

function stateOf(
  sample: MemberSample,
  seen: Pick<MemberTrend, "isSlow" | "isReturning"> & { readonly isBehind: boolean },
): MemberState {
  const { status } = sample;
  if (status === undefined)
    return sample.clientUrls.length === 0 && sample.name === ""
      ? "notStarted"
      : sample.isLate
        ? "late"
        : "unreachable";
  if (status.leaderId === undefined) return "noLeader";
  if (alarmsIn(status).some(({ memberId }) => memberId === undefined || memberId === sample.id))
    return "alarm";
  if (seen.isReturning && seen.isBehind) return "catchingUp";
  return seen.isSlow ? "slow" : "healthy";
}

function toModel(sample: MemberSample, trend: MemberTrend, context: Context): MemberModel {
  const { state } = trend;
  return {
    id: sample.id,
    name: sample.name || sample.id,
    isLearner: sample.isLearner,
    endpoint: sample.endpoint,
    peerUrls: sample.peerUrls,
    clientUrls: sample.clientUrls,
    role: roleOf(sample, context),
    state,
    stateSinceMs: trend.stateSinceMs,
    status: trend.status,
    isCurrent: sample.status !== undefined,
    metastoreVersion: sample.metrics?.metastoreVersion,
    failure: sample.failure,
    alarms: sample.status === undefined ? [] : alarmsIn(sample.status).map(({ name }) => name),
    lag: trend.lag,
    responseMs: sample.responseMs,
    fsyncP99Ms: windowQuantileMs(trend.fsyncs, 0.99),
    progress: state === "catchingUp" ? progressOf(trend, context) : undefined,
    lagTrend: trend.lagTrend,
    responseTrend: trend.responseTrend,
  };
}

/**
 * Returns how far a lagging member has caught up with the Raft log. The remaining time is estimated from its
 * average speed so far.
 */
function progressOf(trend: MemberTrend, { highestIndex, atMs }: Context): MemberModel["progress"] {
  const lag = trend.lag ?? 0;
  const done = trend.stateStartLag - lag;
  const elapsedMs = atMs - trend.stateSinceMs;
  return {
    share: highestIndex === 0 ? 0 : 1 - lag / highestIndex,
    leftMs: done <= 0 || elapsedMs <= 0 ? undefined : (lag / done) * elapsedMs,
  };
}

function compareNames(left: string, right: string): number {
  return left.localeCompare(right, "en", { numeric: true });
}
