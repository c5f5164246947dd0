import type { Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { createPrng, type Prng } from "../../lib/prng.ts";
import { secretUint32 } from "../../lib/secure-random.ts";
import { ETCD_API_VERSION, PRODUCT_VERSION, rpcTable } from "../api/index.ts";
import type { Config } from "../config/index.ts";
import type { FailingParts } from "../failpoints/index.ts";
import type { ServerLog } from "../logging/index.ts";
import { ServerMetrics } from "../metrics/index.ts";
import { type ClusterMembers, fetchMembers } from "../peer/index.ts";
import { type MemberTls, openMemberTls } from "../secrets/index.ts";
import { openTracing, type Tracing } from "../tracing/index.ts";

/** What the parts of a member are made with. */
export interface StartContext {
  readonly config: Config;
  readonly clock: Clock;
  readonly fs: Fs;
  readonly log: ServerLog;
  readonly prng: Prng;
  readonly metrics: ServerMetrics;
  readonly tls: MemberTls;
  readonly failing: FailingParts | undefined;
  readonly tracing: Tracing | undefined;
  /** Who the members are, from the first of these peer URLs where one answers; each has `timeoutMs`. Rejects as fetchMembers. */
  readonly askMembers: (peerUrls: readonly string[], timeoutMs: number) => Promise<ClusterMembers>;
}

/** Throws UsageError for certificate files that cannot be used, and for modules that are asked for and missing. */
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
  const failing =
    config.failpoints &&
    (await (await import("../failpoints/index.ts")).openFailpoints(config.failpoints, clock, prng, log));
  return {
    ...{ config, clock, fs, log, prng, metrics, tls, failing, tracing },
    askMembers: (urls, timeoutMs) => fetchMembers(urls, tls.peer, timeoutMs, clock),
  };
}
