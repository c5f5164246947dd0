/**
 * Starts and stops a member. `bootstrap/` opens the data directory and builds the node, and `runtime/` adds
 * the listeners and background tasks. This file calls them in the right order and closes everything again on
 * shutdown or after a failed start.
 */

import { SystemClock } from "../lib/clock.ts";
import { isError, MemberRemovedError, StorageFailure, UsageError } from "../lib/errors.ts";
import { errorCode, NodeFs } from "../lib/fs/fs.ts";
import { limits } from "../lib/limits.ts";
import type { Logger } from "../lib/logger.ts";
import { missingInternals } from "../lib/node-internals.ts";
import { assertRestoredMembers, importEtcdDirectory } from "./backup/index.ts";
import type { MemberStorage, OpenedMember } from "./bootstrap/index.ts";
import {
  createNode,
  createStartContext,
  type Embedding,
  type FindMembers,
  isNewInstance,
  openMember,
  openNetwork,
  recordInstance,
  recoverLog,
  type StartContext,
  type StartSteps,
  setRemovedDataAside,
  withDiscoveredMembers,
} from "./bootstrap/index.ts";
import { type Config, clientUrlsOf } from "./config/index.ts";
import { createServerLog, type ServerLog } from "./logging/index.ts";
import type { ServerMetrics } from "./metrics/index.ts";
import { ClusterVersionMonitor, CorruptionCheck, type MemberNode } from "./node/index.ts";
import type { SocketPeerNetwork } from "./peer/index.ts";
import {
  assertCanServe,
  assertNoOverlookedData,
  assertNotRenamed,
  assertRootPasswordInEffect,
  type BackgroundTasks,
  type EarlyPorts,
  type Listeners,
  openEarlyPorts,
  openListeners,
  openWaitingPorts,
  reportExposure,
  type ServerAddresses,
  startBackgroundTasks,
} from "./runtime/index.ts";
import type { MemberTls } from "./secrets/index.ts";
import type { MemberIdentity } from "./storage/index.ts";
import { descriptorsMax } from "./util/fd-limit.ts";

/** A started member that is serving clients. */
export interface RunningServer {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly addresses: ServerAddresses;
  readonly log: Logger;
  readonly node: MemberNode;
  readonly metrics: ServerMetrics;
  /**
   * Resolves when the member hits a fatal error, such as a disk failure. It then serves no more requests, and
   * the process should exit.
   */
  readonly fatal: Promise<Error>;
  /**
   * Shuts down gracefully: transfers leadership if this member is the leader, waits briefly for in-flight
   * requests, closes everything and unlocks the data directory.
   */
  close(): Promise<void>;
  /** Closes everything like `close`, but neither transfers leadership nor waits for in-flight requests. */
  kill(): Promise<void>;
}

const STOP_GRACE_MS = 1_000;
/** Maximum time that a leader that is shutting down waits for another member to take over leadership. */
const LEADER_TRANSFER_TIMEOUT_MS = 500;

/**
 * Starts a member: opens its data directory, replays the log and connects to its peers. Resolves once the
 * member serves clients, which requires a quorum. A client that connects to a gRPC port earlier waits for up
 * to 10 seconds.
 *
 * @param findMembers - Implements cluster discovery. Used only with --discovery-endpoints.
 * @param embedding - Given if the member runs inside an application instead of a process of its own.
 * @throws UsageError for problems that the operator can fix, such as a port in use or a locked data
 *   directory.
 * @throws StorageFailure if the stored data is corrupt or cannot be accessed.
 * @throws RequestError `stopped` if `signal` fires during startup.
 */
export async function startServer(
  config: Config,
  signal?: AbortSignal,
  findMembers?: FindMembers,
  embedding?: Embedding,
): Promise<RunningServer> {
  // Without /proc, the first call is slow if sockets are open.
  descriptorsMax();
  const { clock, fs } = embedding ?? { clock: new SystemClock(), fs: new NodeFs() };
  const log = createServerLog({ ...config.log, clock, destination: embedding?.logDestination });
  for (const warning of config.warnings) log.warn(warning);
  for (const { name, effect } of missingInternals((config.tls ?? config.peers.tls) !== undefined)) {
    const fields = { node: process.version, interface: name, effect };
    log.warn(
      "this release of Node lacks a private interface; use a tested release, or upgrade MetaStore",
      fields,
    );
  }
  // The full list of settings is useful to log processors, but too long for the console format.
  if (config.log.format === "json") log.info("starting a MetaStore server", config.settings);
  const hold = new SystemClock().holdProcess();
  const earlyPorts = await openEarlyPorts(config, clock, log.forModule("api"));
  try {
    await assertNoOverlookedData(config, fs, log);
    const resolvedConfig = await withDiscoveredMembers(config, fs, log, findMembers, signal);
    await assertNotRenamed(resolvedConfig, fs);
    const startOnce = async (): Promise<RunningServer> => {
      const startedMs = clock.nowMs();
      const context = await createStartContext(resolvedConfig, clock, fs, log, embedding);
      return (await start(context, earlyPorts, startedMs, signal)) ?? (await startOnce());
    };
    const server = await startOnce();
    return {
      ...server,
      close: () => server.close().finally(() => hold.cancel()),
      kill: () => server.kill().finally(() => hold.cancel()),
    };
  } catch (error) {
    for (const port of earlyPorts) port?.close();
    hold.cancel();
    log.close();
    throw error;
  }
}

/**
 * The components of a starting or running member, such as its storage, network and listeners. They are
 * collected here so that shutdown can close them.
 */
interface Components {
  readonly log: ServerLog;
  readonly metrics: ServerMetrics;
  readonly tls: MemberTls;
  readonly failpointHooks: StartContext["failpointHooks"];
  readonly tracing: StartContext["tracing"];
  /**
   * A handle for closing the member's storage. Keeping the whole storage object instead would prevent the log
   * entries read at startup from being garbage-collected.
   */
  readonly storage: Pick<MemberStorage, "close">;
  network?: SocketPeerNetwork;
  node?: MemberNode;
  versions?: ClusterVersionMonitor;
  listeners?: Listeners;
  backgroundTasks?: BackgroundTasks;
}

/** Resolves with undefined if the member was removed and has set its data aside, so that it must start again. */
async function start(
  context: StartContext,
  earlyPorts: EarlyPorts,
  startedMs: number,
  signal: AbortSignal | undefined,
): Promise<RunningServer | undefined> {
  const { config, fs, log, metrics, tls, failpointHooks, tracing } = context;
  const fatal = Promise.withResolvers<Error>();
  let mayRejoin = false;
  const isRejoining = (error: unknown): boolean => mayRejoin && error instanceof MemberRemovedError;
  const onFatal = (error: Error): void => {
    if (!isRejoining(error)) log.error("fatal error; this member is stopping", { error });
    fatal.resolve(error);
  };
  let node: MemberNode | undefined;
  let checked: Promise<void> | undefined;
  const steps: StartSteps = {
    importEtcdDirectory,
    assertRestoredMembers,
    assertCanServe: () => {
      checked ??= assertCanServe(context, earlyPorts);
      return checked;
    },
    openWaitingPorts: (reason) => openWaitingPorts(context, reason),
    signal,
  };
  const member = await openMember(context, steps, (failure) =>
    node === undefined ? onFatal(failure) : node.fail(failure),
  ).catch(async (error: unknown) => {
    await closeServices(context);
    throw asUsageError(error);
  });
  const { close, identity, paths } = member.storage;
  const parts: Components = { log, metrics, tls, failpointHooks, tracing, storage: { close } };
  const onAbort = (): void => void node?.stop();
  try {
    const confirmMembership = async (): Promise<void> => {
      mayRejoin = false;
      await recordInstance(config, fs, paths, log);
    };
    if (member.begin === undefined) mayRejoin = await isNewInstance(config, fs, paths);
    else await confirmMembership();
    const recovered = await recoverLog(context, member.storage, fatal.promise, steps);
    tls.watch();
    parts.network = await openNetwork(context, member, () => node);
    context.embedding?.onPeerPorts(identity.memberId, parts.network.ports);
    node = createNode(context, member, recovered, parts.network, onFatal);
    parts.node = node;
    signal?.addEventListener("abort", onAbort);
    if (signal?.aborted) onAbort();
    log.info("listening for peer connections", { peer: parts.network.addresses });
    const addresses = await serve(context, parts, node, member, earlyPorts, startedMs, confirmMembership);
    signal?.removeEventListener("abort", onAbort);
    logReady(log, config.name, identity, addresses);
    let closing: Promise<void> | undefined;
    const once = (stop: typeof closeGracefully) => (): Promise<void> => {
      closing ??= stop(parts);
      return closing;
    };
    const stops = { close: once(closeGracefully), kill: once(closeAbruptly) };
    return { ...identity, addresses, log, node, metrics, fatal: fatal.promise, ...stops };
  } catch (error) {
    signal?.removeEventListener("abort", onAbort);
    const failure = await abortStartup(parts, member, asUsageError(error));
    if (!isRejoining(failure)) throw failure;
    await setRemovedDataAside(config, fs, log);
    return undefined;
  }
}

/**
 * Runs the last phase of startup: opens the metrics listeners, starts Raft, waits for a quorum, and then
 * serves clients and publishes this member's client URLs. Returns the listen addresses.
 */
async function serve(
  context: StartContext,
  parts: Components,
  node: MemberNode,
  { storage, begin, bootstrapCheck }: Awaited<ReturnType<typeof openMember>>,
  earlyPorts: EarlyPorts,
  startedMs: number,
  onCaughtUp: () => Promise<void>,
): Promise<ServerAddresses> {
  const { config, metrics, tls, tracing, fs, clock, log, embedding } = context;
  const { markVersion, paths } = storage;
  const versions = new ClusterVersionMonitor(node, markVersion);
  const beforeClients = async (): Promise<void> => {
    if (begin?.kind === "bootstrap" && !config.peers.isRejoining)
      await bootstrapCheck.waitForFounders(context, () => node.isEnded);
    const recheck = begin?.kind === "join" ? undefined : bootstrapCheck.repeatWhileWaiting(node, clock);
    await node.start().finally(() => recheck?.cancel());
    await onCaughtUp();
    await assertRootPasswordInEffect(node, log);
    logDataDirOpened(log, config.dataDir, storage, clock.nowMs() - startedMs);
    reportExposure(config, () => node.authorizer.users.isEnabled, metrics, log);
    parts.versions = versions;
    versions.start();
    await node.operationSupport.waitForPeers();
    if (config.corruptionChecks.isAtStart)
      await new CorruptionCheck(node, log.forModule("corruption")).assertMatchesPeers();
  };
  const shared = {
    node,
    config,
    metrics,
    tls: tls.client,
    tracer: tracing?.tracer,
    fs,
    clock: context.connectionClock,
  };
  parts.listeners = await openListeners({
    ...shared,
    earlyPorts,
    beforeClients,
    isEmbedded: embedding !== undefined,
    log: log.forModule("api"),
  });
  await node.publish(advertisedUrls(config, parts.listeners.clientPorts));
  // Record the cluster version on disk before logging that the member is ready. A script that waits for that
  // line may stop the member and delete its directory immediately.
  await versions.recordCurrent();
  parts.backgroundTasks = await startBackgroundTasks(context, node, { paths });
  return parts.listeners.addresses;
}

/** Shuts down gracefully: transfers leadership, drains in-flight requests, then closes all components. */
async function closeGracefully(parts: Components): Promise<void> {
  const { log, node, versions, listeners, backgroundTasks } = parts;
  log.info("closing etcd server");
  await backgroundTasks?.stop();
  await versions?.stop();
  await node?.resign(LEADER_TRANSFER_TIMEOUT_MS);
  node?.archiveFeed.stop();
  await listeners?.close(STOP_GRACE_MS, () => node!.drainProposals(limits.stopWritesMsMax));
  await close(parts);
  log.info("closed etcd server");
  log.close();
}

/** Shuts the member down immediately, without transferring leadership or waiting for in-flight requests. */
async function closeAbruptly(parts: Components): Promise<void> {
  const { log, node, versions, listeners, backgroundTasks } = parts;
  await Promise.all([listeners?.close(0), node?.stop(), backgroundTasks?.stop(), versions?.stop()]);
  await close(parts);
  log.close();
}

/** Closes the components of a failed start. Returns `error` for the caller to throw. */
async function abortStartup(
  parts: Components,
  { storage, begin }: OpenedMember,
  error: unknown,
): Promise<unknown> {
  const { node, versions, listeners } = parts;
  await versions?.stop();
  await listeners?.close(0);
  // Stop the node first, because a running node could still vote or acknowledge entries after the check
  // below.
  await node?.stop();
  const isDisposable = node?.isPristine ?? (begin !== undefined && storage.isPristine);
  // Discard a data directory that the cluster does not depend on, so that the next start can use corrected
  // flags.
  if (error instanceof UsageError && isDisposable) storage.discardOnClose();
  await close(parts);
  return error;
}

async function close(parts: Components): Promise<void> {
  await parts.node?.stop();
  await parts.network?.close();
  await parts.storage.close().finally(() => closeServices(parts));
}

async function closeServices({
  metrics,
  tls,
  failpointHooks,
  tracing,
}: Components | StartContext): Promise<void> {
  metrics.close();
  tls.close();
  failpointHooks?.close();
  await tracing?.close();
}

function logDataDirOpened(
  log: Logger,
  path: string,
  { opened, state: { store } }: MemberStorage,
  tookMs: number,
): void {
  log.info("opened the data directory", {
    path,
    revision: store.currentRevision,
    keys: store.stats().liveKeys,
    entriesReplayed: opened.entries.length,
    tookMs: Math.round(tookMs),
  });
}

function logReady(
  log: Logger,
  name: string,
  { memberId, clusterId }: MemberIdentity,
  { client, keys, metrics, console }: ServerAddresses,
): void {
  log.info("ready to serve client requests", {
    name,
    memberId: memberId.toString(16),
    clusterId: clusterId.toString(16),
    client,
    keys,
    metrics,
    console,
  });
}

/**
 * Returns the client URLs to advertise: --advertise-client-urls if set, otherwise the listen URLs with their
 * actual ports.
 */
function advertisedUrls(config: Config, clientPorts: readonly number[]): readonly string[] {
  if (config.isAdvertiseGiven) return config.advertiseClientUrls;
  return clientUrlsOf(config.clientListeners.map((at, i) => ({ ...at, port: clientPorts[i] ?? at.port })));
}

/**
 * Converts the system errors that `listen()` commonly reports, such as EADDRINUSE, into a UsageError with a
 * hint. Other errors are returned unchanged.
 */
export function asUsageError(error: unknown): unknown {
  if (error instanceof UsageError || error instanceof StorageFailure || !isError(error)) return error;
  // File operations fail with EACCES too.
  if (!["listen", "bind", "getaddrinfo"].includes((error as NodeJS.ErrnoException).syscall ?? ""))
    return error;
  switch (errorCode(error)) {
    case "EADDRINUSE":
      return new UsageError(
        `cannot listen: ${error.message}`,
        "Another process is using this port. Stop it, or change the flag that names the port: " +
          "--listen-client-urls for clients (2379 by default), or --listen-peer-urls for other members (2380).",
      );
    case "EADDRNOTAVAIL":
    case "EACCES":
    case "ENOTFOUND":
      return new UsageError(
        `cannot listen: ${error.message}`,
        "Check that each listen address belongs to this host and that this user may bind to its port.",
      );
    default:
      return error;
  }
}
