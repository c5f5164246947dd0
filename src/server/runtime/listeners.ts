/**
 * Opens the ports on which a member serves client requests and metrics, and attaches the API handlers to
 * them.
 */

import { join } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import { type Fs, freeBytesAt } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TlsSource } from "../../tls/index.ts";
import type { HttpServer } from "../api/http/index.ts";
import {
  ClientMemory,
  ConnectionLimiter,
  clientConnectionsMax,
  createGrpcServer,
  createMethodTable,
  headerDebugText,
  Operations,
  rpcTable,
  SpillFiles,
  StartupListener,
  type Transport,
  type ListenAddress as TransportAddress,
  TransportMetrics,
  type TransportOptions,
  type WaitForPendingWrites,
  withSlowRequestLog,
} from "../api/index.ts";
import { type Config, clientUrlsOf, type ListenAddress } from "../config/index.ts";
import { AuditLog } from "../logging/index.ts";
import type { ServerMetrics } from "../metrics/index.ts";
import type { MemberNode } from "../node/index.ts";
import { readJwtKeys } from "../secrets/index.ts";
import type { Tracing } from "../tracing/index.ts";
import { descriptorsMax } from "../util/fd-limit.ts";
import { HttpHandlers, type HttpHandlersOptions, type HttpSurface } from "./http-handlers.ts";

/**
 * The addresses that a running member listens on: HOST:PORT or [IPv6]:PORT with the actual port, or a Unix
 * socket URL.
 */
export interface ServerAddresses {
  /** Addresses of the etcd API (gRPC, and by default also HTTP). */
  readonly client: readonly string[];
  /** Address of the listener with short paths for keys (--port), or undefined if it is disabled. */
  readonly keys: string | undefined;
  readonly metrics: readonly string[];
  /** URL of the web console, or undefined if it is disabled or no TCP port serves it. */
  readonly console: string | undefined;
}

export interface Listeners {
  readonly addresses: ServerAddresses;
  /** The ports that the client listeners are bound to, in the order of Config.clientListeners. */
  readonly clientPorts: readonly number[];
  /**
   * Stops accepting requests, and waits up to `graceMs` for running requests to finish. If
   * `waitForPendingWrites` is given, write requests may keep running until its promise resolves.
   */
  close(graceMs: number, waitForPendingWrites?: WaitForPendingWrites): Promise<void>;
}

export interface ListenersOptions {
  readonly node: MemberNode;
  readonly config: Config;
  readonly metrics: ServerMetrics;
  readonly tls: TlsSource | undefined;
  readonly tracer: Tracing["tracer"] | undefined;
  readonly earlyPorts?: EarlyPorts;
  /**
   * True if the member is embedded in an application instead of running as its own process. It then installs
   * no SIGHUP handler for reopening the audit log.
   */
  readonly isEmbedded?: boolean;
  /**
   * A callback that runs during startup, after the metrics ports have opened. The member starts serving
   * clients only after the callback has finished.
   */
  readonly beforeClients?: () => Promise<void>;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The client ports that are bound at the very start, so that early clients wait instead of being refused.
 * There is one element per configured client listener; it is undefined if that listener was not bound early.
 */
export type EarlyPorts = readonly (StartupListener | undefined)[];

/**
 * Binds the TCP ports for gRPC at the beginning of startup. A client that connects early then waits up to 10
 * seconds for the member to become ready, instead of being refused.
 */
export function openEarlyPorts(
  { clientListeners, isPortReused: reusePort }: Config,
  clock: Clock,
  log: Logger,
): Promise<EarlyPorts> {
  const connectionLimiter = new ConnectionLimiter(clientConnectionsMax(descriptorsMax()), clock, log);
  return Promise.all(
    clientListeners.map(({ host, port, path }) =>
      path === undefined
        ? StartupListener.open({ host, port, reusePort }, connectionLimiter, clock, log)
        : undefined,
    ),
  );
}

/** Creates the API handlers, limits and audit log that all client listeners share. */
async function createSharedServices(
  options: ListenersOptions,
): Promise<HttpHandlersOptions & { readonly auditLog: AuditLog | undefined }> {
  const { node, config, metrics, tls, tracer, fs, clock, log } = options;
  const jwt = await readJwtKeys(fs, config);
  const memory = new ClientMemory({
    bytesMax: config.memory.clientBytes,
    messageBytesMax: config.messageBytesMax,
    responseBytesMax: config.memory.responseBytesMax,
    isAuthEnabled: () => node.authorizer.users.isEnabled,
    metrics,
    clock,
    log,
  });
  const operations = new Operations(node, { config, jwt, memory, metrics, clock, log });
  const connectionLimiter = new ConnectionLimiter(clientConnectionsMax(descriptorsMax()), clock, log);
  const auditLog = openAuditLog(options);
  const methods = createMethodTable(operations, {
    config,
    auditLog,
    tracer,
    memory,
    clock,
    log,
    spillFiles: new SpillFiles(fs, join(config.dataDir, "member", "backup"), freeBytesAt, log),
  });
  const traffic = new TransportMetrics(metrics, rpcTable, config.isMetricsExtensive);
  const observer = withSlowRequestLog(traffic, {
    slowMs: config.slowRequestMs,
    isUnary: (path) => methods.get(path)?.kind === "unary",
    clock,
    log,
  });
  return {
    operations,
    observer,
    methods,
    config,
    metrics,
    auditLog,
    tracer,
    tls,
    connectionLimiter,
    memory,
    clock,
    log,
  };
}

/** Opens the configured client and metrics listeners. If one fails, closes the others and rejects. */
export async function openListeners(options: ListenersOptions): Promise<Listeners> {
  const shared = await createSharedServices(options);
  const { operations, auditLog, config, log } = shared;
  const httpHandlers = new HttpHandlers(shared);
  const sharedHttp =
    config.clientHttpListeners.length === 0 ? httpHandlers.open("client", undefined) : undefined;
  const transport = createTransport(shared, sharedHttp, options.earlyPorts ?? []);
  const separate = separateHttpListeners(config).map(({ at, surface }) => ({
    at,
    surface,
    port: at.port,
    endpoint: httpHandlers.open(surface, at),
  }));
  const close = async (graceMs: number, waitForPendingWrites?: WaitForPendingWrites): Promise<void> => {
    await Promise.all([
      transport.close(graceMs, waitForPendingWrites),
      sharedHttp?.close(graceMs, waitForPendingWrites),
      ...separate.map((each) => each.endpoint.close(graceMs, waitForPendingWrites)),
    ]);
    operations.credentials.close();
    auditLog?.close();
  };
  try {
    for (const each of separate) if (each.surface === "metrics") each.port = await each.endpoint.listen();
    await options.beforeClients?.();
    await transport.listen();
    for (const each of separate) if (each.surface !== "metrics") each.port = await each.endpoint.listen();
  } catch (error) {
    await close(0);
    throw error;
  }
  for (const [i, at] of config.clientListeners.entries()) {
    const address = formatAddress(at, transport.ports[i] ?? at.port);
    // These are etcd's messages, which wrappers and test containers wait for.
    const how = at.isTls ? "securely" : "insecurely; this is strongly discouraged!";
    log.info(`serving client traffic ${how}`, { address });
  }
  return {
    addresses: addressesInUse(config, transport.ports, separate),
    clientPorts: transport.ports,
    close,
  };
}

function addressesInUse(
  { clientListeners, clientHttpListeners, hasConsole }: Config,
  clientPorts: readonly number[],
  separate: readonly { readonly at: ListenAddress; readonly surface: HttpSurface; readonly port: number }[],
): ServerAddresses {
  const addressesFor = (surface: HttpSurface): string[] =>
    separate.filter((each) => each.surface === surface).map((each) => formatAddress(each.at, each.port));
  const client = clientListeners.map((at, i) => ({ ...at, port: clientPorts[i] ?? at.port }));
  const http = [
    ...(clientHttpListeners.length === 0 ? client : []),
    ...separate.filter(({ surface }) => surface !== "metrics").map(({ at, port }) => ({ ...at, port })),
  ];
  const [origin] = clientUrlsOf(http.filter(({ path }) => path === undefined).slice(0, 1));
  return {
    client: client.map((at) => formatAddress(at, at.port)),
    console: hasConsole && origin !== undefined ? `${origin}/ui` : undefined,
    keys: addressesFor("keys")[0],
    metrics: addressesFor("metrics"),
  };
}

/** Opens the audit log. Returns undefined if `--audit-log` is not set. */
function openAuditLog({ config, metrics, isEmbedded, clock, log }: ListenersOptions): AuditLog | undefined {
  if (config.auditOutputs.length === 0) return undefined;
  return new AuditLog(config.auditOutputs, clock, log, isEmbedded !== true, metrics);
}

/**
 * Creates the gRPC transport. `sharedHttp` serves HTTP/1.1 connections on the gRPC port; without it they are
 * closed.
 */
function createTransport(
  shared: HttpHandlersOptions,
  sharedHttp: HttpServer | undefined,
  earlyPorts: EarlyPorts,
): Transport {
  const { methods, config, observer, metrics, tls, connectionLimiter, memory, clock, log } = shared;
  return createGrpcServer(methods, {
    ...addressesOf(config, tls, earlyPorts),
    messageBytesMax: config.messageBytesMax,
    headerBytesMax: limits.headerBytesMax,
    config,
    onHead: config.isHeaderDebugged ? (head) => process.stderr.write(headerDebugText(head)) : undefined,
    onHttp1: sharedHttp === undefined ? undefined : (socket) => sharedHttp.serve(socket),
    timelineId: () => shared.operations.node.state.timelines.id,
    observer,
    metrics,
    connectionLimiter,
    memory,
    clock,
    log,
  });
}

/** Returns the listen addresses of the gRPC transport. */
function addressesOf(
  { clientListeners, isPortReused }: Config,
  tls: TlsSource | undefined,
  earlyPorts: EarlyPorts,
): Pick<TransportOptions, keyof TransportAddress | "alsoListen"> {
  const [first, ...alsoListen] = clientListeners.map(({ host, port, path, isTls, acceptsPlaintext }, i) => ({
    host,
    port,
    path,
    reusePort: isPortReused,
    acceptsPlaintext,
    tls: isTls ? tls : undefined,
    startupListener: earlyPorts[i],
  }));
  if (first === undefined) throw new Error("at least one client listener is required");
  return { ...first, alsoListen };
}

/** Returns the configured addresses that serve only HTTP and not gRPC, such as the metrics addresses. */
export function separateHttpListeners(
  config: Config,
): { readonly at: ListenAddress; readonly surface: HttpSurface }[] {
  return [
    ...config.clientHttpListeners.map((at) => ({ at, surface: "client" as const })),
    ...(config.keyApiListener === undefined ? [] : [{ at: config.keyApiListener, surface: "keys" as const }]),
    ...config.metricsListeners.map((at) => ({ at, surface: "metrics" as const })),
  ];
}

function formatAddress(at: ListenAddress, port: number): string {
  if (at.path !== undefined) return at.url;
  return `${at.host.includes(":") ? `[${at.host}]` : at.host}:${port}`;
}
