/** The client for etcd's Lease service. */

import { toBytes } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import type { Timer } from "../clock.ts";
import { closedText, MetaStoreError, readOnlyError } from "../errors.ts";
import { type Header, jsonable, toHeader } from "../kv/key-value.ts";
import {
  type CallOptions,
  callOptionKinds,
  type ResolvedOptions,
  type RetryOptions,
  retryOptionKinds,
  timeoutMsOf,
  type WriteCallOptions,
  writeCallOptionKinds,
} from "../options.ts";
import type { EndpointPool } from "../transport/endpoint-pool.ts";
import { methods } from "../transport/methods.ts";
import type { UnaryCaller } from "../transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import type { LeaseKeepAlive } from "./keep-alive.ts";
import type { KeepAliveStream } from "./keep-alive-stream.ts";

/** The result of {@link LeaseClient.timeToLive}. */
export interface LeaseStatus {
  /** The response header. */
  readonly header: Header;
  /** The id of the lease. */
  readonly id: bigint;
  /** The time until the lease expires, in seconds. */
  readonly ttl: number;
  /** The TTL that the lease was granted with, in seconds. */
  readonly grantedTtl: number;
  /** The keys attached to the lease. Empty unless the option `keys` was set. */
  readonly keys: readonly Buffer[];
}

/** Options of {@link LeaseClient.timeToLive}. */
export interface TimeToLiveOptions extends CallOptions {
  /**
   * Also returns the keys that are attached to the lease.
   *
   * @defaultValue `false`
   */
  readonly keys?: boolean;
}

/** Options of {@link LeaseClient.grant}. */
export interface LeaseGrantOptions extends CallOptions {
  /**
   * The id for the new lease, as a signed 64-bit integer.
   *
   * @defaultValue `0n`, which lets the server choose the id
   */
  readonly id?: bigint;
}

/** The result of {@link LeaseClient.grant}. */
export interface LeaseGrantResult {
  /** The response header. */
  readonly header: Header;
  /** The id of the lease. */
  readonly id: bigint;
  /** The granted TTL in seconds, which can be longer than the requested one. */
  readonly ttl: number;
}

/**
 * Manages leases. Available as {@link MetaStoreClient.leases}.
 *
 * A lease expires unless it is renewed within its time to live (TTL). Keys that are attached to it are
 * deleted when it expires or is revoked. Every method fails with a `TypeError` if an argument has the wrong
 * type or an option is unknown.
 *
 * @experimental
 */
export class LeaseClient {
  readonly #caller: UnaryCaller;
  readonly #keepAliveStream: KeepAliveStream;
  readonly #pool: EndpointPool;
  readonly #options: ResolvedOptions;

  /** @internal Creates the client for etcd's Lease service. Applications use `client.leases`. */
  constructor(
    caller: UnaryCaller,
    keepAliveStream: KeepAliveStream,
    pool: EndpointPool,
    options: ResolvedOptions,
  ) {
    this.#caller = caller;
    this.#keepAliveStream = keepAliveStream;
    this.#pool = pool;
    this.#options = options;
  }

  /**
   * Grants a lease. It is not renewed until {@link LeaseClient.keepAlive | keepAlive} is called. The client
   * counts the TTL from when it sends the request; time spent connecting does not count.
   *
   * @param ttl - The time to live in whole seconds. The server enforces a minimum, which is 2 by
   *   default.
   * @param options - A specific lease id, timeout and cancellation. If a call without an id is aborted after it was
   *   sent, the client tries to revoke the lease.
   * @returns The id of the lease and the TTL that was granted.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"leaseExists"` or
   *   `"leaseTtlTooLarge"`.
   *
   * @example Write a key that expires after a minute
   * ```ts
   * const { id } = await client.leases.grant(60);
   * await client.put("sessions/alice", "active", { lease: id });
   * ```
   */
  async grant(ttl: number, options: LeaseGrantOptions = {}): Promise<LeaseGrantResult> {
    checkArgument("leases.grant", "the TTL in seconds", ttl, kinds.whole);
    checkOptions("leases.grant", options, { ...callOptionKinds, id: kinds.id });
    // A write is repeated only if it was not applied, so the lease cannot have begun before the last attempt was sent.
    let sentMs = 0;
    const onSend = (): void => {
      sentMs = this.#options.clock.nowMs();
    };
    // The client chooses the id of an abortable grant, so that it can revoke the lease without waiting for the response.
    const ownId = options.signal && !options.id ? secretBytes(8).readBigUInt64BE() >> 1n : 0n;
    const response = await this.#caller
      .callWithRetries(methods.leaseGrant, { ttl, id: options.id || ownId }, { ...options, onSend })
      .catch((error: MetaStoreError) => {
        if (ownId !== 0n && options.signal?.aborted && error.outcome === "unknown")
          this.revoke(ownId).catch(() => undefined);
        throw error;
      });
    this.#keepAliveStream.granted(response.id, response.ttl, sentMs, response.header);
    return jsonable({ header: toHeader(response.header), id: response.id, ttl: response.ttl });
  }

  /**
   * Revokes a lease and deletes its keys. This client's keep-alives for the lease report it as lost.
   *
   * @param id - The id of the lease.
   * @param options - Timeout and cancellation.
   * @returns The response header.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"leaseNotFound"`.
   */
  async revoke(id: bigint, options: WriteCallOptions = {}): Promise<Header> {
    checkArgument("leases.revoke", "the id", id, kinds.id);
    checkOptions("leases.revoke", options, writeCallOptionKinds);
    const response = await this.#caller.callWithRetries(methods.leaseRevoke, { id }, options);
    this.#keepAliveStream.revoked(id);
    return toHeader(response.header);
  }

  /**
   * Reads the remaining time of a lease without renewing it.
   *
   * @param id - The id of the lease.
   * @param options - Whether to list the attached keys, timeout and cancellation.
   * @returns The state of the lease, or undefined if it does not exist.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async timeToLive(id: bigint, options: TimeToLiveOptions = {}): Promise<LeaseStatus | undefined> {
    checkArgument("leases.timeToLive", "the id", id, kinds.id);
    checkOptions("leases.timeToLive", options, { ...callOptionKinds, keys: kinds.flag });
    const request = { id, keys: options.keys ?? false };
    const response = await this.#caller.callWithRetries(methods.leaseTimeToLive, request, options);
    if (response.ttl === -1 && response.grantedTtl === 0) return undefined;
    return jsonable({
      header: toHeader(response.header),
      id: response.id,
      ttl: response.ttl,
      grantedTtl: response.grantedTtl,
      keys: response.keys.map(toBytes),
    });
  }

  /**
   * Lists all leases in the cluster.
   *
   * @param options - Timeout and cancellation.
   * @returns The ids of the leases.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async list(options: CallOptions = {}): Promise<bigint[]> {
    checkOptions("leases.list", options, callOptionKinds);
    const response = await this.#caller.callWithRetries(methods.leaseLeases, {}, options);
    return response.leases.map((lease) => lease.id);
  }

  /**
   * Keeps a lease alive, even across lost connections and leader changes. The first renewal is immediate,
   * and later ones follow at intervals of one third of the TTL.
   *
   * If the lease may have expired since this client last saw it, wait for the first `renewed` event before
   * using the returned object's `signal`. Using it earlier can make the lease count as lost.
   *
   * @param id - The id of the lease.
   * @param options - The listener for retries.
   * @returns The keep-alive, which reports a lost lease through its `signal` and its `lost` event.
   *
   * @example
   * ```ts
   * const { id } = await client.leases.grant(10);
   * const keepAlive = client.leases.keepAlive(id);
   * keepAlive.on("lost", (error) => console.error("lease lost:", error.message));
   * await client.put("services/api", "10.0.0.1:80", { lease: id });
   *
   * // On shutdown:
   * keepAlive.stop();
   * await client.leases.revoke(id);
   * ```
   */
  keepAlive(id: bigint, options: RetryOptions = {}): LeaseKeepAlive {
    checkArgument("leases.keepAlive", "the id", id, kinds.id);
    checkOptions("leases.keepAlive", options, retryOptionKinds);
    if (this.#options.readOnly) throw readOnlyError();
    const onRetry = this.#pool.warnings.retryListener("leases.keepAlive", options);
    return this.#keepAliveStream.keep(id).on("disconnected", onRetry);
  }

  /**
   * Renews a lease once.
   *
   * @param id - The id of the lease.
   * @param options - The timeout.
   * @returns The new TTL, in seconds.
   * @throws {@link MetaStoreError} if the renewal fails. `etcdCode` is `"leaseNotFound"` if the lease does
   *   not exist.
   */
  async keepAliveOnce(id: bigint, options: Pick<CallOptions, "timeoutMs"> = {}): Promise<number> {
    checkArgument("leases.keepAliveOnce", "the id", id, kinds.id);
    if (this.#options.readOnly) throw readOnlyError();
    checkOptions("leases.keepAliveOnce", options, { timeoutMs: kinds.above0 });
    const timeoutMs = timeoutMsOf(options, this.#options);
    // Only the call's timeout applies, not the lease's expiry time.
    const keepAlive = this.#keepAliveStream.keep(id, Number.POSITIVE_INFINITY);
    const endpoint = this.#pool.current().endpoint.name;
    const closed = new MetaStoreError({ grpc: grpcCode.canceled, message: closedText, endpoint });
    let disconnects = 0;
    let timer: Timer | undefined;
    try {
      return await new Promise<number>((resolve, reject) => {
        keepAlive.once("renewed", resolve);
        keepAlive.once("lost", reject);
        // "end" rejects the promise only if the client was closed. In all other cases an earlier event has
        // already settled the promise.
        keepAlive.once("end", () => reject(closed));
        keepAlive.on("disconnected", (error) => {
          // As for other calls, waiting for an election does not count as a retry.
          if (error.etcdCode !== "noLeader") disconnects += 1;
          if (disconnects >= this.#options.maxRetryRounds * this.#pool.size) reject(error);
        });
        timer = this.#options.clock.after(timeoutMs, () =>
          keepAlive.expire("the lease was not renewed in time"),
        );
      });
    } finally {
      timer?.cancel();
      keepAlive.stop();
    }
  }
}
