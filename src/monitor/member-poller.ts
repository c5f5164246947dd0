/** Polls the status and metrics of one member. */

import type { ConnectOptions, Endpoint, MetaStoreClient, StatusResponse } from "../client/index.ts";
import { hexId } from "../lib/text/format.ts";
import { failureText, isLateText, lateText } from "./failure-text.ts";
import type { Identity } from "./identity.ts";
import type { MetricsRequester } from "./metrics-request.ts";
import type { MemberMetrics, MemberStatus } from "./model/cluster-sample.ts";
import { plainText } from "./model/format.ts";
import { withTimeout } from "./timeout.ts";

type Library = Pick<typeof import("../client/index.ts"), "connect" | "parseEndpoints">;

/** The result of polling one member. */
export interface PollResult {
  readonly memberId: string | undefined;
  readonly identity: Identity | undefined;
  readonly status: MemberStatus | undefined;
  readonly failure: string | undefined;
  /**
   * True if the member's status request timed out, but the member has not been silent long enough to count as
   * unreachable.
   */
  readonly isLate: boolean;
  readonly responseMs: number | undefined;
  readonly metrics: MemberMetrics | undefined;
}

/**
 * Minimum interval between requests for a member's /metrics while the member keeps responding, in
 * milliseconds. Each request takes the member a few milliseconds to serve.
 */
const metricsIntervalMsMin = 900;
/**
 * Time to wait before retrying a failed request for a member's /metrics. If the member becomes unreachable and then
 * responds again, the request is retried without waiting.
 */
const metricsRetryMs = 10_000;
/** Interval between requests for the list of leases, which can be long. */
const leasesIntervalMs = 10_000;

/** Timeouts for polling a member, in milliseconds. */
export interface PollTimeouts {
  /** How long one poll waits for the member's response before it returns without it. */
  readonly sampleWaitMs: number;
  /**
   * Timeout of a status request to a member. It is also the maximum age of a previous response that is reused while a
   * request is in flight. It must not be shorter than `sampleWaitMs`.
   */
  readonly timeoutMs: number;
  /**
   * How long a member's status requests may keep timing out before the dashboard shows it as unreachable. Until then,
   * it is shown as slow to respond. Default: 0.
   */
  readonly graceMs?: number;
}

/** Polls one member through its own client, so that other members cannot delay it. */
export class MemberPoller {
  readonly client: MetaStoreClient;
  readonly endpoints: readonly Endpoint[];
  /** Id of the member that last responded at this address. */
  memberId: string | undefined;
  /** The cluster and the timeline of that member. */
  identity: Identity | undefined;
  isResponding = false;
  readonly #requester: MetricsRequester;
  #pending: Promise<PollResult> | undefined;
  #lastResult: PollResult | undefined;
  #respondedAtMs = Number.NEGATIVE_INFINITY;
  #firstPolledAtMs: number | undefined;
  #metrics: MemberMetrics | undefined;
  #metricsDueMs = Number.NEGATIVE_INFINITY;
  #leases: number | undefined;
  #leasesDueMs = Number.NEGATIVE_INFINITY;

  /**
   * Creates the member's client, without connecting.
   *
   * @throws UsageError if an address is invalid.
   */
  constructor(
    library: Library,
    options: ConnectOptions,
    addresses: readonly string[],
    requester: MetricsRequester,
  ) {
    this.endpoints = library.parseEndpoints(addresses);
    this.client = library.connect({ ...options, endpoints: addresses, maxRetryRounds: 1 });
    this.#requester = requester;
  }

  /**
   * Requests the member's status and waits a short time (`sampleWaitMs`) for the response.
   *
   * If the response is late, the request keeps running and the previous status is returned, unless that
   * status is older than `timeoutMs`. A short delay therefore does not make the member appear unreachable.
   */
  async poll({ sampleWaitMs, timeoutMs, graceMs = 0 }: PollTimeouts): Promise<PollResult> {
    this.#firstPolledAtMs ??= performance.now();
    const firstPolledAtMs = this.#firstPolledAtMs;
    this.#pending ??= this.#requestStatus(timeoutMs).finally(() => {
      this.#pending = undefined;
    });
    const result = (await withTimeout(this.#pending, sampleWaitMs)) ?? this.#previousResult(timeoutMs);
    if (!isLateText(result.failure)) return result;
    const silentMs = performance.now() - Math.max(this.#respondedAtMs, firstPolledAtMs);
    return { ...result, isLate: silentMs < graceMs };
  }

  /**
   * Returns the result of the member's last successful status request, for use while a new request is still in flight.
   * Returns a failure if the last request failed or its response is older than `timeoutMs`.
   */
  #previousResult(timeoutMs: number): PollResult {
    const silentMs = performance.now() - this.#respondedAtMs;
    if (this.#lastResult?.status !== undefined && silentMs <= timeoutMs) return this.#lastResult;
    this.isResponding = false;
    return this.#failed(this.#lastResult?.failure ?? lateText);
  }

  close(): void {
    this.client.destroy();
  }

  async #requestStatus(timeoutMs: number, isRepeated = false): Promise<PollResult> {
    const startedMs = performance.now();
    const outcome = await this.client.maintenance.status({ timeoutMs }).then(
      (response) => ({ response, responseMs: performance.now() - startedMs }),
      (error: Error) => error,
    );
    const isFirst = !this.isResponding;
    this.isResponding = !(outcome instanceof Error);
    if (outcome instanceof Error) {
      // The member may restart as a new process, so fetch its metrics as soon as it responds again.
      this.#metrics = undefined;
      this.#metricsDueMs = Number.NEGATIVE_INFINITY;
      this.#lastResult = this.#failed(failureText(outcome));
      return this.#lastResult;
    }
    const { response, responseMs } = outcome;
    const { header } = response;
    this.memberId = header === undefined ? undefined : hexId(header.memberId);
    const known = this.identity?.timelineId === header?.timelineId ? this.identity?.timeline : undefined;
    const [metrics, timeline] = await Promise.all([
      this.#requestMetrics(timeoutMs),
      known ?? this.#requestTimeline(header?.timelineId, timeoutMs),
    ]);
    this.identity = header && { clusterId: header.clusterId, timelineId: header.timelineId, timeline };
    // If the metrics timed out, the member may have stopped since it sent its status, so ask again.
    const metricsMs = performance.now() - startedMs - responseMs;
    if (metrics === undefined && metricsMs > timeoutMs / 2 && !isRepeated)
      return this.#requestStatus(timeoutMs, true);
    this.#respondedAtMs = performance.now();
    this.#lastResult = {
      memberId: this.memberId,
      identity: this.identity,
      status: toStatus(response),
      failure: undefined,
      isLate: false,
      // The first response time includes connecting, so it is not reported.
      responseMs: isFirst ? undefined : responseMs,
      metrics,
    };
    return this.#lastResult;
  }

  #failed(failure: string): PollResult {
    return {
      memberId: this.memberId,
      identity: undefined,
      status: undefined,
      failure,
      isLate: false,
      responseMs: undefined,
      metrics: undefined,
    };
  }

  async #requestTimeline(id: string | undefined, timeoutMs: number): Promise<Identity["timeline"]> {
    if (id === undefined) return undefined;
    const records = await this.client.maintenance.timelines({ timeoutMs }).catch(() => []);
    return records.find((record) => record.id === id);
  }

  async #requestMetrics(timeoutMs: number): Promise<MemberMetrics | undefined> {
    const nowMs = performance.now();
    if (nowMs < this.#metricsDueMs) return this.#metrics;
    const metrics = await this.#requester.metrics(this.endpoints[0]!, timeoutMs);
    this.#metrics = metrics && { ...metrics, leases: metrics.leases ?? this.#listedLeases(timeoutMs) };
    this.#metricsDueMs = nowMs + (this.#metrics === undefined ? metricsRetryMs : metricsIntervalMsMin);
    return this.#metrics;
  }

  /**
   * Returns the number of leases on a server that has no metric for it, such as etcd. The number comes from the most
   * recent LeaseLeases response, which is refreshed in the background at most every ten seconds.
   */
  #listedLeases(timeoutMs: number): number | undefined {
    if (performance.now() < this.#leasesDueMs) return this.#leases;
    this.#leasesDueMs = performance.now() + leasesIntervalMs;
    void this.client.leases
      .list({ timeoutMs })
      .catch(() => undefined)
      .then((ids) => {
        this.#leases = ids?.length;
      });
    return this.#leases;
  }
}

function toStatus(response: StatusResponse): MemberStatus {
  return {
    version: plainText(response.version),
    // The storage version follows the cluster version, because every member must be able to read the stored
    // data.
    clusterVersion: plainText(response.storageVersion),
    leaderId: response.leader === 0n ? undefined : hexId(response.leader),
    term: response.raftTerm,
    revision: response.header?.revision ?? 0,
    index: response.raftIndex,
    applied: response.raftAppliedIndex,
    isLearner: response.isLearner,
    dbSizeBytes: response.dbSize,
    inUseBytes: response.dbSizeInUse,
    quotaBytes: response.dbSizeQuota,
    errors: response.errors.map(plainText),
  };
}
