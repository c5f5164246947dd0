import { UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { isHeaderDebugOn } from "../api/index.ts";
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
import { type TlsConfig, tlsConfigOf } from "./sections/tls.ts";
import { memberHostsOf, type Topology, topologyOf } from "./sections/topology.ts";
import { type TracingConfig, tracingOf } from "./sections/tracing.ts";

/** Everything that `metastore serve` can be told, checked. Times in milliseconds, sizes in bytes. */
export interface Config extends Topology {
  readonly dataDir: string;
  readonly engine: EngineKind;
  /** Undefined: the flags name the members. */
  readonly discovery: Discovery | undefined;
  /** Undefined: the flags name the members, or `discovery` does. */
  readonly srvDiscovery: SrvDiscovery | undefined;
  /** What an engine on disk keeps in memory. */
  readonly cacheSizeBytes: number;
  /** The majority of the members is lost: this one goes on alone. */
  readonly isForcedAlone: boolean;
  readonly snapshotCount: number;
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** An entry that takes longer to apply is logged. */
  readonly slowApplyMs: number;
  /** A call that takes longer to answer is logged. */
  readonly slowRequestMs: number;
  /** Defragment at start when so much would come back; undefined: never. */
  readonly startDefragBytesMin: number | undefined;
  readonly memory: MemoryBudget;
  /** The effective quota. Number.MAX_SAFE_INTEGER if it is disabled, which only RocksDB allows. */
  readonly quotaBytes: number;
  /** Whether the NOSPACE alarm goes by itself when there is room again. */
  readonly isQuotaAlarmClearing: boolean;
  readonly autoCompaction: AutoCompaction;
  /** Makes compactions gentler than they are by themselves. */
  readonly compactionPace: { readonly batchRecordsMax: number | undefined; readonly restMsMin: number };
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
  /** Undefined when no listener has https. */
  readonly tls: TlsConfig | undefined;
  /** How long certificates that the member makes for itself are good for, in years. */
  readonly selfSignedYears: number;
  readonly authentication: AuthenticationConfig;
  /** Whether the etcd API is served as JSON too. */
  readonly hasGateway: boolean;
  /** For the client and metrics listeners. */
  readonly corsOrigins: readonly string[];
  /** For the key API on --port: empty unless --cors was given, since its writes need no token. */
  readonly keyApiCorsOrigins: readonly string[];
  readonly hostWhitelist: readonly string[];
  /** Names by which the key API may be called: those of this member, as far as its flags tell, and --host-whitelist. */
  readonly keyApiHosts: readonly string[];
  readonly isMetricsExtensive: boolean;
  /** How each call names itself goes to stderr (GODEBUG=http2debug=2, as with programs in Go). */
  readonly isHeaderDebugged: boolean;
  /** Undefined unless the environment asks for them. */
  readonly failpoints: FailpointConfig | undefined;
  readonly tracing: TracingConfig | undefined;
  readonly log: LogConfig;
  /** Where every call is written down: "stderr", "stdout" or paths of files; none: nowhere. */
  readonly auditOutputs: readonly string[];
  /** The flags that count, by name: to be logged at start. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** What was ignored or has no effect, one sentence each: to be logged at start. */
  readonly warnings: readonly string[];
}

export interface LogConfig {
  readonly level: "debug" | "info" | "warn" | "error";
  readonly format: "json" | "console";
  /** "stderr", "stdout" or paths of files. */
  readonly outputs: readonly string[];
}

const progressIntervalDefaultMs = 600_000;

/**
 * Command line, environment and configuration file as one checked Config (issue 2, point 7; etcd flags.md sections 1
 * and 2). Throws UsageError, with a hint, for the first thing that is wrong.
 */
export function loadConfig(input: ConfigInput): Config {
  const resolved = resolveValues(input);
  const warnings = [...resolved.warnings];
  const settings = new Settings(resolved.values);
  const topology = topologyOf(settings, warnings);
  const heartbeatIntervalMs = settings.integer("heartbeat-interval", { min: 1, max: 10_000 });
  const watchProgressIntervalMs = watchProgressIntervalOf(settings);
  return {
    ...topology,
    discovery: discoveryOf(settings),
    srvDiscovery: srvDiscoveryOf(settings),
    dataDir: dataDirOf(settings, topology.name),
    ...storageOf(settings, memoryBudgetOf(input.memory ?? availableMemory()), warnings),
    isForcedAlone: settings.boolean("force-new-cluster"),
    snapshotCount: settings.integer("snapshot-count", { min: 1, max: Number.MAX_SAFE_INTEGER }),
    heartbeatIntervalMs,
    electionTimeoutMs: electionTimeoutOf(settings, heartbeatIntervalMs),
    slowApplyMs: settings.durationMs("warning-apply-duration"),
    slowRequestMs: settings.durationMs("warning-unary-request-duration"),
    startDefragBytesMin: startDefragOf(settings),
    isQuotaAlarmClearing: settings.boolean("quota-auto-clear"),
    autoCompaction: parseAutoCompaction(
      settings.choice("auto-compaction-mode"),
      settings.raw("auto-compaction-retention"),
    ),
    compactionPace: compactionPaceOf(settings),
    corruptionChecks: corruptionChecksOf(settings, warnings),
    txnOpsMax: settings.integer("max-txn-ops", { min: 1, max: 1_000_000 }),
    requestSizeBytesMax: settings.integer("max-request-bytes", {
      min: limits.requestSizeBytesMin,
      max: limits.proposalBytesInFlightMax / 2,
    }),
    concurrentStreamsMax: settings.integer("max-concurrent-streams", { min: 1, max: 4_294_967_295 }),
    keepalive: keepaliveOf(settings),
    watchProgressIntervalMs,
    tls: tlsOf(settings, topology, warnings),
    authentication: authenticationOf(settings),
    selfSignedYears: settings.integer("self-signed-cert-validity", { min: 1, max: 100 }),
    ...webAccessOf(settings, topology),
    isMetricsExtensive: settings.choice("metrics") === "extensive",
    isHeaderDebugged: isHeaderDebugOn(input.env["GODEBUG"]),
    failpoints: failpointsOf(input.env),
    tracing: tracingOf(settings),
    auditOutputs: settings.list("audit-log"),
    log: logOf(settings, input.isTerminal === true),
    settings: settings.shown(),
    warnings,
  };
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
      `--storage-cache-bytes=${requestedBytes} does not fit in memory, so the cache is ${cacheBytes} bytes. ` +
        memoryAdvice(requestedBytes),
    );
  }
  return cacheBytes;
}

/** Where the member keeps its data. */
export function dataDirOf(settings: Settings, name: string): string {
  if (settings.isSet("data-dir")) return settings.text("data-dir");
  // The name becomes a path here; one that leaves the working directory would put data where nobody looks.
  if (/[/\\\0]/.test(name) || name === "." || name === "..") {
    throw new UsageError(
      `the name ${JSON.stringify(name)} cannot name a data directory`,
      "add --data-dir, or choose a name without slashes",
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
      `write --election-timeout=${5 * heartbeatIntervalMs} or more`,
    );
  }
  return electionTimeoutMs;
}

function watchProgressIntervalOf(settings: Settings): number {
  const intervalMs = settings.durationMs("watch-progress-notify-interval");
  if (intervalMs !== 0 && intervalMs < 100) {
    throw new UsageError(
      "--watch-progress-notify-interval is below 100ms",
      "write 100ms or more, or 0 for the default of 10m",
    );
  }
  return intervalMs === 0 ? progressIntervalDefaultMs : intervalMs;
}

function keepaliveOf(settings: Settings): Config["keepalive"] {
  return {
    minTimeMs: settings.durationMs("grpc-keepalive-min-time"),
    intervalMs: settings.durationMs("grpc-keepalive-interval"),
    timeoutMs: settings.durationMs("grpc-keepalive-timeout"),
  };
}

function webAccessOf(
  settings: Settings,
  topology: Topology,
): Pick<Config, "hasGateway" | "corsOrigins" | "keyApiCorsOrigins" | "hostWhitelist" | "keyApiHosts"> {
  const corsOrigins = settings.list("cors");
  return {
    hasGateway: settings.boolean("enable-grpc-gateway"),
    corsOrigins,
    keyApiCorsOrigins: settings.isSet("cors") ? corsOrigins : [],
    hostWhitelist: settings.list("host-whitelist"),
    keyApiHosts: keyApiHostsOf(settings, topology),
  };
}

function compactionPaceOf(settings: Settings): Config["compactionPace"] {
  const records = settings.integer("compaction-batch-limit", { min: 0, max: Number.MAX_SAFE_INTEGER });
  return {
    batchRecordsMax: records === 0 ? undefined : records,
    restMsMin: settings.durationMs("compaction-sleep-interval"),
  };
}

function startDefragOf(settings: Settings): number | undefined {
  const mebibytes = settings.integer("bootstrap-defrag-threshold-megabytes", { min: 0, max: 2 ** 32 });
  return mebibytes === 0 ? undefined : mebibytes * 1_048_576;
}

/** Returns the storage engine and the limits that the settings select. */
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
  const given = settings.integer("quota-backend-bytes", {
    min: Number.MIN_SAFE_INTEGER,
    max: Number.MAX_SAFE_INTEGER,
  });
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
  const tls = tlsConfigOf(settings, "client", warnings);
  const secureClient = [...topology.clientListeners, ...topology.clientHttpListeners].find((at) => at.isTls);
  const secureMetrics = topology.metricsListeners.find((at) => at.isTls);
  if (tls !== undefined) {
    if (secureClient !== undefined || secureMetrics !== undefined) return tls;
    warnings.push("a certificate is given but no URL to listen on has https: traffic is not encrypted");
    return undefined;
  }
  const hint = "add --cert-file and --key-file, or --auto-tls, or listen on http://";
  if (secureClient !== undefined) {
    throw new UsageError(
      `TLS key/cert (--cert-file, --key-file) must be provided for client url ${secureClient.url} with HTTPS scheme`,
      hint,
    );
  }
  if (secureMetrics !== undefined) {
    throw new UsageError(
      "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url " +
        secureMetrics.url,
      hint,
    );
  }
  return undefined;
}

/** `isTerminal`: somebody reads stderr as it comes. */
function logOf(settings: Settings, isTerminal: boolean): LogConfig {
  const level = settings.choice("log-level");
  const outputs = settings.list("log-outputs").map((output) => (output === "default" ? "stderr" : output));
  const isForPeople = settings.isSet("log-format")
    ? settings.choice("log-format") === "console"
    : isTerminal && outputs.every((output) => output === "stderr");
  return {
    level: level === "debug" || level === "info" || level === "warn" ? level : "error",
    format: isForPeople ? "console" : "json",
    outputs: outputs.length === 0 ? ["stderr"] : [...new Set(outputs)],
  };
}
