/** The client for etcd's Maintenance service, and the status and health checks of all endpoints. */

import {
  alarmAction,
  alarmType,
  decodeFollowResponse,
  encodeFollowRequest,
  type FollowRequest,
  type FollowResponse,
} from "../codec/index.ts";
import { errorTable, grpcCode } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import type { TimelineRecord } from "../lib/timeline.ts";
import type { Timer } from "./clock.ts";
import { MetaStoreError } from "./errors.ts";
import { type Header, jsonable, toHeader } from "./kv/key-value.ts";
import { toRangeRequest } from "./kv/requests.ts";
import {
  type CallOptions,
  callOptionKinds,
  type ResolvedOptions,
  sharedDeadline,
  timeoutMsOf,
} from "./options.ts";
import { Download, type DownloadOptions, SnapshotDownload } from "./snapshot-download.ts";
import { abortWith } from "./transport/abort.ts";
import type { Authenticator } from "./transport/authenticator.ts";
import type { Connection } from "./transport/connection.ts";
import type { EndpointPool } from "./transport/endpoint-pool.ts";
import { followPath, methods } from "./transport/methods.ts";
import type { CallTarget, UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds, type OptionKinds, oneOf } from "./validate.ts";

/** An alarm that is active in the cluster. */
export interface Alarm {
  /** The id of the member that the alarm is about. */
  readonly memberId: bigint;
  /**
   * `"noSpace"` if the storage quota is exhausted, `"corrupt"` if a member's data is inconsistent, `"none"`
   * if the server reports no type, and `"unknown"` for a type that this client does not know.
   */
  readonly type: "none" | "noSpace" | "corrupt" | "unknown";
}

/** An alarm that {@link MaintenanceClient.disarm} can clear. */
export interface KnownAlarm extends Alarm {
  /** The type of the alarm. */
  readonly type: "noSpace" | "corrupt";
}

/** The status of one member. */
export interface StatusResponse {
  /** The response header, which contains the member's id, cluster, timeline and revision. */
  readonly header: Header | undefined;
  /** The etcd version that the server reports. */
  readonly version: string;
  /** The size of the member's database, in bytes. */
  readonly dbSize: number;
  /** The part of `dbSize` that is in use, in bytes. */
  readonly dbSizeInUse: number;
  /** The member's storage quota, in bytes. */
  readonly dbSizeQuota: number;
  /** The id of the leader, or `0n` if the member knows no leader. */
  readonly leader: bigint;
  /** The member's Raft commit index. */
  readonly raftIndex: number;
  /** The member's Raft term. */
  readonly raftTerm: number;
  /** The index of the last log entry that the member has applied. */
  readonly raftAppliedIndex: number;
  /** Descriptions of current problems, such as active alarms or a missing leader. */
  readonly errors: string[];
  /** True if the member is a learner. */
  readonly isLearner: boolean;
  /** The etcd storage version that the server reports. */
  readonly storageVersion: string;
  /** The state of a cluster downgrade, if the server reports it. */
  readonly downgradeInfo: DowngradeInfo | undefined;
}

/** The state of a cluster downgrade. */
export interface DowngradeInfo {
  /** True if a downgrade is in progress. */
  readonly enabled: boolean;
  /** The version that the cluster is being downgraded to. */
  readonly targetVersion: string;
}

/** The result of {@link MaintenanceClient.hashKv}. */
export interface HashKvResponse {
  /** The response header. */
  readonly header: Header | undefined;
  /** The hash, as an unsigned 32-bit integer. */
  readonly hash: number;
  /** The member's compaction revision when it computed the hash. */
  readonly compactRevision: number;
  /** The last revision that the hash includes. */
  readonly hashRevision: number;
}

/** Options of a call that is served by one specific member. */
export interface MemberCallOptions extends CallOptions {
  /**
   * The member to call, as an index into {@link MetaStoreClient.endpoints}. An index beyond the end causes a
   * `RangeError`.
   *
   * @defaultValue The endpoint that the client currently uses
   */
  readonly endpointIndex?: number;
}

/** The status of one endpoint. Exactly one of `status` and `error` is set. */
export interface EndpointStatus {
  /** The endpoint as `host:port` or a Unix socket URL. */
  readonly endpoint: string;
  /** The endpoint's index in {@link MetaStoreClient.endpoints}. */
  readonly endpointIndex: number;
  /** The member's status, or undefined if the call failed. */
  readonly status: StatusResponse | undefined;
  /** The reason why the call failed, or undefined if it succeeded. */
  readonly error: MetaStoreError | undefined;
}

/** The result of the health check of one endpoint. */
export interface EndpointHealth {
  /** The endpoint as `host:port` or a Unix socket URL. */
  readonly endpoint: string;
  /** The header of the member's response, with its cluster and timeline, or undefined if it sent none. */
  readonly header: Header | undefined;
  /**
   * True if the member served a linearizable read, or denied permission for it, and no alarm is active. A
   * learner is healthy if it knows a leader.
   */
  readonly isHealthy: boolean;
  /** How long the health check's read request took, in milliseconds. */
  readonly tookMs: number;
  /**
   * The error of the health check's read or alarm query, if any. A read that was denied permission does not
   * count as an error. A healthy learner has an error too, because learners reject linearizable reads.
   */
  readonly error: MetaStoreError | undefined;
  /** The active alarms of all members. The list is empty if `error` is set. */
  readonly alarms: readonly Alarm[];
}

const memberCallOptionKinds: OptionKinds<MemberCallOptions> = {
  ...callOptionKinds,
  endpointIndex: kinds.whole,
};

/** Time for which `endpointStatusUntil` waits for the remaining endpoints, in milliseconds. */
const stragglerWaitMs = 1_000;

/** The key that etcd's own health checks read. It need not exist. */
const healthKey = "health";

/**
 * Inspects and maintains individual members. Available as {@link MetaStoreClient.maintenance}.
 *
 * Every method fails with a `TypeError` if an argument has the wrong type or an option is unknown.
 *
 * @experimental
 */
export class MaintenanceClient {
  readonly #caller: UnaryCaller;
  readonly #pool: EndpointPool;
  readonly #authenticator: Authenticator;
  readonly #resolved: ResolvedOptions;

  /** @internal Creates the client for etcd's Maintenance service. Applications use `client.maintenance`. */
  constructor(
    caller: UnaryCaller,
    pool: EndpointPool,
    authenticator: Authenticator,
    resolved: ResolvedOptions,
  ) {
    this.#caller = caller;
    this.#pool = pool;
    this.#authenticator = authenticator;
    this.#resolved = resolved;
  }

  /**
   * Reads the status of one member.
   *
   * @param options - The member to call, timeout and cancellation.
   * @returns The member's version, sizes and Raft state.
   * @throws {@link MetaStoreError} if the call fails.
   */
  status(options: MemberCallOptions = {}): Promise<StatusResponse> {
    return this.#status(this.#at(options));
  }

  async #status(options: CallOptions & CallTarget): Promise<StatusResponse> {
    return toJsonable(await this.#caller.callWithRetries(methods.status, {}, options));
  }

  /**
   * Lists the cluster's timeline and its most recent ancestors. Every bootstrap, restore and forced recovery begins a
   * new timeline. The member responds without contacting the leader.
   *
   * @param options - The member to call, timeout and cancellation.
   * @returns The timelines, newest first. The list is empty with etcd.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async timelines(options: MemberCallOptions = {}): Promise<TimelineRecord[]> {
    return [...((await this.#timelines(options))?.timelines ?? [])];
  }

  /** @internal Returns the keys and prefixes that take most of a member's change log. It requires the root role. */
  async changeLogUsage(options: MemberCallOptions = {}) {
    return (await this.#caller.callWithRetries(methods.changeLogUsage, {}, this.#at(options))).largest;
  }

  /** @internal Returns the end of a member's data and of its log, or undefined with etcd. */
  async logEnd(options: MemberCallOptions = {}) {
    const response = await this.#timelines(options);
    if (response === undefined) return undefined;
    const { header, timelines, lastTerm: term, lastIndex: index, lastWriteTimeMs: timeMs } = response;
    return { timelines, revision: header?.revision ?? 0, timeMs, term, index };
  }

  /** @internal Returns whether the cluster stores writes without their operations until an upgrade is complete. */
  async dropsOperations(options: MemberCallOptions = {}): Promise<boolean> {
    return (await this.#timelines(options))?.dropsOperations === true;
  }

  async #timelines(options: MemberCallOptions) {
    const response = await settled(this.#caller.callWithRetries(methods.timelines, {}, this.#at(options)));
    if (!(response instanceof MetaStoreError)) return response;
    if (response.code === "UNIMPLEMENTED") return undefined;
    throw response;
  }

  /**
   * Reads the status of all endpoints in parallel, like `etcdctl endpoint status`. Failed calls are not
   * retried.
   *
   * @param options - Timeout and cancellation.
   * @returns One result per endpoint, in the order of {@link MetaStoreClient.endpoints}. A failed call is
   *   reported in the result's `error` and does not reject the promise.
   */
  endpointStatus(options: CallOptions = {}): Promise<EndpointStatus[]> {
    return this.#atEach(options, (at, endpoint, endpointIndex) =>
      this.#statusOf(at, endpoint, endpointIndex),
    );
  }

  /**
   * @internal Works like `endpointStatus()`, but a silent endpoint does not use up the timeout if others suffice. Once
   *   `isEnough` accepts the results so far, the rest get a short time to respond, and are left out otherwise.
   */
  async endpointStatusUntil(
    isEnough: (results: readonly EndpointStatus[]) => boolean,
    options: CallOptions = {},
  ): Promise<EndpointStatus[]> {
    const results: EndpointStatus[] = [];
    const ended = new AbortController();
    abortWith(ended, options.signal);
    let timer: Timer | undefined;
    try {
      await this.#atEach({ ...options, signal: ended.signal }, async (at, endpoint, endpointIndex) => {
        const result = await this.#statusOf(at, endpoint, endpointIndex);
        if (timer !== undefined && ended.signal.aborted) return;
        results.push(result);
        if (isEnough(results)) timer ??= this.#resolved.clock.after(stragglerWaitMs, () => ended.abort());
      });
    } finally {
      timer?.cancel();
      ended.abort();
    }
    return results.sort((left, right) => left.endpointIndex - right.endpointIndex);
  }

  async #statusOf(
    at: CallOptions & CallTarget,
    endpoint: string,
    endpointIndex: number,
  ): Promise<EndpointStatus> {
    const result = await settled(this.#status(at));
    return result instanceof MetaStoreError
      ? { endpoint, endpointIndex, status: undefined, error: result }
      : { endpoint, endpointIndex, status: result, error: undefined };
  }

  /**
   * Checks the health of all endpoints in parallel, like `etcdctl endpoint health`. Failed calls are not
   * retried.
   *
   * @param options - The timeout of each call that the check makes, and cancellation.
   * @returns One result per endpoint, in the order of {@link MetaStoreClient.endpoints}. A failed call is
   *   reported in the result's `error` and does not reject the promise.
   *
   * @example
   * ```ts
   * for (const { endpoint, isHealthy, error } of await client.maintenance.endpointHealth()) {
   *   console.log(endpoint, isHealthy ? "healthy" : `unhealthy: ${error?.message ?? "alarm"}`);
   * }
   * ```
   */
  endpointHealth(options: CallOptions = {}): Promise<EndpointHealth[]> {
    return this.#atEach(options, (at, endpoint) => this.#healthOf(at, endpoint));
  }

  async #healthOf(at: CallOptions & CallTarget, endpoint: string): Promise<EndpointHealth> {
    const remaining = sharedDeadline(at, this.#resolved);
    const call = () => ({ ...at, ...remaining() });
    // This call opens the connection, so that `tookMs` measures only the read. If it fails in time, the read reports
    // the cause.
    const status = await settled(this.#caller.callWithRetries(methods.status, {}, call()));
    const startedMs = this.#resolved.clock.nowMs();
    const read =
      status instanceof MetaStoreError && status.hasTimedOut
        ? status
        : await settled(
            this.#caller.callWithRetries(methods.range, toRangeRequest(healthKey, { limit: 1 }), call()),
          );
    const tookMs = this.#resolved.clock.nowMs() - startedMs;
    const [header] = [status, read].flatMap((each) => (each instanceof MetaStoreError ? [] : each.header));
    const result = { endpoint, header: header && toHeader(header), tookMs };
    if (
      read instanceof MetaStoreError &&
      read.etcdCode === "learner" &&
      !(status instanceof MetaStoreError)
    ) {
      // A learner is healthy as long as it follows a leader.
      return { ...result, isHealthy: status.leader !== 0n, error: read, alarms: [] };
    }
    // A permission error still proves that the member is serving requests.
    if (read instanceof MetaStoreError && read.code !== "PERMISSION_DENIED") {
      return { ...result, isHealthy: false, error: read, alarms: [] };
    }
    const alarms = await settled(this.#alarms(call()));
    return alarms instanceof MetaStoreError
      ? { ...result, isHealthy: false, error: alarms, alarms: [] }
      : { ...result, isHealthy: alarms.length === 0, error: undefined, alarms };
  }

  /**
   * Transfers leadership to another voting member. The request must reach the current leader, which is looked
   * up among the endpoints unless `endpointIndex` is given.
   *
   * @param target - The id of the new leader.
   * @param options - The leader's endpoint, timeout and cancellation.
   * @throws {@link MetaStoreError} if the call fails. `etcdCode` is `"notLeader"` if all endpoints respond
   *   and none is the leader, and `"badLeaderTransferee"` if the target is not a voting member.
   */
  async moveLeader(target: bigint, options: MemberCallOptions = {}): Promise<void> {
    checkArgument("maintenance.moveLeader", "the target", target, kinds.memberId);
    const at = options.endpointIndex === undefined ? await this.#atLeader(options) : this.#at(options);
    await this.#caller.callWithRetries(methods.moveLeader, { targetId: target }, at);
  }

  async #atLeader(options: CallOptions): Promise<CallOptions & CallTarget> {
    // Copy the connections first, because `setEndpoints()` may replace them while the status calls are in
    // flight.
    const connections = this.#pool.endpoints.map((_, index) => this.#pool.at(index));
    const isLeader = ({ status }: EndpointStatus) =>
      status !== undefined && status.leader === status.header?.memberId;
    const endpointStatus = await this.endpointStatusUntil((results) => results.some(isLeader), options);
    const found = endpointStatus.find(isLeader);
    if (found !== undefined) return { ...options, connection: connections[found.endpointIndex]! };
    throw (
      endpointStatus.find(({ error }) => error !== undefined)?.error ??
      new MetaStoreError({
        grpc: errorTable.notLeader.grpc,
        message: errorTable.notLeader.text,
        endpoint: this.#pool.current().endpoint.name,
      })
    );
  }

  /**
   * Lists the active alarms of all members.
   *
   * @param options - The member to call, timeout and cancellation.
   * @returns The alarms.
   * @throws {@link MetaStoreError} if the call fails.
   */
  alarms(options: MemberCallOptions = {}): Promise<Alarm[]> {
    return this.#alarms(this.#at(options));
  }

  async #alarms(options: CallOptions & CallTarget): Promise<Alarm[]> {
    const request = { action: alarmAction.get, memberId: 0n, alarm: alarmType.none };
    const response = await this.#caller.callWithRetries(methods.alarm, request, options, true);
    return response.alarms.map(toAlarm);
  }

  /**
   * Clears an alarm. Remove its cause first, or it will be raised again.
   *
   * @param alarm - The alarm, with `memberId` and `type` as listed by
   *   {@link MaintenanceClient.alarms | alarms}.
   * @param options - Timeout and cancellation.
   * @returns The alarms that were cleared.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async disarm(alarm: KnownAlarm, options: CallOptions = {}): Promise<Alarm[]> {
    checkArgument("maintenance.disarm", "the alarm's memberId", alarm.memberId, kinds.memberId);
    checkArgument("maintenance.disarm", "the alarm's type", alarm.type, oneOf("noSpace", "corrupt"));
    const request = {
      action: alarmAction.deactivate,
      memberId: alarm.memberId,
      alarm: alarmType[alarm.type],
    };
    const response = await this.#caller.callWithRetries(methods.alarm, request, this.#at(options));
    return response.alarms.map(toAlarm);
  }

  /**
   * Computes a hash of one member's key-value history. Consistent members return the same hash for the same
   * revision and compaction revision.
   *
   * @param revision - The last revision to include, or 0 for the current revision.
   * @param options - The member to call, timeout and cancellation.
   * @returns The hash and the revisions that it covers.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"compacted"` or
   *   `"futureRevision"`.
   */
  async hashKv(revision: number, options: MemberCallOptions = {}): Promise<HashKvResponse> {
    checkArgument("maintenance.hashKv", "the revision", revision, kinds.whole);
    return toJsonable(await this.#caller.callWithRetries(methods.hashKv, { revision }, this.#at(options)));
  }

  /**
   * Downloads a backup of one member's data while the member continues to serve requests. Nothing is sent
   * until the result is iterated.
   *
   * @param options - The member to call, and cancellation. Here `timeoutMs` limits the wait for each chunk,
   *   not the whole download.
   * @returns The download, whose iteration throws a {@link MetaStoreError} if it fails.
   *
   * @example
   * ```ts
   * import { createWriteStream } from "node:fs";
   * import { pipeline } from "node:stream/promises";
   *
   * await pipeline(client.maintenance.snapshot(), createWriteStream("backup.db"));
   * ```
   */
  snapshot(options: MemberCallOptions = {}): SnapshotDownload {
    return new SnapshotDownload(this.#downloadOptions(options));
  }

  /** @internal Tells a member that a snapshot has been verified and stored, which its metrics then show. */
  async reportBackupSaved(options: MemberCallOptions = {}): Promise<void> {
    await this.#caller.callWithRetries(methods.backupSaved, {}, this.#at(options));
  }

  /** @internal Reports to a member that an archive is up to date, which its metrics then show. */
  async reportArchived(options: MemberCallOptions = {}): Promise<void> {
    await this.#caller.callWithRetries(methods.archived, {}, this.#at(options));
  }

  /**
   * @internal Yields the events of `metastorepb.Archive/Follow`, which proto/metastore.proto describes. The iteration
   * ends only with a MetaStoreError, or when the caller leaves it.
   *
   * Without `endpointIndex`, every endpoint is tried until one sends an event. The code is `"OUT_OF_RANGE"` if none
   * does and at least one has rejected the position. `timeoutMs` is how long a member may stay silent beyond the
   * checkpoint interval.
   */
  async *follow(
    request: FollowRequest,
    options: MemberCallOptions = {},
  ): AsyncGenerator<FollowResponse, void> {
    const base = this.#downloadOptions(options);
    const idleTimeoutMs = base.idleTimeoutMs + (request.checkpointIntervalMs || limits.checkpointMsDefault);
    const first = this.#pool.endpoints.indexOf(this.#pool.current().endpoint);
    const { size } = this.#pool;
    const connections = base.connection
      ? [base.connection]
      : Array.from({ length: size }, (_, offset) => this.#pool.at((first + offset) % size));
    let failure: MetaStoreError | undefined;
    for (const connection of connections) {
      const at = { ...base, connection, idleTimeoutMs, movesOnFailure: base.connection === undefined };
      const download = new Download(followPath, encodeFollowRequest(request), decodeFollowResponse, at);
      let hasReceived = false;
      try {
        for await (const event of download) {
          hasReceived = true;
          yield event;
        }
        const { endpoint } = download;
        throw new MetaStoreError({
          grpc: grpcCode.unavailable,
          message: "the server ended the stream",
          endpoint,
        });
      } catch (error) {
        if (!(error instanceof MetaStoreError) || hasReceived || options.signal?.aborted) throw error;
        if (failure === undefined || failureRank(error) > failureRank(failure)) failure = error;
      }
    }
    throw failure;
  }

  #downloadOptions(options: MemberCallOptions): DownloadOptions {
    return {
      pool: this.#pool,
      authenticator: this.#authenticator,
      resolved: this.#resolved,
      connection: this.#connectionOf(options),
      idleTimeoutMs: timeoutMsOf(options, this.#resolved),
      signal: options.signal,
    };
  }

  /**
   * Returns the space that compaction has freed to the file system, on one member. A MetaStore member with
   * the memory engine only waits for its compaction to finish.
   *
   * @param options - The member to call, timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async defragment(options: MemberCallOptions = {}): Promise<Header> {
    const response = await this.#caller.callWithRetries(methods.defragment, {}, this.#at(options));
    return toHeader(response.header);
  }

  /**
   * Calls the given function for every endpoint in parallel, with call options that select that endpoint and
   * disable retries.
   */
  async #atEach<T>(
    options: CallOptions,
    query: (at: CallOptions & CallTarget, endpoint: string, endpointIndex: number) => Promise<T>,
  ): Promise<T[]> {
    const results = this.#pool.endpoints.map(({ name }, endpointIndex) =>
      query({ ...this.#at({ ...options, endpointIndex }), isTriedOnce: true }, name, endpointIndex),
    );
    return Promise.all(results);
  }

  #at(options: MemberCallOptions): CallOptions & CallTarget {
    const connection = this.#connectionOf(options);
    return connection === undefined ? options : { ...options, connection };
  }

  #connectionOf(options: MemberCallOptions): Connection | undefined {
    checkOptions("maintenance", options, memberCallOptionKinds);
    const { endpointIndex } = options;
    if (endpointIndex === undefined) return undefined;
    const { size } = this.#pool;
    if (endpointIndex >= size)
      throw new RangeError(
        `maintenance: endpointIndex is ${endpointIndex}, but must be less than the number of endpoints (${size})`,
      );
    return this.#pool.at(endpointIndex);
  }
}

/** Orders the failures of several members. The highest says the most about what the caller must do. */
function failureRank({ code }: MetaStoreError): number {
  if (code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED") return 0;
  return code === "OUT_OF_RANGE" ? 2 : 1;
}

/** Resolves with the result of `call`, or with its MetaStoreError instead of rejecting. */
function settled<T>(call: Promise<T>): Promise<T | MetaStoreError> {
  return call.catch((error: unknown) => {
    if (error instanceof MetaStoreError) return error;
    throw error;
  });
}

/** Makes a response message and its header serializable with `JSON.stringify()`. */
function toJsonable<Message extends { readonly header: Header | undefined }>(message: Message): Message {
  if (message.header) jsonable(message.header);
  return jsonable(message);
}

const alarmNames = Object.entries(alarmType) as [keyof typeof alarmType, number][];

function toAlarm(alarm: { readonly memberId: bigint; readonly alarm: number }): Alarm {
  const name = alarmNames.find(([, number]) => number === alarm.alarm)?.[0];
  return jsonable({ memberId: alarm.memberId, type: name ?? "unknown" });
}
