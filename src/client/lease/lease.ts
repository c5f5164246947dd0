import { toBytes } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { closedText, MetaStoreError } from "../errors.ts";
import { type Header, jsonable, toHeader } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds, type ResolvedOptions, timeoutMsOf } from "../options.ts";
import type { EndpointPool } from "../transport/endpoint-pool.ts";
import { methods } from "../transport/methods.ts";
import type { UnaryCaller } from "../transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";
import type { LeaseKeeper } from "./keep-alive.ts";
import type { KeepAliveStream } from "./keep-alive-stream.ts";

export interface LeaseStatus {
  readonly header: Header;
  readonly id: bigint;
  /** Seconds left. */
  readonly ttl: number;
  /** Seconds it was granted for. */
  readonly grantedTtl: number;
  /** Only with the option `keys`. */
  readonly keys: readonly Buffer[];
}

/** Leases: keys put with one are deleted when it ends. Every method throws MetaStoreError. */
export class LeaseClient {
  readonly #caller: UnaryCaller;
  readonly #keepAliveStream: KeepAliveStream;
  readonly #pool: EndpointPool;
  readonly #options: ResolvedOptions;

  /** @internal */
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
   * Grants a lease. The client counts the TTL from when it sends the request; time spent connecting does not count.
   *
   * @param ttl seconds; the server raises it to its smallest (2 by default) and answers what it granted
   * @param options.id in place of an id that the server chooses
   */
  async grant(
    ttl: number,
    options: CallOptions & { readonly id?: bigint } = {},
  ): Promise<{ readonly header: Header; readonly id: bigint; readonly ttl: number }> {
    checkArgument("lease.grant", "the TTL", ttl, kinds.whole);
    checkOptions("lease.grant", options, { ...callOptionKinds, id: kinds.id });
    // A write is repeated only if it was not applied, so the lease cannot have begun before the last attempt was sent.
    let sentMs = 0;
    const onSend = (): void => {
      sentMs = performance.now();
    };
    const request = { ttl, id: options.id ?? 0n };
    const response = await this.#caller.call(methods.leaseGrant, request, { ...options, onSend });
    this.#keepAliveStream.granted(response.id, response.ttl, sentMs);
    return jsonable({ header: toHeader(response.header), id: response.id, ttl: response.ttl });
  }

  /** Ends the lease and deletes its keys; the signals of its keepers are aborted. */
  async revoke(id: bigint, options: CallOptions = {}): Promise<Header> {
    checkArgument("lease.revoke", "the id", id, kinds.id);
    checkOptions("lease.revoke", options, callOptionKinds);
    const response = await this.#caller.call(methods.leaseRevoke, { id }, options);
    this.#keepAliveStream.revoked(id);
    return toHeader(response.header);
  }

  /** What the lease has left; undefined when there is no such lease. */
  async timeToLive(
    id: bigint,
    options: CallOptions & { readonly keys?: boolean } = {},
  ): Promise<LeaseStatus | undefined> {
    checkArgument("lease.timeToLive", "the id", id, kinds.id);
    checkOptions("lease.timeToLive", options, { ...callOptionKinds, keys: kinds.flag });
    const request = { id, keys: options.keys ?? false };
    const response = await this.#caller.call(methods.leaseTimeToLive, request, options);
    if (response.ttl === -1 && response.grantedTtl === 0) return undefined;
    return jsonable({
      header: toHeader(response.header),
      id: response.id,
      ttl: response.ttl,
      grantedTtl: response.grantedTtl,
      keys: response.keys.map(toBytes),
    });
  }

  async list(options: CallOptions = {}): Promise<bigint[]> {
    checkOptions("lease.list", options, callOptionKinds);
    const response = await this.#caller.call(methods.leaseLeases, undefined, options);
    return response.leases.map((lease) => lease.id);
  }

  /**
   * Renews the lease now and every third of its TTL. Where its time is over for all that this client knows, a `signal` that is asked for
   * before the first "renewed" is aborted.
   */
  keepAlive(id: bigint): LeaseKeeper {
    checkArgument("lease.keepAlive", "the id", id, kinds.id);
    return this.#keepAliveStream.keep(id);
  }

  /**
   * Renews the lease once and answers its TTL in seconds.
   *
   * @throws MetaStoreError with etcdCode "leaseNotFound" when there is no such lease
   */
  async keepAliveOnce(id: bigint, options: { readonly timeoutMs?: number } = {}): Promise<number> {
    checkArgument("lease.keepAliveOnce", "the id", id, kinds.id);
    checkOptions("lease.keepAliveOnce", options, { timeoutMs: kinds.above0 });
    const timeoutMs = timeoutMsOf(options, this.#options);
    // The time-out alone counts.
    const keeper = this.#keepAliveStream.keep(id, Number.POSITIVE_INFINITY);
    const endpoint = this.#pool.current().endpoint.name;
    const closed = new MetaStoreError({ grpc: grpcCode.canceled, message: closedText, endpoint });
    let disconnects = 0;
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<number>((resolve, reject) => {
        keeper.once("renewed", resolve);
        keeper.once("lost", reject);
        // Only after close(): the others come before it.
        keeper.once("end", () => reject(closed));
        keeper.on("disconnected", (error) => {
          disconnects += 1;
          if (disconnects >= this.#options.retryRoundsMax * this.#pool.size) reject(error);
        });
        timer = setTimeout(() => keeper.expire("the lease was not renewed in time"), timeoutMs);
      });
    } finally {
      clearTimeout(timer);
      keeper.stop();
    }
  }
}
