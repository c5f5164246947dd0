import { toHexId } from "../cli/index.ts";
import type { ConnectOptions, Endpoint, MetaStoreClient, StatusResponse } from "../client/index.ts";
import type { MemberMetrics, MemberStatus } from "./cluster-sample.ts";
import { failureText, isLateText, lateText } from "./failure-text.ts";
import { parseMetrics } from "./metrics-parser.ts";
import type { MetricsRequester } from "./metrics-request.ts";
import { plainText } from "./model/format.ts";
import { within } from "./timeout.ts";

type Library = Pick<typeof import("../client/index.ts"), "connect" | "parseEndpoints">;

/** What one target answered last. */
export interface TargetAnswer {
  readonly memberId: string | undefined;
  readonly clusterId: string | undefined;
  readonly status: MemberStatus | undefined;
  readonly failure: string | undefined;
  /** Without an answer, but not for so long that it would be lost. */
  readonly isLate: boolean;
  readonly answerMs: number | undefined;
  readonly metrics: MemberMetrics | undefined;
}

/** Rendering them costs the member a few milliseconds: no more often than this. */
const metricsIntervalMsMin = 900;
/** How long a member without metrics is left in peace. */
const metricsRetryMs = 10_000;

/** How long a member is waited for, in milliseconds. */
export interface Patience {
  /** By one sample. */
  readonly patienceMs: number;
  /** How long an earlier answer stands; at least patienceMs. */
  readonly timeoutMs: number;
  /** How long a silent member counts as late, and not as lost; 0 when absent. */
  readonly graceMs?: number;
}

/** The address, or addresses, of one member, with a client of its own: no other member's silence delays it. */
export class MemberTarget {
  readonly client: MetaStoreClient;
  readonly endpoints: readonly Endpoint[];
  /** The member that answered here last. */
  memberId: string | undefined;
  isAnswering = false;
  readonly #requester: MetricsRequester;
  readonly #isTls: boolean;
  #asking: Promise<TargetAnswer> | undefined;
  #answer: TargetAnswer | undefined;
  #answeredAtMs = Number.NEGATIVE_INFINITY;
  #firstAskedAtMs: number | undefined;
  #metrics: MemberMetrics | undefined;
  #metricsDueMs = Number.NEGATIVE_INFINITY;

  /** @throws UsageError when an address is none */
  constructor(
    library: Library,
    options: ConnectOptions,
    addresses: readonly string[],
    requester: MetricsRequester,
  ) {
    this.endpoints = library.parseEndpoints(addresses);
    this.client = library.connect({ ...options, endpoints: addresses, retryRoundsMax: 1 });
    this.#requester = requester;
    this.#isTls = options.tls !== undefined;
  }

  /**
   * The latest answer, after waiting up to `patienceMs` for a new one. A call that takes longer goes on, up to
   * `timeoutMs`, and the next look picks its answer up; an earlier answer stands for as long. So neither a slow
   * member nor a moment in which this very process is held up makes a member look lost.
   */
  async look({ patienceMs, timeoutMs, graceMs = 0 }: Patience): Promise<TargetAnswer> {
    this.#firstAskedAtMs ??= performance.now();
    const firstAskedAtMs = this.#firstAskedAtMs;
    this.#asking ??= this.#ask(timeoutMs).finally(() => {
      this.#asking = undefined;
    });
    const answer = (await within(this.#asking, patienceMs)) ?? this.#earlierAnswer(timeoutMs);
    if (!isLateText(answer.failure)) return answer;
    const silentMs = performance.now() - Math.max(this.#answeredAtMs, firstAskedAtMs);
    return { ...answer, isLate: silentMs < graceMs };
  }

  /** While a new one is waited for. */
  #earlierAnswer(timeoutMs: number): TargetAnswer {
    const silentMs = performance.now() - this.#answeredAtMs;
    if (this.#answer?.status !== undefined && silentMs <= timeoutMs) return this.#answer;
    this.isAnswering = false;
    return this.#failed(this.#answer?.failure ?? lateText);
  }

  close(): void {
    this.client.close();
  }

  async #ask(timeoutMs: number): Promise<TargetAnswer> {
    const startedMs = performance.now();
    const outcome = await this.client.maintenance.status({ timeoutMs }).then(
      (response) => ({ response, answerMs: performance.now() - startedMs }),
      (error: Error) => error,
    );
    const isFirst = !this.isAnswering;
    this.isAnswering = !(outcome instanceof Error);
    if (outcome instanceof Error) {
      // It may come back as a new process: no reason to wait with its metrics then.
      this.#metrics = undefined;
      this.#metricsDueMs = Number.NEGATIVE_INFINITY;
      this.#answer = this.#failed(failureText(outcome));
      return this.#answer;
    }
    const { response, answerMs } = outcome;
    const { header } = response;
    this.memberId = header === undefined ? undefined : toHexId(header.memberId);
    const metrics = await this.#askMetrics(timeoutMs);
    this.#answeredAtMs = performance.now();
    this.#answer = {
      memberId: this.memberId,
      clusterId: header === undefined ? undefined : toHexId(header.clusterId),
      status: toStatus(response),
      failure: undefined,
      isLate: false,
      // The first answer waited for the connection as well.
      answerMs: isFirst ? undefined : answerMs,
      metrics,
    };
    return this.#answer;
  }

  #failed(failure: string): TargetAnswer {
    return {
      memberId: this.memberId,
      clusterId: undefined,
      status: undefined,
      failure,
      isLate: false,
      answerMs: undefined,
      metrics: undefined,
    };
  }

  async #askMetrics(timeoutMs: number): Promise<MemberMetrics | undefined> {
    const url = metricsUrl(this.endpoints[0]!, this.#isTls);
    const nowMs = performance.now();
    if (url === undefined || nowMs < this.#metricsDueMs) return this.#metrics;
    const text = await this.#requester.request(url, timeoutMs);
    this.#metrics = text === undefined ? undefined : parseMetrics(text);
    this.#metricsDueMs = nowMs + (text === undefined ? metricsRetryMs : metricsIntervalMsMin);
    return this.#metrics;
  }
}

function metricsUrl({ name, target, secure }: Endpoint, isTls: boolean): string | undefined {
  if (target.startsWith("unix:")) return undefined;
  return `${(secure ?? isTls) ? "https" : "http"}://${name}/metrics`;
}

function toStatus(response: StatusResponse): MemberStatus {
  return {
    version: plainText(response.version),
    // What is stored goes by what all members can read.
    clusterVersion: plainText(response.storageVersion),
    leaderId: response.leader === 0n ? undefined : toHexId(response.leader),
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
