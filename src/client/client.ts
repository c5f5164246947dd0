/** The entry point of the client library. It wires the service clients to one shared pool of connections. */

import { AuthClient } from "./auth.ts";
import { ClusterClient } from "./cluster.ts";
import type { KeyTarget } from "./kv/key.ts";
import { KvClient } from "./kv/kv.ts";
import { KeepAliveStream } from "./lease/keep-alive-stream.ts";
import { LeaseClient } from "./lease/lease.ts";
import { MaintenanceClient } from "./maintenance.ts";
import { type ConnectOptions, resolveOptions } from "./options.ts";
import { Authenticator } from "./transport/authenticator.ts";
import { parseEndpoints } from "./transport/endpoint.ts";
import { EndpointPool } from "./transport/endpoint-pool.ts";
import { keepAlivePath, watchPath } from "./transport/methods.ts";
import { ResumingStream, type StreamHandlers } from "./transport/resuming-stream.ts";
import { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, kinds } from "./validate.ts";
import { WatchStream } from "./watch/watch-stream.ts";
import type { Watcher, WatchOptions } from "./watch/watcher.ts";

/**
 * A client for MetaStore or any other server that implements the etcd v3 API. Create it with {@link connect},
 * share it throughout the process, and call {@link MetaStoreClient.close | close} when it is no longer
 * needed.
 */
export class MetaStoreClient {
  /** Reads, writes and transactions. */
  readonly kv: KvClient;
  /** Leases and their keep-alives. */
  readonly lease: LeaseClient;
  /** Authentication, users, roles and permissions. */
  readonly auth: AuthClient;
  /** Cluster membership. */
  readonly cluster: ClusterClient;
  /** Status, health, alarms, backups and other operations on members. */
  readonly maintenance: MaintenanceClient;
  readonly #pool: EndpointPool;
  readonly #watchStream: WatchStream;
  readonly #keepAliveStream: KeepAliveStream;

  /** @internal */
  constructor(options: ConnectOptions) {
    const resolved = resolveOptions(options);
    this.#pool = new EndpointPool(parseEndpoints(options.endpoints ?? "127.0.0.1:2379"), resolved);
    const authenticator = new Authenticator(resolved.user);
    const caller = new UnaryCaller(this.#pool, authenticator, resolved);
    const openStream = (path: string) => (handlers: StreamHandlers) =>
      new ResumingStream(path, this.#pool, authenticator, resolved, handlers);
    this.kv = new KvClient(caller);
    this.#watchStream = new WatchStream(openStream(watchPath), (key) => this.kv.revisionAt(key));
    this.#keepAliveStream = new KeepAliveStream(openStream(keepAlivePath));
    this.lease = new LeaseClient(caller, this.#keepAliveStream, this.#pool, resolved);
    this.auth = new AuthClient(caller);
    this.cluster = new ClusterClient(caller);
    this.maintenance = new MaintenanceClient(caller, this.#pool, authenticator, resolved);
  }

  /**
   * The endpoints as `host:port` or Unix socket URLs, in the order in which they were given. The client tries
   * them in random order.
   */
  get endpoints(): readonly string[] {
    return this.#pool.endpoints.map(({ name }) => name);
  }

  /**
   * Replaces the endpoints, for example after a membership change. Calls in flight on a removed endpoint may
   * finish there. Watches and keep-alives on a removed endpoint move to one of the new endpoints.
   *
   * @param endpoints - The new addresses, in the same form as {@link ConnectOptions.endpoints}.
   * @throws {@link UsageError} if an address is invalid or there is none. The previous endpoints then stay in
   *   use.
   * @throws TypeError if `endpoints` has the wrong type.
   */
  setEndpoints(endpoints: string | readonly string[]): void {
    checkArgument("setEndpoints", "the endpoints", endpoints, kinds.texts);
    this.#pool.replace(parseEndpoints(endpoints));
  }

  /**
   * Watches a key or a range of keys for changes. The watch resumes automatically after a lost connection,
   * without missing or repeating events.
   *
   * @param target - A key, or a range such as `prefix("config/")`.
   * @param options - The start revision, filters and cancellation.
   * @returns The watcher. Iterate over it or listen to its `event` event. Failures of the watch are reported
   *   through it.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   *
   * @example Wait for a key to be written
   * ```ts
   * const watcher = client.watch("jobs/42/done");
   * await watcher.created;
   * await client.kv.put("jobs/42/done", "yes");
   * for await (const event of watcher) {
   *   if (event.type === "put") break; // Leaving the loop cancels the watch.
   * }
   * ```
   */
  watch(target: KeyTarget, options: WatchOptions = {}): Watcher {
    return this.#watchStream.watch(target, options);
  }

  /**
   * Closes the client. Watches and keep-alives end, calls in flight reject with the code `"CANCELLED"`, and
   * all connections are closed. Leases are not revoked; they expire after their TTL.
   */
  close(): void {
    this.#watchStream.close();
    this.#keepAliveStream.close();
    this.#pool.close();
  }
}

/**
 * Creates a client. No connection is opened until the first call, so an unreachable server is reported by
 * that call.
 *
 * @param options - The options, or only the endpoints as a comma-separated string such as
 *   `"n1:2379,n2:2379"`.
 * @returns The client.
 * @throws {@link UsageError} if an endpoint is not a valid address or there is none.
 * @throws TypeError if an option is unknown or has the wrong type.
 *
 * @example
 * ```ts
 * const client = connect({ endpoints: ["127.0.0.1:2379"], timeoutMs: 2_000 });
 * await client.kv.put("greeting", "hello");
 * client.close();
 * ```
 */
export function connect(options: ConnectOptions | string = {}): MetaStoreClient {
  return new MetaStoreClient(typeof options === "string" ? { endpoints: options } : options);
}
