/** The entry point of the client library. It wires the service clients to one shared pool of connections. */

import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { brand } from "../lib/brand.ts";
import { variablesFor } from "../lib/cluster-variables.ts";
import { UsageError } from "../lib/errors.ts";
import {
  type Environment,
  environmentSetting,
  parseBoolean,
  parseDuration,
  parseUser,
} from "../lib/settings.ts";
import { toUtf8Pem } from "../lib/text/decode-text.ts";
import { AuthClient } from "./auth.ts";
import { type ClientClock, systemClock, type Timer } from "./clock.ts";
import { ClusterClient } from "./cluster.ts";
import type { MetaStoreError } from "./errors.ts";
import { RevisionReader } from "./follow/revision-reader.ts";
import { GetCombiner } from "./kv/get-combiner.ts";
import { allKeys, toByteString } from "./kv/key.ts";
import { KeepAliveStream } from "./lease/keep-alive-stream.ts";
import { LeaseClient } from "./lease/lease.ts";
import { MaintenanceClient } from "./maintenance.ts";
import { Namespace } from "./namespace.ts";
import {
  type CallOptions,
  type ConnectOptions,
  callOptionKinds,
  resolveOptions,
  type TlsOptions,
  type User,
} from "./options.ts";
import { QuotaClient } from "./quotas.ts";
import { Scope } from "./scope.ts";
import { Authenticator } from "./transport/authenticator.ts";
import { parseEndpoints } from "./transport/endpoint.ts";
import { EndpointPool } from "./transport/endpoint-pool.ts";
import { InFlightCalls } from "./transport/in-flight.ts";
import { keepAlivePath, watchPath } from "./transport/methods.ts";
import { ResumingStream, type StreamHandlers } from "./transport/resuming-stream.ts";
import { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "./validate.ts";
import { type RawWatch, type RawWatchOptions, rawWatch } from "./watch/raw-watch.ts";
import { watchStreamFactory } from "./watch/watch-stream.ts";

/**
 * A client for MetaStore or any other server that implements the etcd v3 API. Create it with {@link connect},
 * share it throughout the process, and call {@link MetaStoreClient.close | close} when it is no longer
 * needed.
 */
export class MetaStoreClient extends Namespace {
  /**
   * The low-level API for leases. It mirrors etcd's Lease service.
   *
   * @experimental
   */
  readonly leases: LeaseClient;
  /**
   * Authentication, users, roles and permissions.
   *
   * @experimental
   */
  readonly auth: AuthClient;
  /**
   * Cluster membership.
   *
   * @experimental
   */
  readonly cluster: ClusterClient;
  /**
   * Status, health, alarms, backups and other operations on members.
   *
   * @experimental
   */
  readonly maintenance: MaintenanceClient;
  /**
   * Limits on what may be stored under a prefix. Only MetaStore supports them.
   *
   * @experimental
   */
  readonly quotas: QuotaClient;
  /** @internal Starts the watch of `metastore record`. */
  readonly rawWatch: (options: RawWatchOptions) => RawWatch;
  readonly #scope: Scope;
  readonly #pool: EndpointPool;
  readonly #destroyed: AbortController;
  readonly #keepAliveStream: KeepAliveStream;
  readonly #closed = Promise.withResolvers<void>();
  /** The timers that limit a graceful close. Undefined once the client has been destroyed. */
  #closeTimers: Timer[] | undefined = [];

  /** @internal Creates a client without connecting yet. Applications call `connect()` instead. */
  constructor(options: ConnectOptions, clock: ClientClock = systemClock) {
    const resolved = resolveOptions(options, clock);
    const pool = new EndpointPool(parseEndpoints(options.endpoints!), resolved);
    const authenticator = new Authenticator(resolved, pool.closed);
    const inFlight = new InFlightCalls();
    const caller = new UnaryCaller(pool, authenticator, resolved, inFlight, false);
    const innerCaller = new UnaryCaller(pool, authenticator, resolved, inFlight, true);
    const openStream = (path: string) => (handlers: StreamHandlers) =>
      new ResumingStream(path, pool, authenticator, resolved, handlers);
    const createWatchStream = watchStreamFactory(clock, openStream(watchPath), innerCaller);
    const watchStream = createWatchStream();
    const keepAliveStream = new KeepAliveStream(clock, openStream(keepAlivePath));
    const innerLeases = new LeaseClient(innerCaller, keepAliveStream, pool, resolved);
    const destroyed = new AbortController();
    const parts = {
      caller,
      innerCaller,
      innerLeases,
      getCombiner: new GetCombiner(innerCaller, resolved),
      watchStream,
      createWatchStream,
      revisionReader: new RevisionReader(),
      inFlight,
      warnings: pool.warnings,
      destroyed: destroyed.signal,
      clock,
      timeoutMs: resolved.timeoutMs,
    };
    const scope: Scope = new Scope(parts, toByteString(options.namespace ?? ""));
    super(scope);
    this.#scope = scope;
    this.#pool = pool;
    this.rawWatch = (watchOptions) => rawWatch(clock, openStream(watchPath), watchOptions);
    this.#destroyed = destroyed;
    this.#keepAliveStream = keepAliveStream;
    this.leases = new LeaseClient(caller, keepAliveStream, pool, resolved);
    this.auth = new AuthClient(caller);
    this.cluster = new ClusterClient(caller);
    this.quotas = new QuotaClient(caller);
    this.maintenance = new MaintenanceClient(caller, pool, authenticator, resolved);
  }

  /**
   * Waits until the client has connected and authenticated, and the cluster can serve a linearizable read.
   * Calling this is optional. It reports a wrong address, certificate or password at startup instead of at the
   * first call.
   *
   * @param options - Timeout and cancellation.
   * @throws {@link MetaStoreError} if the cluster cannot be used. The message gives the reason, and `etcdCode`
   *   is `"authFailed"` for a wrong user name or password.
   *
   * @example
   * ```ts
   * await client.ready({ timeoutMs: 3_000 });
   * ```
   */
  async ready(options: CallOptions = {}): Promise<void> {
    checkOptions("ready", options, callOptionKinds);
    await this.#scope
      .run("ready", allKeys, () => this.#scope.kv.range("health", { ...options, countOnly: true }))
      .catch((error: MetaStoreError) => {
        // A user who may not read this key has still connected and authenticated.
        if (error.etcdCode !== "permissionDenied") throw error;
      });
  }

  /**
   * The endpoints as `host:port` or Unix socket URLs, in the order in which they were given. The client tries
   * them in random order.
   */
  get endpoints(): readonly string[] {
    return this.#pool.endpoints.map(({ name }) => name);
  }

  /** @internal The client's sockets, by which the test cluster recognizes the client's connections. */
  get sockets(): Socket[] {
    return this.#pool.sockets;
  }

  /** @internal Resolves when the client has been closed or destroyed. */
  get closed(): Promise<void> {
    return this.#closed.promise;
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
   * Closes the client gracefully, in this order:
   *
   * 1. Watches end, sessions are closed, and the signals of locks, leaderships and lease objects are aborted. New
   *    calls are rejected, except fenced writes and the calls of the callbacks in step 2.
   * 2. The client keeps renewing its leases while it waits for the callbacks of {@link Namespace.withLock} and
   *    {@link Election.run}, however long they take. A lock without a callback has
   *    {@link LeaseOptions.marginMs | marginMs} to be released by the application.
   * 3. The remaining locks and lease objects are released, and calls in flight may finish. Leases from
   *    {@link MetaStoreClient.leases | leases} are not revoked; they expire after their TTL.
   *
   * @param options - `timeoutMs` limits all steps together, in milliseconds. After it, the client is
   *   {@link MetaStoreClient.destroy | destroyed}, so a lock that is still in use passes on only when its lease
   *   expires. By default, only step 3 is limited, by the client's `timeoutMs`.
   * @returns A promise that resolves when the connections have been closed. Inside one of the callbacks it
   *   resolves after step 1, because the callback would otherwise wait for itself. That includes the timers and
   *   signal handlers that a callback has created, so register a handler for SIGTERM outside the callbacks.
   */
  async close(options: Pick<CallOptions, "timeoutMs"> = {}): Promise<void> {
    checkOptions("close", options, { timeoutMs: kinds.above0 });
    const { clock, inFlight, watchStream, timeoutMs } = this.#scope.parts;
    const destroyAfter = (delayMs: number) =>
      this.#closeTimers?.push(clock.after(delayMs, () => this.destroy()));
    if (options.timeoutMs !== undefined) destroyAfter(options.timeoutMs);
    if (!inFlight.closing.aborted) {
      if (options.timeoutMs === undefined) inFlight.holders.whenNone(() => destroyAfter(timeoutMs));
      inFlight.drain(() => this.destroy());
      watchStream.close();
    }
    if (!inFlight.holders.isInCallback) await this.#closed.promise;
  }

  /**
   * Closes the client immediately. Watches and keep-alives end, and calls in flight reject with the code
   * `"CANCELLED"`. Locks, sessions and lease objects abort their signals, but their keys remain until their leases
   * expire.
   */
  destroy(): void {
    const { inFlight, watchStream, getCombiner } = this.#scope.parts;
    for (const timer of this.#closeTimers ?? []) timer.cancel();
    this.#closeTimers = undefined;
    inFlight.drain();
    inFlight.holders.clear();
    watchStream.close();
    this.#keepAliveStream.close();
    this.#pool.close();
    getCombiner.flush();
    this.#destroyed.abort();
    this.#closed.resolve();
  }

  /** Closes the client gracefully at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
brand(MetaStoreClient, "MetaStoreClient");

/**
 * Creates a client. No connection is opened until the first call, so an unreachable server is reported by
 * that call.
 *
 * @param options - The options, or only the endpoints as an array or as a comma-separated string
 *   such as `"n1:2379,n2:2379"`. Without endpoints, the settings come from `METASTORE_ENDPOINTS` and the other
 *   environment variables in {@link ConnectOptions}.
 * @returns The client.
 * @throws {@link UsageError} if an endpoint or an environment variable is invalid.
 * @throws TypeError if an option is unknown or has the wrong type.
 *
 * @example
 * ```ts
 * const client = connect({ endpoints: ["127.0.0.1:2379"], timeoutMs: 2_000 });
 * await client.put("greeting", "hello");
 * await client.close();
 * ```
 */
export function connect(options: ConnectOptions | string | readonly string[] = {}): MetaStoreClient {
  const given = (
    typeof options === "string" || Array.isArray(options) ? { endpoints: options } : options
  ) as ConnectOptions;
  checkArgument("connect", "the options", given, kinds.object);
  return new MetaStoreClient(withEnvironment(given, process.env));
}

/**
 * Uses environment variables for the options that the application has omitted. If the application gives
 * `endpoints`, the environment is ignored, so that credentials for one cluster are not sent to another.
 *
 * @throws UsageError if a variable is invalid or names a file that cannot be read.
 */
export function withEnvironment(options: ConnectOptions, given: Environment): ConnectOptions {
  if (options.endpoints !== undefined) return options;
  const endpoints = environmentSetting(given, "ENDPOINTS") ?? "127.0.0.1:2379";
  const environment = variablesFor(endpoints, given);
  const tls = options.tls ?? tlsFrom(environment);
  const user = options.user ?? userFrom(environment);
  const timeoutMs = options.timeoutMs ?? timeoutFrom(environment);
  return {
    ...options,
    endpoints,
    ...(tls && { tls }),
    ...(user && { user }),
    ...(timeoutMs && { timeoutMs }),
  };
}

function timeoutFrom(environment: Environment): number | undefined {
  const text = environmentSetting(environment, "TIMEOUT", "COMMAND_TIMEOUT");
  if (text === undefined) return undefined;
  try {
    const timeoutMs = parseDuration(text);
    if (timeoutMs > 0) return timeoutMs;
  } catch {
    // The error below names the variables.
  }
  const message = `invalid METASTORE_TIMEOUT or ETCDCTL_COMMAND_TIMEOUT: ${JSON.stringify(text)}`;
  throw new UsageError(message, "use a positive duration such as 5s");
}

function tlsFrom(environment: Environment): TlsOptions | undefined {
  const ca = fileFrom(environment, "CACERT");
  const cert = fileFrom(environment, "CERT");
  const key = fileFrom(environment, "KEY");
  const skipText = environmentSetting(environment, "INSECURE_SKIP_TLS_VERIFY") ?? "false";
  const insecureSkipVerify = parseBoolean(skipText);
  if (insecureSkipVerify === undefined) {
    const message = `invalid ${variables("INSECURE_SKIP_TLS_VERIFY")}: ${JSON.stringify(skipText)}`;
    throw new UsageError(message, "use true or false");
  }
  if (!ca && !cert && !key && !insecureSkipVerify) return undefined;
  return { insecureSkipVerify, ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
}

function fileFrom(environment: Environment, name: string): Buffer | undefined {
  const path = environmentSetting(environment, name);
  if (path === undefined) return undefined;
  let contents: Buffer;
  try {
    contents = readFileSync(path);
  } catch (error) {
    // The message omits the path, because the variable may hold a private key by mistake.
    const message = `cannot read the file in ${variables(name)}: ${(error as NodeJS.ErrnoException).code}`;
    throw new UsageError(message, "set the variable to the path of a PEM file, or unset it");
  }
  return toUtf8Pem(contents, path);
}

function userFrom(environment: Environment): User | undefined {
  const user = environmentSetting(environment, "USER");
  if (user === undefined) return undefined;
  const variable = environmentSetting(environment, "PASSWORD");
  const { name, password = variable } = parseUser(user, false);
  if (password !== undefined) return { name, password };
  const message = `${variables("USER")} names the user ${JSON.stringify(name)}, but no password is set`;
  throw new UsageError(message, "set METASTORE_PASSWORD");
}

function variables(name: string): string {
  return `METASTORE_${name} or ETCDCTL_${name}`;
}
