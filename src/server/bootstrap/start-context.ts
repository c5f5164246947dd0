/**
 * Creates the services that a member's components share, such as metrics, tracing and TLS. This runs early in
 * the member's startup.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { createPrng, type Prng } from "../../lib/prng.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import { ETCD_API_VERSION, PRODUCT_VERSION, rpcTable } from "../api/index.ts";
import type { Config } from "../config/index.ts";
import type { FailpointHooks } from "../failpoints/index.ts";
import type { ServerLog } from "../logging/index.ts";
import { ServerMetrics } from "../metrics/index.ts";
import { type ClusterMembers, fetchMembers } from "../peer/index.ts";
import { type MemberTls, openMemberTls } from "../secrets/index.ts";
import { openTracing, type Tracing } from "../tracing/index.ts";

/** The configuration and shared services from which a member's components are built. */
export interface StartContext {
  readonly config: Config;
  readonly clock: Clock;
  readonly fs: Fs;
  readonly log: ServerLog;
  readonly prng: Prng;
  readonly metrics: ServerMetrics;
  readonly tls: MemberTls;
  readonly failpointHooks: FailpointHooks | undefined;
  readonly tracing: Tracing | undefined;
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
): Promise<StartContext> {
  const metrics = new ServerMetrics({
    clock,
    versions: { server: ETCD_API_VERSION, product: PRODUCT_VERSION },
    methods: rpcTable,
    isExtensive: config.isMetricsExtensive,
  });
  const tracing = config.tracing && (await openTracing(config.tracing, clock, log.forModule("tracing")));
  const prng = createPrng(secretUint32());
  const tls = await openMemberTls(config, fs, clock, log);
  const failpointHooks =
    config.failpoints &&
    (await (await import("../failpoints/index.ts")).openFailpoints(config.failpoints, clock, prng, log));
  return {
    ...{ config, clock, fs, log, prng, metrics, tls, failpointHooks, tracing },
    queryMembers: (urls, timeoutMs) => fetchMembers(urls, tls.peer, timeoutMs, clock),
  };
}
