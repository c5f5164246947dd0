/** Aggregates per-member data into cluster-wide health, alarms, throughput, latency and storage use. */

import type { ClusterHealth, ClusterModel, Series, SpaceModel } from "./cluster-model.ts";
import { alarmsIn, type MemberModel, trendSamples } from "./member-model.ts";
import { type MemberRates, type MemberTrend, windowQuantileMs } from "./member-trend.ts";
import { undoReachOf } from "./undo-reach.ts";

export function votersOf(
  members: readonly MemberModel[],
): Pick<ClusterModel, "voters" | "votersReady" | "learners"> {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const ready = voters.filter(({ isCurrent, state }) => isCurrent && state !== "noLeader");
  return { voters: voters.length, votersReady: ready.length, learners: members.length - voters.length };
}

export function healthOf(
  members: readonly MemberModel[],
  leaderId: string | undefined,
  isLate: boolean,
): ClusterHealth {
  if (!members.some(({ isCurrent }) => isCurrent)) return isLate ? "late" : "unreachable";
  if (leaderId === undefined) return "noLeader";
  const { voters, votersReady } = votersOf(members);
  const quorum = Math.floor(voters / 2) + 1;
  const votersLate = members.filter(({ isLearner, state }) => !isLearner && state === "late").length;
  if (votersReady < quorum) return votersReady + votersLate < quorum ? "noQuorum" : "late";
  return members.every(({ state }) => state === "healthy") ? "healthy" : "degraded";
}

export function alarmsOf(members: readonly MemberModel[]): string[] {
  const names = new Map(members.map(({ id, name }) => [id, name]));
  const alarms = members.flatMap(({ status, isCurrent }) =>
    status === undefined || !isCurrent
      ? []
      : alarmsIn(status).map(({ memberId, name }) =>
          memberId === undefined ? name : `${name} ${names.get(memberId) ?? memberId}`,
        ),
  );
  return [...new Set(alarms)].sort();
}

/**
 * Returns the throughput series. The put, txn and delete rates are the maximum over the members, because
 * every member applies every write. The range rates are summed, because each member serves its own clients'
 * reads.
 */
export function throughputOf(
  previous: ClusterModel | undefined,
  trends: readonly MemberTrend[],
  entriesPerSecond: number | undefined,
): Series[] {
  const rates = (kind: keyof MemberRates) => trends.map((trend) => trend.rates[kind]);
  const currents: [string, number | undefined][] = [
    ["put", greatest(rates("puts"))],
    ["range", total(rates("ranges"))],
    ["txn", greatest(rates("txns"))],
    ["delete", greatest(rates("deletes"))],
    ["log", entriesPerSecond],
  ];
  return continueSeries(previous?.throughput, currents);
}

export function latencyOf(
  previous: ClusterModel | undefined,
  members: readonly MemberModel[],
  trends: readonly MemberTrend[],
): Series[] {
  return continueSeries(previous?.latency, [
    ["fsync", greatest(members.map(({ fsyncP99Ms }) => fsyncP99Ms))],
    ["peers", greatest(trends.map(({ peerRoundTrips }) => windowQuantileMs(peerRoundTrips, 0.99)))],
    ["status", greatest(members.map(({ responseMs }) => responseMs))],
  ]);
}

function continueSeries(
  previous: readonly Series[] | undefined,
  currents: readonly (readonly [string, number | undefined])[],
): Series[] {
  return currents.map(([name, current]) => {
    const trend = previous?.find((series) => series.name === name)?.trend ?? [];
    return { name, current, trend: [...trend, current].slice(-trendSamples) };
  });
}

/**
 * Returns the figures for the dashboard's storage and data panels. The sizes are those of the member with the
 * largest database. The quota and the key and watcher counts are combined from all members.
 */
export function spaceOf(
  members: readonly MemberModel[],
  trends: ReadonlyMap<string, MemberTrend>,
): SpaceModel {
  const statuses = members.flatMap(({ status }) => (status === undefined ? [] : [status]));
  const fullest = statuses.sort((left, right) => right.dbSizeBytes - left.dbSizeBytes)[0];
  const metrics = [...trends.values()].flatMap((member) =>
    member.metrics === undefined ? [] : [member.metrics],
  );
  const reportedQuotas = statuses.map(({ quotaBytes }) => quotaBytes).filter((quotaBytes) => quotaBytes > 0);
  return {
    dbSizeBytes: fullest?.dbSizeBytes ?? 0,
    inUseBytes: fullest?.inUseBytes ?? 0,
    quotaBytes:
      reportedQuotas.length > 0
        ? Math.min(...reportedQuotas)
        : (greatest(metrics.map(({ quotaBytes }) => quotaBytes)) ?? 0),
    keys: greatest(metrics.map(({ keys }) => keys)),
    compactRevision: greatest(metrics.map(({ compactRevision }) => compactRevision)),
    undo: undoReachOf(metrics),
    leases: greatest(metrics.map(({ leases }) => leases)),
    watchers: total(metrics.map(({ watchers }) => watchers)),
    slowWatchers: total(metrics.map(({ slowWatchers }) => slowWatchers)),
  };
}

/** Fractions of the quota at which its use is shown as a warning, and as a problem. */
const fullShareWarning = 0.8;
const fullShareBad = 0.95;

/** Returns the fraction of the quota that the largest database uses, or undefined if the quota is unknown or unlimited. */
export function quotaUseOf({ dbSizeBytes, quotaBytes }: SpaceModel) {
  // An unlimited quota is reported as the largest possible number.
  if (quotaBytes <= 0 || quotaBytes >= Number.MAX_SAFE_INTEGER) return undefined;
  const share = dbSizeBytes / quotaBytes;
  const tone = share >= fullShareBad ? "bad" : share >= fullShareWarning ? "warning" : "good";
  return { share, tone, percent: `${share > 0 && share < 0.01 ? "<1" : Math.round(share * 100)} %` } as const;
}

function greatest(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : Math.max(...known);
}

function total(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : known.reduce((sum, value) => sum + value, 0);
}
