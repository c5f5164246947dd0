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

/** A client of MetaStore, or of any server that speaks the etcd v3 API. Made by connect(). */
export class MetaStoreClient {
  readonly kv: KvClient;
  readonly lease: LeaseClient;
  readonly auth: AuthClient;
  readonly cluster: ClusterClient;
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

  /** host:port of the servers, in the order given. They are tried in an order of chance. */
  get endpoints(): readonly string[] {
    return this.#pool.endpoints.map(({ name }) => name);
  }

  /**
   * Uses these servers from now on, as after a change of members. Calls under way may finish where they are; watches and
   * keep-alives move.
   *
   * @throws UsageError when one is not an address, and the client goes on as before
   */
  setEndpoints(endpoints: string | readonly string[]): void {
    checkArgument("setEndpoints", "the endpoints", endpoints, kinds.texts);
    this.#pool.replace(parseEndpoints(endpoints));
  }

  /** Watches a key or range: `for await (const event of client.watch(prefix("a/"))) ...` */
  watch(target: KeyTarget, options: WatchOptions = {}): Watcher {
    return this.#watchStream.watch(target, options);
  }

  /** Ends watches and keep-alives, fails the calls under way, and closes the connections. */
  close(): void {
    this.#watchStream.close();
    this.#keepAliveStream.close();
    this.#pool.close();
  }
}

/**
 * A client for the servers at `options.endpoints`, or at the endpoints alone: `connect("n1:2379,n2:2379")`. Nothing is
 * dialled before the first call.
 *
 * @throws UsageError when an endpoint is not an address, TypeError when an option is unknown or of the wrong kind
 */
export function connect(options: ConnectOptions | string = {}): MetaStoreClient {
  return new MetaStoreClient(typeof options === "string" ? { endpoints: options } : options);
}
