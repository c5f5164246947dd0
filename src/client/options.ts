/** The options of `connect()` and of individual calls, with their validation and defaults. */

import { TIMER_MS_MAX } from "../lib/clock.ts";
import { checkOptions, checkText, kinds, type OptionKinds } from "./validate.ts";

/** TLS settings of a client. */
export interface TlsOptions {
  /**
   * The CA certificates to trust, in PEM.
   *
   * @defaultValue Node's default root certificates
   */
  readonly ca?: Buffer;
  /** The client certificate in PEM, for servers that require one. It must be given together with `key`. */
  readonly cert?: Buffer;
  /** The private key of the client certificate, in PEM. */
  readonly key?: Buffer;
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
  /** The user's password. */
  readonly password: string;
}

/** Options of {@link connect}. */
export interface ConnectOptions {
  /**
   * The addresses of the members, as an array or a comma-separated string. Each has the form `host`,
   * `host:port`, `[ipv6]:port`, `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`. The
   * default port is 2379.
   *
   * @defaultValue `"127.0.0.1:2379"`
   */
  readonly endpoints?: string | readonly string[];
  /**
   * Enables TLS for all endpoints except those that start with `http://` or `unix://`. Endpoints that start
   * with `https://` or `unixs://` use TLS even without this option.
   */
  readonly tls?: TlsOptions;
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
  readonly timeoutMs?: number;
  /**
   * Maximum time that a call waits for a connection to one endpoint before it tries the next, in
   * milliseconds.
   *
   * @defaultValue `2000`
   */
  readonly connectTimeoutMs?: number;
  /**
   * Maximum number of times that a call tries each endpoint, not counting a repeat with a new auth token.
   * Only reads, and writes that were certainly not applied, are retried.
   *
   * @defaultValue No limit other than `timeoutMs`
   */
  readonly retryRoundsMax?: number;
}

/** The timeout and cancellation options that most calls accept. */
export interface CallOptions {
  /**
   * Maximum duration of this call, including retries, in milliseconds.
   *
   * @defaultValue The client's {@link ConnectOptions.timeoutMs}
   */
  readonly timeoutMs?: number;
  /**
   * Cancels the call when it is aborted. The call then rejects with the code `"CANCELLED"`. A write that was
   * already sent may still be applied.
   */
  readonly signal?: AbortSignal;
}

export const callOptionKinds: OptionKinds<CallOptions> = { timeoutMs: kinds.above0, signal: kinds.signal };

const connectOptionKinds: OptionKinds<ConnectOptions> = {
  endpoints: kinds.texts,
  tls: kinds.object,
  user: kinds.object,
  timeoutMs: kinds.above0,
  connectTimeoutMs: kinds.above0,
  retryRoundsMax: kinds.above0,
};
const tlsOptionKinds: OptionKinds<TlsOptions> = {
  ca: kinds.bytes,
  cert: kinds.bytes,
  key: kinds.bytes,
  insecureSkipVerify: kinds.flag,
};
const userKinds: OptionKinds<User> = { name: kinds.text, password: kinds.text };

export interface ResolvedOptions {
  readonly timeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly retryRoundsMax: number;
  readonly tls: TlsOptions | undefined;
  readonly user: User | undefined;
}

/**
 * Validates the options of `connect()` and fills in the defaults.
 *
 * @throws TypeError if an option is unknown or has the wrong type.
 */
export function resolveOptions(options: ConnectOptions): ResolvedOptions {
  checkOptions("connect", options, connectOptionKinds);
  if (options.tls) checkOptions("connect: tls", options.tls, tlsOptionKinds);
  if (options.user) {
    checkOptions("connect: user", options.user, userKinds);
    checkText("connect: user", "name", options.user.name);
    checkText("connect: user", "password", options.user.password);
  }
  return {
    timeoutMs: Math.min(options.timeoutMs ?? 5_000, TIMER_MS_MAX),
    connectTimeoutMs: Math.min(options.connectTimeoutMs ?? 2_000, TIMER_MS_MAX),
    retryRoundsMax: options.retryRoundsMax ?? Number.POSITIVE_INFINITY,
    tls: options.tls,
    user: options.user,
  };
}

/** Returns the timeout of one call, in milliseconds. */
export function timeoutMsOf(call: { readonly timeoutMs?: number }, client: ResolvedOptions): number {
  return Math.min(call.timeoutMs ?? client.timeoutMs, TIMER_MS_MAX);
}
