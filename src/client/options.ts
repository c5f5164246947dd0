/** The options of `connect()` and of individual calls, with their validation and defaults. */

import { TIMER_MS_MAX } from "../lib/clock.ts";
import type { ClientClock } from "./clock.ts";
import type { MetaStoreError } from "./errors.ts";
import { type Bytes, checkBytes } from "./kv/key.ts";
import { checkArgument, checkOptions, checkText, kinds, type OptionKinds } from "./validate.ts";

/** @internal */
export type HostLookup = (name: string) => Promise<readonly { readonly address: string }[]>;

/** TLS settings of a client. Certificates and keys are the contents of PEM files, as strings or bytes. */
export interface TlsOptions {
  /**
   * The CA certificates to trust, in PEM.
   *
   * @defaultValue Node's default root certificates
   */
  readonly ca?: string | Buffer;
  /** The client certificate in PEM, for servers that require one. It must be given together with `key`. */
  readonly cert?: string | Buffer;
  /** The private key of the client certificate, in PEM. */
  readonly key?: string | Buffer;
  /**
   * Accepts any server certificate. Use this only in tests, because it allows an attacker to impersonate the
   * server.
   *
   * @defaultValue `false`
   */
  readonly insecureSkipVerify?: boolean;
}

/** The credentials for password authentication. */
export interface User {
  /** The user's name. */
  readonly name: string;
  /**
   * The user's password, or a function that returns the current password. The client calls the function each time
   * it authenticates, so the password can change without ending locks, sessions, watches or mirrors.
   *
   * If the function throws or takes longer than a second, the client uses the function's latest result. If the
   * server rejects the password, the client tries the last one that worked, and then calls the function again. A
   * call that reaches its timeout meanwhile fails with the code `"UNAVAILABLE"` and the `etcdCode` `"authFailed"`.
   */
  readonly password: string | (() => string | Promise<string>);
}

/**
 * A change in the state of the connection to one endpoint. It is also the message of the diagnostics channel
 * `metastore:connection`.
 */
export interface ConnectionEvent {
  /**
   * What has happened.
   *
   * - `"connected"`: a connection was established.
   * - `"disconnected"`: an established connection was lost, or the client left it because its member failed. The
   *   client reconnects when it needs the endpoint.
   * - `"unreachable"`: an attempt to connect failed. Further failures are reported only after the next success.
   */
  readonly type: "connected" | "disconnected" | "unreachable";
  /** The endpoint's address, such as `host:port`. */
  readonly endpoint: string;
}

/**
 * Options of {@link connect}.
 *
 * If `endpoints` is omitted, the client reads the following environment variables, as the CLI does. An option
 * takes precedence over its variables. If a variable is not set, etcdctl's variable for the same setting is
 * used, such as `ETCDCTL_ENDPOINTS`.
 *
 * | Option | Variables |
 * |---|---|
 * | `endpoints` | `METASTORE_ENDPOINTS` |
 * | `tls` | `METASTORE_CACERT`, `METASTORE_CERT` and `METASTORE_KEY` (file paths), `METASTORE_INSECURE_SKIP_TLS_VERIFY` |
 * | `user` | `METASTORE_USER` (`name` or `name:password`), `METASTORE_PASSWORD` |
 * | `timeoutMs` | `METASTORE_TIMEOUT` (a duration such as `5s`) |
 */
export interface ConnectOptions {
  /**
   * The addresses of the members, as an array or a comma-separated string. Each has the form `host`,
   * `host:port`, `[ipv6]:port`, `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`. The
   * default port is 2379. An address may also be a load balancer, or a host name with an address for each member.
   *
   * @defaultValue `METASTORE_ENDPOINTS`, or else `"127.0.0.1:2379"`
   */
  readonly endpoints?: string | readonly string[];
  /**
   * Enables TLS for all endpoints except those that start with `http://` or `unix://`. Endpoints that start
   * with `https://` or `unixs://` use TLS even without this option.
   *
   * A function is called for each new connection, so certificates can be renewed while the client runs. If the
   * function throws, returns invalid settings or takes longer than a second, the client uses the function's latest
   * valid result.
   */
  readonly tls?: TlsOptions | (() => TlsOptions | Promise<TlsOptions>);
  /**
   * Authenticates as this user. The client obtains and renews its token automatically, and continues without
   * one if the cluster has authentication disabled.
   */
  readonly user?: User;
  /**
   * Default timeout of a call, including retries, in milliseconds. It does not limit the total duration of
   * watches, keep-alives and backup downloads.
   *
   * @defaultValue `5000`
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Maximum time that a call waits for a connection to one endpoint before it tries the next, in
   * milliseconds.
   *
   * @defaultValue `2000`
   */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * Maximum number of times that a call tries each endpoint. Repeats with new credentials, and repeats while a
   * member has no leader, are limited only by the timeout. Only reads, and writes that were certainly not applied, are retried.
   *
   * @defaultValue No limit other than `timeoutMs`
   */
  readonly maxRetryRounds?: number | undefined;
  /**
   * A prefix for all keys of this client, such as `"shop/"`. See {@link Namespace}. It does not apply to
   * `leases`, `auth`, `cluster`, `maintenance` and `quotas`.
   */
  readonly namespace?: Bytes;
  /**
   * Rejects every call that would change the cluster, before it is sent, with the code `"PERMISSION_DENIED"`.
   * That includes lease renewals, locks, administrative changes, and transactions with a write in any branch.
   * This option prevents mistakes. To restrict what a user can do, use roles.
   *
   * @defaultValue `false`
   */
  readonly readOnly?: boolean;
  /**
   * Maximum size of one message from the server, in bytes. The client discards a larger message without holding
   * it in memory. A key-value call then rejects with the `etcdCode` `"responseTooLarge"`, and `list()` requests
   * smaller pages, which bounds its memory even if large values follow small ones. The limit applies to streams
   * too, so do not set it on a client that watches keys. Locks, elections, `follow()`, `mirror()` and `history()`
   * also use watches.
   *
   * @defaultValue No limit
   */
  readonly maxResponseBytes?: number | undefined;
  /** @internal Bytes that a server may send before the client reads them. Default: 64 KiB, as in HTTP/2. */
  readonly receiveWindowBytes?: number | undefined;
  /**
   * Sends concurrent calls of `get()` together in read-only transactions, which takes far less CPU time. A lone
   * call is not delayed, and each call keeps its own result, error, timeout, signal and consistency. If false,
   * every get is a Range request of its own.
   *
   * @defaultValue `true`
   */
  readonly combineGets?: boolean;
  /**
   * The note of every write of this client that has no {@link WriteCallOptions.note | note} of its own. That includes
   * the writes of locks, elections and sessions.
   *
   * @defaultValue No note
   * @experimental
   */
  readonly note?: string | undefined;
  /** @internal The header `metastore-operation` of every write that has no `operation` of its own. */
  readonly operation?: string | undefined;
  /**
   * A name for this client in the history of a cluster without authentication, such as `"billing@host-3"`, in at most 64 bytes
   * of UTF-8. The server stores it beside the client's address, as the {@link Stamp.unverifiedName | unverifiedName} of each
   * change. The server ignores it if the client has an authenticated user or a verified certificate, and so does etcd.
   *
   * @defaultValue No name
   * @experimental
   */
  readonly author?: string | undefined;
  /**
   * Called when a connection is established, is lost or cannot be established. It is meant for logging. To learn why
   * an operation is waiting, use its {@link RetryOptions.onRetry | onRetry} instead.
   */
  readonly onEvent?: ((event: ConnectionEvent) => void) | undefined;
  /** @internal Replaces `dns.lookup`. */
  readonly lookUpHost?: HostLookup | undefined;
}

/** The timeout and cancellation options that most calls accept. */
export interface CallOptions {
  /**
   * Maximum duration of this call, including retries, in milliseconds.
   *
   * @defaultValue The client's {@link ConnectOptions.timeoutMs}
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Cancels the call when it is aborted. The call then rejects with the code `"CANCELLED"`. A write that was
   * already sent may still be applied.
   */
  readonly signal?: AbortSignal | undefined;
}

export const callOptionKinds: OptionKinds<CallOptions> = { timeoutMs: kinds.above0, signal: kinds.signal };

/** The option of every operation that outlasts an outage, such as a watch, a mirror, a lock or a session. */
export interface RetryOptions {
  /**
   * Receives each failure after which the operation keeps trying, such as a lost connection. It is meant for logging.
   *
   * @defaultValue One process warning if no endpoint has responded yet. Later retries are not reported
   */
  readonly onRetry?: ((error: MetaStoreError) => void) | undefined;
}

export const retryOptionKinds: OptionKinds<RetryOptions> = { onRetry: kinds.callback };

/** The options of a call that changes keys. */
export interface WriteCallOptions extends CallOptions {
  /**
   * The reason for the change, such as a ticket number, in at most 200 bytes of UTF-8. The server stores it in the
   * {@link Stamp} of each changed key, where everyone who may read the key can see it. etcd ignores it. A longer note
   * causes a `TypeError`, and nothing is sent. An empty string means no note.
   *
   * @defaultValue The client's {@link ConnectOptions.note}
   * @experimental
   */
  readonly note?: string | undefined;
  /** @internal The value of the header `metastore-operation`. An empty string means none. The default is that of the client. */
  readonly operation?: string | undefined;
}

/** The option `operation` for the keys of locks, elections and sessions, which only their owners may take back. */
export const NO_OPERATION = "";

export const writeCallOptionKinds: OptionKinds<WriteCallOptions> = {
  ...callOptionKinds,
  note: kinds.note,
  operation: kinds.operation,
};

const connectOptionKinds: OptionKinds<ConnectOptions> = {
  endpoints: kinds.texts,
  tls: kinds.any,
  user: kinds.object,
  timeoutMs: kinds.above0,
  connectTimeoutMs: kinds.above0,
  maxRetryRounds: kinds.above0,
  namespace: kinds.bytes,
  readOnly: kinds.flag,
  maxResponseBytes: kinds.count,
  receiveWindowBytes: kinds.count,
  combineGets: kinds.flag,
  note: kinds.note,
  operation: kinds.operation,
  author: kinds.author,
  onEvent: kinds.callback,
  lookUpHost: kinds.callback,
};
const tlsOptionKinds: OptionKinds<TlsOptions> = {
  ca: kinds.bytes,
  cert: kinds.bytes,
  key: kinds.bytes,
  insecureSkipVerify: kinds.flag,
};
const userKinds: OptionKinds<User> = { name: kinds.text, password: kinds.any };

export interface ResolvedOptions {
  readonly clock: ClientClock;
  readonly timeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly maxRetryRounds: number;
  readonly tls: ConnectOptions["tls"];
  readonly user: User | undefined;
  readonly readOnly?: boolean;
  readonly maxResponseBytes?: number | undefined;
  readonly receiveWindowBytes?: number | undefined;
  readonly combineGets?: boolean | undefined;
  readonly note?: string | undefined;
  readonly operation?: string | undefined;
  readonly author?: string | undefined;
  readonly onEvent: ((event: ConnectionEvent) => void) | undefined;
  /** @internal */
  readonly lookUpHost?: HostLookup | undefined;
}

/**
 * Validates the options of `connect()` and fills in the defaults.
 *
 * @throws TypeError if an option is unknown or has the wrong type.
 */
export function resolveOptions(options: ConnectOptions, clock: ClientClock): ResolvedOptions {
  checkOptions("connect", options, connectOptionKinds);
  if (options.namespace !== undefined) checkBytes("connect", "namespace", options.namespace);
  if (options.tls !== undefined && typeof options.tls !== "function") checkTls(options.tls);
  if (options.user) {
    checkOptions("connect: user", options.user, userKinds);
    checkText("connect: user", "name", options.user.name);
    if (typeof options.user.password !== "function")
      checkText("connect: user", "password", options.user.password);
  }
  return {
    clock,
    timeoutMs: Math.min(options.timeoutMs ?? 5_000, TIMER_MS_MAX),
    connectTimeoutMs: Math.min(options.connectTimeoutMs ?? 2_000, TIMER_MS_MAX),
    maxRetryRounds: options.maxRetryRounds ?? Number.POSITIVE_INFINITY,
    tls: options.tls,
    user: options.user,
    readOnly: options.readOnly === true,
    maxResponseBytes: options.maxResponseBytes,
    receiveWindowBytes: options.receiveWindowBytes,
    combineGets: options.combineGets,
    note: options.note,
    operation: options.operation,
    author: options.author,
    onEvent: options.onEvent,
    lookUpHost: options.lookUpHost,
  };
}

/** Returns valid TLS settings unchanged, and throws a TypeError for invalid ones. */
export function checkTls(tls: TlsOptions): TlsOptions {
  checkArgument("connect", "tls", tls, kinds.object);
  if (Object.values(tls).some((value) => typeof value === "function"))
    throw new TypeError(
      "connect: tls: to renew certificates, make tls itself a function that returns all settings",
    );
  checkOptions("connect: tls", tls, tlsOptionKinds);
  for (const name of ["ca", "cert", "key"] as const) {
    const pem = tls[name];
    // The message does not quote the string, because it may be a private key.
    if (typeof pem === "string" && !pem.includes("-----BEGIN "))
      throw new TypeError(`connect: tls: ${name} must be the contents of a PEM file, not its path`);
  }
  return tls;
}

/**
 * Makes several calls share one timeout, which starts now. Returns a function that gives the options for the
 * next call.
 */
export function sharedDeadline(
  { timeoutMs, signal }: CallOptions,
  { clock, timeoutMs: defaultTimeoutMs }: Pick<ResolvedOptions, "clock" | "timeoutMs">,
): () => CallOptions & { readonly timeoutMs: number } {
  const deadlineMs = clock.nowMs() + (timeoutMs ?? defaultTimeoutMs);
  return () => ({
    timeoutMs: Math.max(deadlineMs - clock.nowMs(), Number.MIN_VALUE),
    ...(signal && { signal }),
  });
}

/** Returns the timeout of one call, in milliseconds. */
export function timeoutMsOf(call: Pick<CallOptions, "timeoutMs">, client: ResolvedOptions): number {
  return Math.min(call.timeoutMs ?? client.timeoutMs, TIMER_MS_MAX);
}
