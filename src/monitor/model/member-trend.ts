/**
 * Data about each member that is kept from one poll of the cluster to the next, to compute rates and
 * quantiles.
 */

import type { Histogram, MemberMetrics, MemberSample, MemberStatus } from "./cluster-sample.ts";
import { observations, observedSince, quantileOf } from "./histogram.ts";
import type { MemberState } from "./member-model.ts";

/** One member's operations per second, each undefined if the metric is unavailable. */
export interface MemberRates {
  readonly puts: number | undefined;
  readonly ranges: number | undefined;
  readonly txns: number | undefined;
  readonly deletes: number | undefined;
}

const noRates: MemberRates = {
  puts: undefined,
  ranges: undefined,
  txns: undefined,
  deletes: undefined,
};

/** The data from earlier polls of one member that is needed to compute its rates, quantiles and state. */
export interface MemberTrend {
  readonly status: MemberStatus | undefined;
  readonly metrics: MemberMetrics | undefined;
  /** Monotonic time at which `metrics` was sampled. */
  readonly metricsAtMs: number;
  readonly rates: MemberRates;
  /** The member's fsync latency histograms from the last few polls, oldest first. */
  readonly fsyncs: readonly Histogram[];
  readonly peerRoundTrips: readonly Histogram[];
  /**
   * Number of consecutive polls in which the member was slow. A negative number counts consecutive polls in
   * which it was not slow.
   */
  readonly slowStreak: number;
  readonly isSlow: boolean;
  /**
   * True if the member is far behind in the Raft log for an expected reason: it is a learner, was just discovered, or
   * was unreachable until recently. The dashboard then shows it as catching up instead of slow.
   */
  readonly isReturning: boolean;
  readonly lag: number | undefined;
  readonly state: MemberState;
  readonly stateSinceMs: number;
  /** How many log entries the member was behind when it entered its current state, such as "catching up". */
  readonly stateStartLag: number;
  readonly lagTrend: readonly (number | undefined)[];
  readonly responseTrend: readonly (number | undefined)[];
}

/**
 * Latency quantiles are computed over this many intervals between readings of a member's metrics. At one
 * reading per second, they cover ten seconds.
 */
const windowSamples = 10;

export type Observed = Pick<MemberTrend, "metrics" | "metricsAtMs" | "rates" | "fsyncs" | "peerRoundTrips">;

/** Updates a member's operation rates and recent latency histograms with the metrics from a new poll. */
export function observe(trend: MemberTrend | undefined, sample: MemberSample, atMs: number): Observed {
  const { metrics } = sample;
  if (metrics === undefined) {
    // Discard the old metrics, because they say nothing about the member's current state.
    return { metrics: undefined, metricsAtMs: atMs, rates: noRates, fsyncs: [], peerRoundTrips: [] };
  }
  // If the metrics are the same object as in the previous sample, they were not fetched again, so there is
  // nothing to update.
  if (trend !== undefined && trend.metrics === metrics) return trend;
  return {
    metrics,
    metricsAtMs: atMs,
    rates: ratesBetween(trend, metrics, atMs),
    fsyncs: append(trend?.fsyncs ?? [], metrics.fsync),
    peerRoundTrips: append(trend?.peerRoundTrips ?? [], metrics.peerRoundTrip),
  };
}

function ratesBetween(trend: MemberTrend | undefined, metrics: MemberMetrics, atMs: number): MemberRates {
  const earlier = trend?.metrics;
  if (trend === undefined || earlier === undefined) return noRates;
  const seconds = (atMs - trend.metricsAtMs) / 1_000;
  const rate = (later: number | undefined, before: number | undefined): number | undefined => {
    if (later === undefined || before === undefined || seconds <= 0) return undefined;
    // A counter that decreased means that the member restarted and counted from zero.
    return (later >= before ? later - before : later) / seconds;
  };
  return {
    puts: rate(metrics.puts, earlier.puts),
    ranges: rate(metrics.ranges, earlier.ranges),
    txns: rate(metrics.txns, earlier.txns),
    deletes: rate(metrics.deletes, earlier.deletes),
  };
}

function append(window: readonly Histogram[], histogram: Histogram | undefined): readonly Histogram[] {
  return histogram === undefined ? [] : [...window, histogram].slice(-windowSamples - 1);
}

/**
 * Returns a quantile of the latencies recorded between the first and the last of the given histogram
 * readings, in milliseconds. Returns undefined if none were recorded.
 */
export function windowQuantileMs(window: readonly Histogram[], quantile: number): number | undefined {
  const last = window.at(-1);
  if (last === undefined || window.length < 2) return undefined;
  const seen = observedSince(last, window[0]);
  const seconds = observations(seen) === 0 ? undefined : quantileOf(seen, quantile);
  return seconds === undefined ? undefined : seconds * 1_000;
}
