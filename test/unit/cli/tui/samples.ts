/** Builders of cluster samples and models for the tests of the monitor and the dashboard. */

import type { ClusterModel } from "../../../../src/monitor/model/cluster-model.ts";
import type {
  ClusterSample,
  Histogram,
  MemberMetrics,
  MemberSample,
  MemberStatus,
} from "../../../../src/monitor/model/cluster-sample.ts";
import { updateModel } from "../../../../src/monitor/model/update-model.ts";

/** A fixed local time, so that the clock on the dashboard does not depend on the time zone of the test. */
export const startWallMs = new Date(2026, 10, 22, 16, 24, 7).getTime();

export function status(change: Partial<MemberStatus> = {}): MemberStatus {
  return {
    version: "3.6.0",
    clusterVersion: "3.6.0",
    leaderId: "a1",
    term: 14,
    revision: 1_284_551,
    index: 2_901_337,
    applied: 2_901_337,
    isLearner: false,
    dbSizeBytes: 412_000_000,
    inUseBytes: 380_000_000,
    quotaBytes: 2_147_483_648,
    errors: [],
    ...change,
  };
}

/**
 * Returns a histogram with the given number of observations in the buckets up to 1 ms, 10 ms, 100 ms and
 * infinity.
 */
export function histogram(...counts: readonly [number, number, number, number]): Histogram {
  let sum = 0;
  return {
    bounds: [0.001, 0.01, 0.1, Number.POSITIVE_INFINITY],
    counts: counts.map((count) => {
      sum += count;
      return sum;
    }),
  };
}

export function metrics(change: Partial<MemberMetrics> = {}): MemberMetrics {
  return {
    puts: 1_000,
    ranges: 2_000,
    txns: 300,
    deletes: 10,
    keys: 182_004,
    compactRevision: 1_270_000,
    leases: 96,
    watchers: 437,
    slowWatchers: 1,
    quotaBytes: 2_147_483_648,
    quotaUsedRatio: undefined,
    liveBytes: undefined,
    heapUsedBytes: undefined,
    heapLimitBytes: undefined,
    hasLeader: undefined,
    autoCompaction: undefined,
    exposures: undefined,
    tls: undefined,
    compactedAtSeconds: undefined,
    changeLogRetentionSeconds: undefined,
    changeLogBytes: undefined,
    changeLogLimitBytes: undefined,
    changeLogThinnedVersions: undefined,
    changeLogCutShort: undefined,
    undoImpaired: undefined,
    changeLogGaps: undefined,
    undoOldestRevision: undefined,
    undoOldestSeconds: undefined,
    archiverSeenSeconds: undefined,
    backupSavedSeconds: undefined,
    clusterLevel: undefined,
    startedAtSeconds: undefined,
    metastoreVersion: undefined,
    fsync: histogram(100, 0, 0, 0),
    peerRoundTrip: histogram(100, 0, 0, 0),
    ...change,
  };
}

export function member(number: number, change: Partial<MemberSample> = {}): MemberSample {
  return {
    id: `a${number}`,
    name: `n${number}`,
    isLearner: false,
    peerUrls: [`http://10.0.0.${number}:2380`],
    clientUrls: [`http://10.0.0.${number}:2379`],
    endpoint: `10.0.0.${number}:2379`,
    status: status(),
    failure: undefined,
    isLate: false,
    responseMs: 1.2,
    metrics: undefined,
    ...change,
  };
}

/** Returns the sample of a member that does not respond. */
export function silent(number: number, failure = "connection refused"): MemberSample {
  return member(number, { status: undefined, failure, responseMs: undefined });
}

/** Returns a sample taken `second` seconds after the start. */
export function sample(second: number, members: readonly MemberSample[]): ClusterSample {
  return {
    atMs: 10_000 + second * 1_000,
    wallMs: startWallMs + second * 1_000,
    clusterId: "7b8914296afe3773",
    members,
    failure: members.length === 0 ? "connection refused" : undefined,
    isLate: members.some(({ isLate }) => isLate),
  };
}

/** Returns the model after the given samples, taken one second apart. */
export function modelOf(...samples: readonly (readonly MemberSample[])[]): ClusterModel {
  let model: ClusterModel | undefined;
  samples.forEach((members, second) => {
    model = updateModel(model, sample(second, members));
  });
  if (model === undefined) throw new Error("a model needs a sample");
  return model;
}

/** Returns the model's events as "n1: text", oldest first. */
export function eventTexts(model: ClusterModel): string[] {
  return [...model.events].reverse().map(({ member: name, text }) => `${name ?? "cluster"}: ${text}`);
}

export const healthy = [member(1), member(2), member(3)];
