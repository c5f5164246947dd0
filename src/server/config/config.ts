/**
 * Builds the validated configuration of `metastore serve` from flags, environment variables and the config
 * file.
 */

import type { ChangeLogSettings } from "../../history/change-files/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { OriginPolicy } from "../../lib/origin-check.ts";
import { flags, type Settings } from "./flags/flags.ts";
import type { LogLevel } from "./flags/logging.ts";
import { atLeastMs } from "./flags/parsers.ts";
import { availableMemory } from "./memory-budget.ts";
import { FlagValues } from "./parse/flag-values.ts";
import type { ConfigInput } from "./parse/sources.ts";
import { assertNoRestoreRequested, type RootPassword, rootPasswordOf } from "./sections/bitnami.ts";
import { type Discovery, discoveryOf, type SrvDiscovery, srvDiscoveryOf } from "./sections/discovery.ts";
import {
  type AutoCompaction,
  autoCompactionOf,
  type CorruptionChecks,
  changeLogOf,
  corruptionChecksOf,
  dataDirOf,
  type EtcdLocations,
  etcdLocationsOf,
  type StorageLimits,
  storageLimitsOf,
  warnAboutLoweredDefaults,
} from "./sections/storage.ts";
import { type TlsConfig, tlsConfigOf } from "./sections/tls.ts";
import { memberHostsOf, type Topology, topologyLogFields, topologyOf } from "./sections/topology.ts";

/**
 * The validated configuration of a member. Times are in milliseconds and sizes in bytes. `Settings` has a field for
 * each flag that stands alone. The other fields are the results of rules that combine several inputs.
 */
export interface Config extends Settings, Topology, StorageLimits {
  readonly dataDir: string;
  readonly etcdLocations: EtcdLocations;
  /** False if `dataDir` follows from the member's name. */
  readonly isDataDirGiven: boolean;
  /** The password from ETCD_ROOT_PASSWORD or its variants. With it, the member serves clients only with authentication. */
  readonly rootPassword: RootPassword | undefined;
  /** Settings for discovery through another cluster. Undefined without --discovery-endpoints. */
  readonly discovery: Discovery | undefined;
  /** Settings for discovery through DNS. Undefined without --discovery-srv. */
  readonly srvDiscovery: SrvDiscovery | undefined;
  readonly autoCompaction: AutoCompaction;
  readonly changeLog: ChangeLogSettings;
  readonly corruptionChecks: CorruptionChecks;
  /** Maximum size of a gRPC request message: --max-request-bytes plus an allowance for overhead. */
  readonly messageBytesMax: number;
  readonly keepalive: { readonly minTimeMs: number; readonly intervalMs: number; readonly timeoutMs: number };
  /** TLS settings for client connections. Undefined if no client or metrics listener uses TLS. */
  readonly tls: TlsConfig | undefined;
  /** The web pages and host names that the HTTP listeners accept (--cors, --host-whitelist). */
  readonly originPolicy: OriginPolicy;
  /**
   * Whether to print the headers of HTTP/2 requests on the gRPC port to stderr. Enabled by
   * GODEBUG=http2debug=2, as in Go programs.
   */
  readonly isHeaderDebugged: boolean;
  /** Failpoint settings. Undefined unless GOFAIL_HTTP or GOFAIL_FAILPOINTS is set. */
  readonly failpoints: FailpointConfig | undefined;
  readonly tracing: TracingConfig | undefined;
  readonly log: LogConfig;
  /**
   * The value of each server flag, by flag name, including defaults. Some flags, such as unsupported ones,
   * are left out. The values are logged at startup if the log format is JSON.
   */
  readonly settings: Readonly<Record<string, unknown>>;
  /** Warnings about the settings, for example that a flag has no effect. Logged at startup. */
  readonly warnings: readonly string[];
}

interface LogConfig {
  /** True if the user chose the log format explicitly, with a flag, an environment variable or the config file. */
  readonly isFormatSet: boolean;
  readonly level: LogLevel;
  readonly format: "json" | "console";
  /** Log destinations: "stderr", "stdout" or file paths. */
  readonly outputs: readonly string[];
}

/** Settings for exporting request traces with OpenTelemetry. */
export interface TracingConfig {
  /** HOST:PORT of a collector that accepts OTLP over gRPC. */
  readonly address: string;
  readonly serviceName: string;
  /** Identifies this member in traces. Empty if unset. */
  readonly instanceId: string;
  /**
   * Number of requests per million that start a new trace. Requests with a sampled parent span are always
   * traced.
   */
  readonly samplesPerMillion: number;
}

/**
 * Settings for fault injection in tests. They come only from the environment, so that operators do not come
 * across them among the flags.
 */
export interface FailpointConfig {
  /** Address of the HTTP endpoint that sets failpoints. Undefined if there is no endpoint. */
  readonly address: { readonly host: string; readonly port: number } | undefined;
  /** Failpoints that are enabled at startup, in the notation of GOFAIL_FAILPOINTS. */
  readonly terms: string;
}

/**
 * Merges the command line, the environment and the config file into a validated Config.
 *
 * @throws UsageError for the first invalid setting, with a hint on how to fix it.
 */
export function loadConfig(input: ConfigInput): Config {
  const values = new FlagValues(input);
  // deploy/docker/entrypoint.sh sets this variable.
  const isImageDefault = input.env["METASTORE_IN_CONTAINER"] === "1";
  const topology = topologyOf(values, isImageDefault);
  // bin/run.js sets this variable under the name etcd. The image's entry point uses that name without asking for etcd's behaviour.
  const isEtcd = input.env["METASTORE_AS_ETCD"] === "1" && !isImageDefault;
  const settings = values.settings();
  assertConsistent(settings, topology);
  assertNoRestoreRequested(input);
  const dataDir = dataDirOf(values, topology.name);
  const changeLog = changeLogOf(values, isEtcd, input.hasChangeLog?.(dataDir) ?? false);
  const storageLimits = storageLimitsOf(values, input.memory ?? availableMemory());
  const autoCompaction = autoCompactionOf(values, isEtcd);
  warnAboutLoweredDefaults(values, storageLimits, autoCompaction);
  return {
    ...settings,
    ...topology,
    dataDir,
    isDataDirGiven: values.isSet(flags.dataDir),
    etcdLocations: etcdLocationsOf(values, topology.name, isImageDefault),
    rootPassword: rootPasswordOf(input, settings),
    discovery: discoveryOf(values),
    srvDiscovery: srvDiscoveryOf(values),
    ...storageLimits,
    autoCompaction,
    changeLog,
    corruptionChecks: corruptionChecksOf(values),
    messageBytesMax: settings.requestSizeBytesMax + limits.grpcOverheadBytes,
    keepalive: keepaliveOf(values),
    tls: tlsOf(values, topology),
    originPolicy: {
      // A browser omits the default port, which etcd's flag requires.
      origins: settings.corsOrigins.map((each) =>
        /^https?:/i.test(each) && URL.canParse(each) ? new URL(each).origin : each,
      ),
      hosts: [
        ...memberHostsOf(topology),
        ...(values.isSet(flags.hostWhitelist) ? settings.hostWhitelist : []),
      ],
      isHostAlwaysChecked: !settings.hostWhitelist.includes("*"),
    },
    isHeaderDebugged: (input.env["GODEBUG"] ?? "").split(",").includes("http2debug=2"),
    failpoints: failpointsOf(input.env),
    tracing: tracingOf(values),
    log: logOf(values, input.isTerminal === true),
    settings: {
      ...values.toLogFields(),
      "data-dir": dataDir,
      ...(changeLog.retentionMs === 0 && { "change-log-retention": "0" }),
      ...topologyLogFields(topology),
    },
    // A flag that is read twice warns twice.
    warnings: [...new Set(values.warnings)],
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

/** Throws UsageError if two settings contradict each other. */
function assertConsistent(settings: Settings, { clientListeners }: Topology): void {
  const { electionTimeoutMs, heartbeatIntervalMs } = settings;
  if (electionTimeoutMs < 5 * heartbeatIntervalMs) {
    throw new UsageError(
      `--election-timeout[${electionTimeoutMs}ms] should be at least as 5 times as ` +
        `--heartbeat-interval[${heartbeatIntervalMs}ms]`,
      `Set --election-timeout=${5 * heartbeatIntervalMs} or more, or lower --heartbeat-interval.`,
    );
  }
  if (settings.initialAdmin !== undefined && !settings.isCertificateUser) {
    throw new UsageError(
      "--initial-admin needs --client-cert-auth, because the administrator has no password",
      "Add --client-cert-auth, or remove --initial-admin.",
    );
  }
  if (settings.initialAdmin !== undefined && !clientListeners.some((at) => at.isTls)) {
    throw new UsageError(
      "--initial-admin needs an https client URL, because the administrator authenticates with a certificate",
      "Use https in --listen-client-urls, or remove --initial-admin.",
    );
  }
  if (settings.isGatewayCertificateUser && !settings.isCertificateUser) {
    throw new UsageError(
      "--gateway-cert-auth needs --client-cert-auth",
      "Add --client-cert-auth, or remove --gateway-cert-auth.",
    );
  }
}

/**
 * Returns the gRPC keepalive settings from the flags. As in etcd, a value of 0 selects gRPC's defaults, and
 * the server's pings are at least 1 s apart.
 */
function keepaliveOf(values: FlagValues): Config["keepalive"] {
  const minTimeMs = values.get(flags.keepaliveMinTimeMs);
  const intervalMs = values.get(flags.keepaliveIntervalMs);
  const timeoutMs = values.get(flags.keepaliveTimeoutMs);
  if (intervalMs === 0 || timeoutMs === 0) return { minTimeMs, intervalMs: 7_200_000, timeoutMs: 20_000 };
  return {
    minTimeMs,
    intervalMs: atLeastMs(1_000, intervalMs, values.raw(flags.keepaliveIntervalMs)),
    timeoutMs,
  };
}

function tlsOf(values: FlagValues, topology: Topology): TlsConfig | undefined {
  const secureClient = [...topology.clientListeners, ...topology.clientHttpListeners].find((at) => at.isTls);
  const secureMetrics = topology.metricsListeners.find((at) => at.isTls);
  const isUsed = secureClient !== undefined || secureMetrics !== undefined;
  const tls = tlsConfigOf(values, "client", isUsed);
  if (tls !== undefined) {
    if (isUsed) return tls;
    values.warnings.push(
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

/** Without --log-format, the console format is used if all output goes to a terminal's stderr. */
function logOf(values: FlagValues, isTerminal: boolean): LogConfig {
  const level = values.get(flags.logLevel);
  const outputs = values.get(flags.logOutputs);
  const isConsole = values.isSet(flags.logFormat)
    ? values.get(flags.logFormat) === "console"
    : isTerminal && outputs.every((output) => output === "stderr");
  return {
    level,
    format: isConsole ? "console" : "json",
    isFormatSet: values.isSet(flags.logFormat),
    outputs: outputs.length === 0 ? ["stderr"] : [...new Set(outputs)],
  };
}

/** Returns the tracing settings, or undefined if tracing is disabled. */
function tracingOf(values: FlagValues): TracingConfig | undefined {
  if (!values.get(flags.enableTracing)) return undefined;
  return {
    address: values.get(flags.tracingAddress),
    serviceName: values.get(flags.tracingServiceName),
    instanceId: values.get(flags.tracingInstanceId),
    samplesPerMillion: values.get(flags.tracingSamplingRate),
  };
}

/**
 * Reads gofail's GOFAIL_HTTP and GOFAIL_FAILPOINTS variables. Returns undefined if neither is set. Throws
 * UsageError for an invalid address.
 */
function failpointsOf(env: Readonly<Record<string, string | undefined>>): FailpointConfig | undefined {
  const { GOFAIL_HTTP: address = "", GOFAIL_FAILPOINTS: terms = "" } = env;
  if (address === "" && terms === "") return undefined;
  const match = /^(.*):(\d+)$/.exec(address);
  if (address !== "" && match === null)
    throw new UsageError(
      `GOFAIL_HTTP: ${JSON.stringify(address)} is not a valid HOST:PORT`,
      "Set GOFAIL_HTTP to an address such as 127.0.0.1:22381.",
    );
  return { address: match === null ? undefined : { host: match[1]!, port: Number(match[2]) }, terms };
}
