import { TIMER_MS_MAX } from "../lib/clock.ts";
import { checkOptions, checkText, kinds, type OptionKinds } from "./validate.ts";

export interface TlsOptions {
  /** PEM of the authorities to trust; the system's when absent. */
  readonly ca?: Buffer;
  /** PEM of the client's certificate and its key, for servers that ask for one. */
  readonly cert?: Buffer;
  readonly key?: Buffer;
  /** Accepts any certificate. For tests: it gives away what TLS protects. */
  readonly insecureSkipVerify?: boolean;
}

export interface User {
  readonly name: string;
  readonly password: string;
}

export interface ConnectOptions {
  /** host:port, several separated by commas, or a list. Default 127.0.0.1:2379. */
  readonly endpoints?: string | readonly string[];
  /** Present: TLS to every endpoint that is not marked http://. */
  readonly tls?: TlsOptions;
  readonly user?: User;
  /** Longest duration of one call, retries included, in milliseconds. Default 5000. */
  readonly timeoutMs?: number;
  /** How long one endpoint may take to accept a connection before the next is tried. Default 2000. */
  readonly connectTimeoutMs?: number;
  /**
   * How often a call goes around all endpoints before it fails. Only calls that are safe to repeat go around:
   * reads, and writes that were surely not sent. Default: as often as timeoutMs allows.
   */
  readonly retryRoundsMax?: number;
}

/** Options of one call. */
export interface CallOptions {
  /** In place of the client's timeoutMs. */
  readonly timeoutMs?: number;
  /** Aborting it cancels the call; a write that was sent may still be applied. */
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

/** @throws TypeError when an option is unknown or its value of the wrong kind */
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

/** How long one call may take, in milliseconds. */
export function timeoutMsOf(call: { readonly timeoutMs?: number }, client: ResolvedOptions): number {
  return Math.min(call.timeoutMs ?? client.timeoutMs, TIMER_MS_MAX);
}
