/**
 * Creates the services that a member's components share, such as metrics, tracing and TLS. This runs early in
 * the member's startup.
 */

import type { Clock } from "../../lib/clock.ts";
import { guardClock } from "../../lib/exceptions/connection-boundary.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Series } from "../../lib/metrics/metrics.ts";
import { createPrng, type Prng } from "../../lib/prng.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import type { Config } from "../config/index.ts";
import type { FailpointHooks } from "../failpoints/index.ts";
import type { ServerLog, ServerLogOptions } from "../logging/index.ts";
import { ServerMetrics } from "../metrics/index.ts";
import { type ClusterMembers, fetchMembers } from "../peer/index.ts";
import { declareCertificateMetrics, type MemberTls, openMemberTls } from "../secrets/index.ts";
import { openTracing, type Tracing } from "../tracing/index.ts";

/**
 * The dependencies and callbacks that an application supplies to embed a member in the application's process.
 * An embedded member handles no signals and collects no `process_*` or `nodejs_*` metrics.
 */
export interface Embedding {
  readonly clock: Clock;
  readonly fs: Fs;
  /** Receives an embedded member's log lines, in place of the destinations in --log-outputs. */
  readonly logDestination: ServerLogOptions["destination"];
  /** Size of a WAL segment, in bytes. Default: 16 MiB. */
  readonly segmentBytes?: number | undefined;
  /** Called when the member's peer ports are open, before it waits for a quorum. */
  readonly onPeerPorts: (memberId: bigint, ports: readonly number[]) => void;
}

/** The configuration and shared services from which a member's components are built. */
export interface StartContext {
  readonly config: Config;
  readonly clock: Clock;
  /** The clock of the code that serves clients and peers. An exception in one of its callbacks is not fatal. */
  readonly connectionClock: Clock;
  readonly fs: Fs;
  readonly log: ServerLog;
  readonly prng: Prng;
  readonly metrics: ServerMetrics;
  /** The gauge that is 1 while the member waits for its peers because of --rejoin. */
  readonly rejoinWaiting: Series;
  readonly tls: MemberTls;
  readonly failpointHooks: FailpointHooks | undefined;
  readonly tracing: Tracing | undefined;
  /** Settings from the application that embeds this member. Undefined for a standalone server. */
  readonly embedding?: Embedding | undefined;
  /**
   * Fetches the member list from the first of `peerUrls` that returns one. `timeoutMs` applies to each URL.
   * Rejects if none returns a list.
   */
  readonly queryMembers: (peerUrls: readonly string[], timeoutMs: number) => Promise<ClusterMembers>;
}

/**
 * Creates the shared services. Throws UsageError, for example if a TLS file is unusable or a required
 * optional module is not installed.
 */
export async function createStartContext(
  config: Config,
  clock: Clock,
  fs: Fs,
  log: ServerLog,
  embedding?: Embedding,
): Promise<StartContext> {
  const metrics = new ServerMetrics(clock, embedding !== undefined);
  metrics.gaugeFrom(
    "metastore_auto_compaction_enabled",
    "1 if this member compacts the history when it leads, on a schedule or near the storage quota, otherwise 0.",
    () => Number(config.autoCompaction.kind !== "off"),
  );
  const tracing = config.tracing && (await openTracing(config.tracing, clock, log.forModule("tracing")));
  const prng = createPrng(secretUint32());
  const tls = await openMemberTls(config, fs, clock, log);
  declareCertificateMetrics(metrics, tls);
  const failpointHooks =
    config.failpoints &&
    (await (await import("../failpoints/index.ts")).openFailpoints(config.failpoints, clock, prng, log));
  return {
    config,
    clock,
    connectionClock: guardClock(clock, log.forModule("api")),
    fs,
    log,
    prng,
    metrics,
    rejoinWaiting: metrics.gauge(
      "metastore_rejoin_waiting",
      "1 while a member with --rejoin waits for its peers before it can start, otherwise 0. Its log says why.",
    ),
    tls,
    failpointHooks,
    tracing,
    embedding,
    queryMembers: (urls, timeoutMs) => fetchMembers(urls, tls.peer, timeoutMs, clock),
  };
}
