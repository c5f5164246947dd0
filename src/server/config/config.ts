/**
 * Builds the validated configuration of `metastore serve` from flags, environment variables and the config
 * file.
 */

import { UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { EngineKind } from "../storage/index.ts";
import {
  availableMemory,
  defaultQuotaBytes,
  type MemoryBudget,
  memoryAdvice,
  memoryBudgetOf,
  quotaBytesMax,
} from "./memory-budget.ts";
import { Settings } from "./parse/settings.ts";
import { type ConfigInput, resolveValues } from "./parse/sources.ts";
import { type AuthenticationConfig, authenticationOf } from "./sections/authentication.ts";
import { type AutoCompaction, parseAutoCompaction } from "./sections/auto-compaction.ts";
import { type CorruptionChecks, corruptionChecksOf } from "./sections/corruption-checks.ts";
import { type Discovery, discoveryOf, type SrvDiscovery, srvDiscoveryOf } from "./sections/discovery.ts";
import { type FailpointConfig, failpointsOf } from "./sections/failpoints.ts";
import { type LogConfig, logOf } from "./sections/logging.ts";
import { type TlsConfig, tlsConfigOf } from "./sections/tls.ts";
import { memberHostsOf, type Topology, topologyLogFields, topologyOf } from "./sections/topology.ts";
import { type TracingConfig, tracingOf } from "./sections/tracing.ts";

/** The validated configuration of a member. Times are in milliseconds and sizes in bytes. */
export interface Config extends Topology {
  readonly dataDir: string;
  /** The directory of the write-ahead log (--wal-dir). Undefined if the log is in the data directory. */
  readonly walDir: string | undefined;
  readonly engine: EngineKind;
  /** Settings for discovery through another cluster. Undefined without --discovery-endpoints. */
  readonly discovery: Discovery | undefined;
  /** Settings for discovery through DNS. Undefined without --discovery-srv. */
  readonly srvDiscovery: SrvDiscovery | undefined;
  /**
   * Memory for the RocksDB engine's caches (--storage-cache-bytes). Half of it caches the current values of
   * recently used keys.
   */
  readonly cacheSizeBytes: number;
  /** Whether to remove all other members at startup (--force-new-cluster). */
  readonly forceNewCluster: boolean;
  /** Whether to reject membership changes that would cause a loss of quorum (--strict-reconfig-check). */
  readonly isStrictReconfig: boolean;
  readonly learnersMax: number;
  readonly isPreVote: boolean;
  /** Whether a starting member skips most of its first election timeout (--initial-election-tick-advance). */
  readonly isElectionTickAdvanced: boolean;
  /**
   * Number of applied log entries to keep, so that slightly lagging followers can catch up from the log.
   * Fewer are kept if they are large. A single-member cluster does not use this setting.
   */
  readonly snapshotCatchUpEntries: number;
  readonly snapshotCount: number;
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** A command that takes longer than this to apply causes a warning (--warning-apply-duration). */
  readonly slowApplyMs: number;
  /**
   * A unary gRPC request that takes at least this long is logged as slow. These log messages are
   * rate-limited.
   */
  readonly slowRequestMs: number;
  /** Defragment at startup if that would free at least this many bytes. Undefined disables it. */
  readonly startDefragBytesMin: number | undefined;
  readonly memory: MemoryBudget;
  /**
   * The storage quota in effect, in bytes. It is Number.MAX_SAFE_INTEGER if the quota is disabled, which is
   * possible only with the RocksDB engine.
   */
  readonly quotaBytes: number;
  /**
   * Whether a NOSPACE alarm caused by the storage quota is cleared automatically once usage has dropped below
   * 90% of the quota.
   */
  readonly isQuotaAlarmClearing: boolean;
  readonly autoCompaction: AutoCompaction;
  /**
   * Optional settings that slow down compaction: a maximum batch size and a minimum pause between batches.
   */
  readonly compactionThrottle: { readonly batchRecordsMax: number | undefined; readonly pauseMsMin: number };
  readonly corruptionChecks: CorruptionChecks;
  readonly txnOpsMax: number;
  readonly requestSizeBytesMax: number;
  readonly concurrentStreamsMax: number;
  readonly keepalive: {
    readonly minTimeMs: number;
    readonly intervalMs: number;
    readonly timeoutMs: number;
  };
  readonly watchProgressIntervalMs: number;
  /** TLS settings for client connections. Undefined if no client or metrics listener uses TLS. */
  readonly tls: TlsConfig | undefined;
  /** Validity period of generated self-signed certificates, in years. */
  readonly selfSignedYears: number;
  readonly authentication: AuthenticationConfig;
  /** Whether the JSON gateway to the etcd API is enabled. */
  readonly hasGateway: boolean;
  /** Whether the web console is served at `/ui`. */
  readonly hasConsole: boolean;
  /** Whether the JSON gateway authenticates a request without a token by its client certificate. */
  readonly isGatewayCertificateUser: boolean;
  /** Allowed CORS origins for the client and metrics listeners. */
  readonly corsOrigins: readonly string[];
  /**
   * Allowed CORS origins for the REST API. Empty unless --cors is set, so that web pages cannot write
   * keys by default.
   */
  readonly keyApiCorsOrigins: readonly string[];
  readonly hostWhitelist: readonly string[];
  /**
   * Host names that the REST API accepts: localhost, the names in this member's own URLs, and those in
   * --host-whitelist. The API also accepts IP addresses and the machine's host name.
   */
  readonly keyApiHosts: readonly string[];
  readonly isMetricsExtensive: boolean;
  /**
   * Whether to print the headers of HTTP/2 requests on the gRPC port to stderr. Enabled by
   * GODEBUG=http2debug=2, as in Go programs.
   */
  readonly isHeaderDebugged: boolean;
  /** Failpoint settings. Undefined unless GOFAIL_HTTP or GOFAIL_FAILPOINTS is set. */
  readonly failpoints: FailpointConfig | undefined;
  readonly tracing: TracingConfig | undefined;
  readonly log: LogConfig;
  /** Destinations of the audit log: "stderr", "stdout" or file paths. Empty if auditing is disabled. */
  readonly auditOutputs: readonly string[];
  /**
   * The value of each server flag, by flag name, including defaults. Some flags, such as unsupported ones,
   * are left out. The values are logged at startup if the log format is JSON.
   */
  readonly settings: Readonly<Record<string, unknown>>;
  /** Warnings about the settings, for example that a flag has no effect. Logged at startup. */
  readonly warnings: readonly string[];
}

/** The largest stream limit that HTTP/2 can express. As in etcd, --max-concurrent-streams=0 selects it. */
const streamsMax = 4_294_967_295;

/**
 * Merges the command line, the environment and the config file into a validated Config.
 *
 * @throws UsageError for the first invalid setting, with a hint on how to fix it.
 */
export function loadConfig(input: ConfigInput): Config {
  const resolved = resolveValues(input);
  const warnings = [...resolved.warnings];
  const settings = new Settings(resolved.values, warnings);
  const topology = topologyOf(settings, warnings);
  const heartbeatIntervalMs = settings.integer("heartbeat-interval", { min: 1, max: 10_000 });
  const dataDir = dataDirOf(settings, topology.name);
  return {
    ...topology,
    discovery: discoveryOf(settings),
    srvDiscovery: srvDiscoveryOf(settings),
    dataDir,
    walDir: settings.text("wal-dir") || undefined,
    ...storageOf(settings, memoryBudgetOf(input.memory ?? availableMemory()), warnings),
    forceNewCluster: settings.boolean("force-new-cluster"),
    snapshotCount: settings.clamped("snapshot-count", { zero: 10_000 }),
    isStrictReconfig: settings.boolean("strict-reconfig-check"),
    learnersMax: settings.clamped("max-learners", { max: 1_000 }),
    isPreVote: settings.boolean("pre-vote"),
    isElectionTickAdvanced: settings.boolean("initial-election-tick-advance"),
    snapshotCatchUpEntries: settings.clamped("snapshot-catchup-entries", { zero: 5_000 }),
    heartbeatIntervalMs,
    electionTimeoutMs: electionTimeoutOf(settings, heartbeatIntervalMs),
    slowApplyMs: settings.durationMs("warning-apply-duration"),
    slowRequestMs: settings.intervalMs("warning-unary-request-duration", 300),
    startDefragBytesMin: startDefragOf(settings),
    isQuotaAlarmClearing: settings.boolean("quota-auto-clear"),
    autoCompaction: parseAutoCompaction(
      settings.choice("auto-compaction-mode"),
      settings.raw("auto-compaction-retention"),
      warnings,
    ),
    compactionThrottle: compactionThrottleOf(settings),
    corruptionChecks: corruptionChecksOf(settings, warnings),
    txnOpsMax: settings.clamped("max-txn-ops", { max: 1_000_000 }),
    requestSizeBytesMax: settings.clamped("max-request-bytes", {
      min: limits.requestSizeBytesMin,
      max: limits.proposalBytesInFlightMax / 2,
    }),
    concurrentStreamsMax:
      settings.integer("max-concurrent-streams", { min: 0, max: streamsMax }) || streamsMax,
    keepalive: keepaliveOf(settings),
    watchProgressIntervalMs: settings.intervalMs("watch-progress-notify-interval", 600_000, 100),
    tls: tlsOf(settings, topology, warnings),
    authentication: authenticationOf(settings, warnings),
    selfSignedYears: settings.clamped("self-signed-cert-validity", { min: 1, max: 100 }),
    ...webAccessOf(settings, topology),
    isMetricsExtensive: isMetricsExtensive(settings),
    isHeaderDebugged: (input.env["GODEBUG"] ?? "").split(",").includes("http2debug=2"),
    failpoints: failpointsOf(input.env),
    tracing: tracingOf(settings),
    auditOutputs: settings.list("audit-log"),
    log: logOf(settings, input.isTerminal === true),
    settings: { ...settings.toLogFields(), "data-dir": dataDir, ...topologyLogFields(topology) },
    // Flags that apply to both client and peer connections are read twice.
    warnings: [...new Set(warnings)],
  };
}

let defaults: Config | undefined;

/**
 * Returns the configuration of a member that has no flags and ample memory, with `overrides` applied. The result does
 * not depend on the process or the host, so tests and the simulator build their settings from it.
 */
export function defaultConfig(overrides: Partial<Config> = {}): Config {
  const memory = { totalBytes: 2 ** 37, heapBytes: 2 ** 36 };
  defaults ??= loadConfig({ flags: {}, env: {}, readFile: () => "", memory });
  return { ...defaults, ...overrides };
}

function keyApiHostsOf(settings: Settings, topology: Topology): string[] {
  const given = settings.isSet("host-whitelist") ? settings.list("host-whitelist") : [];
  return [...memberHostsOf(topology), ...given];
}

function cacheSizeOf(settings: Settings, memory: MemoryBudget, warnings: string[]): number {
  const bounds = { min: limits.storageCacheBytesMin, max: Number.MAX_SAFE_INTEGER };
  const requestedBytes = settings.integer("storage-cache-bytes", bounds);
  const cacheBytes = Math.min(requestedBytes, Math.max(bounds.min, memory.storeBytes));
  if (cacheBytes < requestedBytes && settings.isSet("storage-cache-bytes")) {
    warnings.push(
      `--storage-cache-bytes=${requestedBytes} does not fit in memory, so the cache is limited to ${cacheBytes} bytes. ${memoryAdvice(requestedBytes)}`,
    );
  }
  return cacheBytes;
}

/** Returns the data directory: --data-dir if set, otherwise NAME.metastore in the working directory. */
export function dataDirOf(settings: Settings, name: string): string {
  if (settings.isSet("data-dir")) return settings.text("data-dir");
  // Reject names that would place the directory outside the working directory.
  if (/[/\\\0]/.test(name) || name === "." || name === "..") {
    throw new UsageError(
      `cannot derive a data directory from the member name ${JSON.stringify(name)}`,
      "Set --data-dir, or choose a --name that is a plain file name without slashes.",
    );
  }
  return `${name}.metastore`;
}

function electionTimeoutOf(settings: Settings, heartbeatIntervalMs: number): number {
  const electionTimeoutMs = settings.integer("election-timeout", { min: 1, max: 50_000 });
  if (electionTimeoutMs < 5 * heartbeatIntervalMs) {
    throw new UsageError(
      `--election-timeout[${electionTimeoutMs}ms] should be at least as 5 times as ` +
        `--heartbeat-interval[${heartbeatIntervalMs}ms]`,
      `Set --election-timeout=${5 * heartbeatIntervalMs} or more, or lower --heartbeat-interval.`,
    );
  }
  return electionTimeoutMs;
}

/** Returns whether --metrics is "extensive". As in etcd, every other value selects the basic metrics. */
function isMetricsExtensive(settings: Settings): boolean {
  const level = settings.text("metrics");
  if (level !== "basic" && level !== "extensive")
    settings.warnReplaced("metrics", "is not a known level", "basic");
  return level === "extensive";
}

/**
 * Returns the gRPC keepalive settings from the flags. As in etcd, a value of 0 selects gRPC's defaults, and
 * the server's pings are at least 1 s apart.
 */
function keepaliveOf(settings: Settings): Config["keepalive"] {
  const minTimeMs = settings.intervalMs("grpc-keepalive-min-time", 300_000);
  const intervalMs = settings.durationMs("grpc-keepalive-interval");
  const timeoutMs = settings.durationMs("grpc-keepalive-timeout");
  if (intervalMs === 0 || timeoutMs === 0) return { minTimeMs, intervalMs: 7_200_000, timeoutMs: 20_000 };
  return {
    minTimeMs,
    intervalMs: settings.intervalMs("grpc-keepalive-interval", intervalMs, 1_000),
    timeoutMs,
  };
}

function webAccessOf(
  settings: Settings,
  topology: Topology,
): Pick<
  Config,
  | "hasGateway"
  | "hasConsole"
  | "isGatewayCertificateUser"
  | "corsOrigins"
  | "keyApiCorsOrigins"
  | "hostWhitelist"
  | "keyApiHosts"
> {
  const corsOrigins = settings.list("cors");
  return {
    hasGateway: settings.boolean("enable-grpc-gateway"),
    hasConsole: settings.boolean("ui"),
    isGatewayCertificateUser: settings.boolean("gateway-cert-auth"),
    corsOrigins,
    keyApiCorsOrigins: settings.isSet("cors") ? corsOrigins : [],
    hostWhitelist: settings.list("host-whitelist"),
    keyApiHosts: keyApiHostsOf(settings, topology),
  };
}

function compactionThrottleOf(settings: Settings): Config["compactionThrottle"] {
  const records = settings.clamped("compaction-batch-limit", { isSigned: true });
  return {
    batchRecordsMax: records === 0 ? undefined : records,
    pauseMsMin: settings.durationMs("compaction-sleep-interval"),
  };
}

function startDefragOf(settings: Settings): number | undefined {
  const mebibytes = settings.clamped("bootstrap-defrag-threshold-megabytes", { max: 2 ** 32 });
  return mebibytes === 0 ? undefined : mebibytes * 1_048_576;
}

/**
 * Returns the storage part of the server's configuration: the storage engine, memory budget, cache size and
 * quota.
 */
export function storageOf(
  settings: Settings,
  memory: MemoryBudget,
  warnings: string[],
): Pick<Config, "engine" | "memory" | "cacheSizeBytes" | "quotaBytes"> {
  const engine = settings.choice("storage") === "rocksdb" ? "rocksdb" : "memory";
  const quotaBytes = quotaOf(settings, engine, memory, warnings);
  return { engine, memory, cacheSizeBytes: cacheSizeOf(settings, memory, warnings), quotaBytes };
}

/**
 * Returns the effective quota. As in etcd, 0 selects the default and a negative value disables the quota. A quota that
 * does not fit in memory is capped rather than rejected, so that command lines written for etcd still start.
 */
function quotaOf(settings: Settings, engine: EngineKind, memory: MemoryBudget, warnings: string[]): number {
  const given = settings.clamped("quota-backend-bytes", { min: Number.MIN_SAFE_INTEGER, isSigned: true });
  if (given === 0) return defaultQuotaBytes(engine, memory);
  const requestedBytes = given < 0 ? Number.MAX_SAFE_INTEGER : given;
  const bytesMax = quotaBytesMax(engine, memory);
  if (requestedBytes <= bytesMax) return requestedBytes;
  warnings.push(
    `--quota-backend-bytes=${given} does not fit in memory, so the quota is ${bytesMax} bytes. ` +
      `${memoryAdvice(given < 0 ? 2 * bytesMax : given)} Alternatively, use --storage rocksdb.`,
  );
  return bytesMax;
}

function tlsOf(settings: Settings, topology: Topology, warnings: string[]): TlsConfig | undefined {
  const secureClient = [...topology.clientListeners, ...topology.clientHttpListeners].find((at) => at.isTls);
  const secureMetrics = topology.metricsListeners.find((at) => at.isTls);
  const isUsed = secureClient !== undefined || secureMetrics !== undefined;
  const tls = tlsConfigOf(settings, "client", warnings, isUsed);
  if (tls !== undefined) {
    if (isUsed) return tls;
    warnings.push(
      "a server certificate is configured, but no client or metrics listen URL uses https; client traffic is not encrypted",
    );
    return undefined;
  }
  const hint = "Set --cert-file and --key-file, or use --auto-tls, or listen on an http:// URL.";
  if (secureClient !== undefined) {
    throw new UsageError(
      `TLS key/cert (--cert-file, --key-file) must be provided for client url ${secureClient.url} with HTTPS scheme`,
      hint,
    );
  }
  if (secureMetrics !== undefined) {
    throw new UsageError(
      `client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url ${secureMetrics.url}`,
      hint,
    );
  }
  return undefined;
}
