import { createDeferred } from "../lib/async/deferred.ts";
import { type Clock, SystemClock } from "../lib/clock.ts";
import { StorageFailure, UsageError } from "../lib/errors.ts";
import { errorCode, type Fs, NodeFs } from "../lib/fs/fs.ts";
import { limits } from "../lib/limits.ts";
import type { Log } from "../lib/logger.ts";
import { refuseOtherMembers, takeOver } from "./backup/index.ts";
import type { MemberStorage, OpenedMember } from "./bootstrap/index.ts";
import {
  createNode,
  createStartContext,
  type FindMembers,
  openMember,
  openNetwork,
  recoverLog,
  type StartContext,
  withFoundMembers,
} from "./bootstrap/index.ts";
import { type Config, clientUrlsOf } from "./config/index.ts";
import { createServerLog, type ServerLog } from "./logging/index.ts";
import type { ServerMetrics } from "./metrics/index.ts";
import { ClusterVersionMonitor, CorruptionCheck, type MemberNode } from "./node/index.ts";
import type { SocketPeerNetwork } from "./peer/index.ts";
import {
  type EarlyPorts,
  type Housekeeping,
  type Listeners,
  openEarlyPorts,
  openListeners,
  type ServerAddresses,
  startHousekeeping,
} from "./runtime/index.ts";
import type { MemberTls } from "./secrets/index.ts";
import type { MemberIdentity } from "./storage/index.ts";

/** A member that serves. */
export interface RunningServer {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly addresses: ServerAddresses;
  readonly log: Log;
  /** Resolves when the member must not go on: a broken disk, a bug. It answers nothing any more; end the process. */
  readonly fatal: Promise<Error>;
  /** Lets requests that run end, closes everything and unlocks the data directory. */
  close(): Promise<void>;
}

const STOP_GRACE_MS = 1_000;
/** A leader that goes waits this long for another to lead. */
const HAND_OVER_TIMEOUT_MS = 500;

/**
 * Starts one member: opens its data, replays its log, speaks with the other members, and serves clients once it
 * can, which takes a quorum; until then they wait at its ports. Throws UsageError for what the operator can mend (a port in use, a locked
 * directory), StorageFailure for data that cannot be trusted, and RequestError stopped when `signal` fires before. `findMembers` is
 * for a configuration with discovery.
 */
export async function startServer(
  config: Config,
  signal?: AbortSignal,
  findMembers?: FindMembers,
): Promise<RunningServer> {
  const clock = new SystemClock();
  const log = createServerLog({ ...config.log, clock });
  for (const warning of config.warnings) log.warn(warning);
  // A program reads them all; for people the line would be longer than all the others together.
  if (config.log.format === "json") log.info("starting an etcd server", config.settings);
  const hold = clock.holdProcess();
  const earlyPorts = await openEarlyPorts(config, clock, log.forModule("api"));
  try {
    const fs = new NodeFs();
    const whole = await withFoundMembers(config, fs, log, findMembers, signal);
    const server = await start(whole, earlyPorts, clock, fs, log, signal);
    return { ...server, close: () => server.close().finally(() => hold.cancel()) };
  } catch (error) {
    for (const port of earlyPorts) port?.close();
    hold.cancel();
    log.close();
    throw error;
  }
}

/** What is up so far, in the order in which it came up. */
interface Parts {
  readonly log: ServerLog;
  readonly metrics: ServerMetrics;
  readonly tls: MemberTls;
  readonly failing: StartContext["failing"];
  readonly tracing: StartContext["tracing"];
  /** Not the storage itself: it has what was found in the log. */
  readonly storage: Pick<MemberStorage, "close">;
  network?: SocketPeerNetwork;
  node?: MemberNode;
  versions?: ClusterVersionMonitor;
  listeners?: Listeners;
  housekeeping?: Housekeeping;
}

async function start(
  config: Config,
  earlyPorts: EarlyPorts,
  clock: Clock,
  fs: Fs,
  log: ServerLog,
  signal: AbortSignal | undefined,
): Promise<RunningServer> {
  const fatal = createDeferred<Error>();
  const onFatal = (error: Error): void => {
    log.error("this member cannot go on", { error });
    fatal.resolve(error);
  };
  const startedMs = clock.nowMs();
  const context = await createStartContext(config, clock, fs, log);
  const { metrics, tls, failing, tracing } = context;
  let node: MemberNode | undefined;
  const member = await openMember(context, takeOver, (failure) =>
    node === undefined ? onFatal(failure) : node.fail(failure),
  );
  const { close, identity } = member.storage;
  const parts: Parts = { log, metrics, tls, failing, tracing, storage: { close } };
  const onAbort = (): void => void node?.stop();
  try {
    tls.watch();
    const recovered = await recoverLog(context, member.storage, fatal.promise, refuseOtherMembers);
    parts.network = await openNetwork(context, member.storage, () => node);
    await member.bootstrapCheck.outwait(context, signal);
    node = createNode(context, member, recovered, parts.network, onFatal);
    parts.node = node;
    signal?.addEventListener("abort", onAbort);
    if (signal?.aborted) onAbort();
    log.info("speaking with other members", { peer: parts.network.addresses });
    const addresses = await serve(context, parts, node, member, earlyPorts, startedMs);
    signal?.removeEventListener("abort", onAbort);
    sayReady(log, config.name, identity, addresses);
    let closing: Promise<void> | undefined;
    return {
      ...identity,
      addresses,
      log,
      fatal: fatal.promise,
      close: () => {
        closing ??= closeGracefully(parts);
        return closing;
      },
    };
  } catch (error) {
    signal?.removeEventListener("abort", onAbort);
    throw await undo(parts, member, asUsageError(error));
  }
}

/**
 * Serves the metrics URLs, starts the node, which waits for a quorum, then serves clients and publishes the client URLs.
 * Returns the addresses in use.
 */
async function serve(
  context: StartContext,
  parts: Parts,
  node: MemberNode,
  { storage, begin, bootstrapCheck }: Awaited<ReturnType<typeof openMember>>,
  earlyPorts: EarlyPorts,
  startedMs: number,
): Promise<ServerAddresses> {
  const { config, metrics, tls, tracing, fs, clock, log } = context;
  const { markVersion, paths } = storage;
  const versions = new ClusterVersionMonitor(node, {
    clock,
    log: log.forModule("node"),
    recordVersion: markVersion,
  });
  const beforeClients = async (): Promise<void> => {
    const recheck = begin?.kind === "join" ? undefined : bootstrapCheck.repeatWhileWaiting(node, clock);
    await node.start().finally(() => recheck?.cancel());
    sayOpened(log, config.dataDir, storage, clock.nowMs() - startedMs);
    parts.versions = versions;
    versions.start();
    if (config.corruptionChecks.isAtStart)
      await new CorruptionCheck(node, clock, log.forModule("corruption")).assertMatchesPeers();
  };
  const shared = { node, config, metrics, tls: tls.client, tracer: tracing?.tracer, fs, clock };
  parts.listeners = await openListeners({ ...shared, earlyPorts, beforeClients, log: log.forModule("api") });
  await node.publish(advertisedUrls(config, parts.listeners.clientPorts));
  // A new member has agreed on its version by now. Who has read that it serves may end it, and remove its directory at once.
  await versions.recordCurrent();
  parts.housekeeping = await startHousekeeping(context, node, { paths });
  return parts.listeners.addresses;
}

/** Requests that run end first, and leadership goes to another member. */
async function closeGracefully(parts: Parts): Promise<void> {
  const { log, node, versions, listeners, housekeeping } = parts;
  log.info("closing the server");
  await housekeeping?.stop();
  await versions?.stop();
  await node?.resign(HAND_OVER_TIMEOUT_MS);
  await listeners?.close(STOP_GRACE_MS, () => node!.drainProposals(limits.stopWritesMsMax));
  await close(parts);
  log.info("closed the server");
  log.close();
}

/** Closes what a start that failed has brought up. Answers what it failed by. */
async function undo(parts: Parts, { storage, begin }: OpenedMember, error: unknown): Promise<unknown> {
  const { node, versions, listeners } = parts;
  await versions?.stop();
  await listeners?.close(0);
  // While it runs it may still promise something.
  await node?.stop();
  const isWorthless = node?.isPristine ?? (begin !== undefined && storage.hasPromisedNothing);
  // As where it is refused before there is a directory: the next start goes by its flags.
  if (error instanceof UsageError && isWorthless) storage.giveUp();
  await close(parts);
  return error;
}

async function close({ storage, node, network, metrics, tls, failing, tracing }: Parts): Promise<void> {
  await node?.stop();
  await network?.close();
  await storage.close();
  metrics.close();
  tls.close();
  failing?.close();
  await tracing?.close();
}

function sayOpened(
  log: Log,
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

function sayReady(
  log: Log,
  name: string,
  { memberId, clusterId }: MemberIdentity,
  { client, keys, metrics }: ServerAddresses,
): void {
  log.info("ready to serve client requests", {
    ...{ name, memberId: memberId.toString(16), clusterId: clusterId.toString(16) },
    ...{ client, keys, metrics },
  });
}

/** Where clients are told to come: with the ports that the system chose, unless the operator named URLs. */
function advertisedUrls(config: Config, clientPorts: readonly number[]): readonly string[] {
  if (config.isAdvertiseGiven) return config.advertiseClientUrls;
  return clientUrlsOf(config.clientListeners.map((at, i) => ({ ...at, port: clientPorts[i] ?? at.port })));
}

/** What the system says about an address becomes what the operator can do about it. */
function asUsageError(error: unknown): unknown {
  if (error instanceof UsageError || error instanceof StorageFailure || !(error instanceof Error))
    return error;
  switch (errorCode(error)) {
    case "EADDRINUSE":
      return new UsageError(
        `cannot listen: ${error.message}`,
        "Another server uses that port: stop it, or choose another port (--listen-client-urls, --listen-peer-urls, --grpc-addr, --port).",
      );
    case "EADDRNOTAVAIL":
    case "EACCES":
    case "ENOTFOUND":
      return new UsageError(`cannot listen: ${error.message}`, "Check the addresses to listen on.");
    default:
      return error;
  }
}
