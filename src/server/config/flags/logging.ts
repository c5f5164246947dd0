/** The flags for logs, metrics and tracing. */

import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { RawValue } from "../parse/values.ts";
import { type GivenValue, ruleInput, setting } from "./flag-spec.ts";
import {
  asBoolean,
  asChoice,
  asDurationMs,
  asInteger,
  asList,
  asText,
  converted,
  warnReplaced,
} from "./parsers.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";

const LEVEL_NAMES = ["debug", "info", "warn", "error", "panic", "fatal"];

/** Maps each --log-level value that etcd accepts to one of MetaStore's four log levels. */
const levels = new Map<string, LogLevel>([
  ["debug", "debug"],
  ["info", "info"],
  ["warn", "warn"],
  ["warning", "warn"],
  ["error", "error"],
  ["dpanic", "error"],
  ["panic", "error"],
  ["fatal", "error"],
]);

export const loggingFlags = {
  logLevel: ruleInput("log-level", "etcd", "LOGGING", {
    parser: { ...asChoice(LEVEL_NAMES), parse: parseLevel },
    default: "info",
    help: "Minimum severity of the messages to log. panic and fatal are treated as error.",
  }),
  auditOutputs: setting("audit-log", "metastore", "LOGGING", {
    parser: asList,
    help: "Comma-separated destinations of the audit log: file paths, stdout or stderr. API requests, except health checks and successful lease renewals, are logged as JSON lines with the user, address, operation and result, but no values. Files have mode 0600 and are reopened on SIGHUP.",
  }),
  logFormat: ruleInput("log-format", "etcd", "LOGGING", {
    parser: asChoice(["json", "console"]),
    default: "json",
    help:
      "Log format: json, or console for human-readable columns. If not set, console is used when " +
      "logging to a terminal.",
  }),
  logOutputs: ruleInput("log-outputs", "etcd", "LOGGING", {
    parser: converted(asList, (names) => names.map(outputOf)),
    default: "default",
    help: "Comma-separated log destinations: stderr, stdout or file paths. The values default and systemd/journal mean stderr.",
  }),
  slowApplyMs: setting("warning-apply-duration", "etcd", "LOGGING", {
    parser: asDurationMs(),
    default: "100ms",
    help: "Log a warning if applying a command takes longer than this.",
  }),
  slowRequestMs: setting("warning-unary-request-duration", "etcd", "LOGGING", {
    parser: asDurationMs({ zero: 300 }),
    default: "300ms",
    help: "Log a warning if a unary (non-streaming) gRPC request takes longer than this. At most ten such warnings are logged per second.",
  }),
  isMetricsExtensive: setting("metrics", "etcd", "LOGGING", {
    parser: { ...asChoice(["basic", "extensive"]), parse: isExtensive },
    default: "basic",
    help: "Level of detail of the metrics: basic, or extensive to add histograms of gRPC request latency.",
  }),
  backupAgeMsMax: setting("backup-max-age", "metastore", "LOGGING", {
    parser: converted(asDurationMs(), assertBackupAge),
    default: "0",
    help: "Age of the last backup by snapshot save at which the alert MetaStoreBackupStale fires, for example 3h for hourly backups. 0 means that no backups are expected.",
  }),
  enableTracing: ruleInput("enable-distributed-tracing", "etcd", "LOGGING", {
    parser: asBoolean,
    default: "false",
    help:
      "Export request traces to an OpenTelemetry collector. Requires optional packages; if they are " +
      "missing, the startup error shows how to install them.",
  }),
  tracingAddress: ruleInput("distributed-tracing-address", "etcd", "LOGGING", {
    parser: converted(asText, assertCollectorAddress),
    default: "localhost:4317",
    help: "HOST:PORT of the OpenTelemetry collector (OTLP over gRPC).",
  }),
  tracingServiceName: ruleInput("distributed-tracing-service-name", "etcd", "LOGGING", {
    parser: asText,
    default: "etcd",
    help: "Service name to report in traces.",
  }),
  tracingInstanceId: ruleInput("distributed-tracing-instance-id", "etcd", "LOGGING", {
    parser: asText,
    help: "Instance id that identifies this member in traces.",
  }),
  tracingSamplingRate: ruleInput("distributed-tracing-sampling-rate", "etcd", "LOGGING", {
    parser: asInteger({ min: 0, max: 1_000_000 }),
    default: "0",
    help: "Number of requests per million to trace. Requests with a sampled parent span are always traced.",
  }),
};

function parseLevel({ text, source }: RawValue): LogLevel {
  const level = levels.get(text.toLowerCase());
  if (level !== undefined) return level;
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} is not a valid value`,
    `Use one of: ${LEVEL_NAMES.join(", ")}.`,
  );
}

/**
 * Converts an item of --log-outputs to "stderr", "stdout" or a file path. "systemd/journal" becomes "stderr", because
 * systemd sends a service's stderr to the journal.
 */
function outputOf(name: string): string {
  return name === "default" || name === "systemd/journal"
    ? "stderr"
    : name.replace(/^file:\/\/(?:localhost)?(?=\/)/, "");
}

/** Returns whether --metrics is "extensive". As in etcd, every other value selects the basic metrics. */
function isExtensive(value: GivenValue): boolean {
  if (value.text !== "basic" && value.text !== "extensive")
    warnReplaced(value, "is not a known level", "basic");
  return value.text === "extensive";
}

function assertBackupAge(ageMs: number, { text, source }: GivenValue): number {
  if (ageMs <= limits.backupAgeMsMax) return ageMs;
  throw new UsageError(
    `${source}: ${text} is longer than the alert rule can measure`,
    `Use at most ${limits.backupAgeMsMax / 3_600_000}h.`,
  );
}

function assertCollectorAddress(text: string): string {
  const url = `http://${text}`;
  if (URL.canParse(url) && new URL(url).pathname === "/" && /^[^/@]+$/.test(text)) return text;
  throw new UsageError(
    `--distributed-tracing-address: ${JSON.stringify(text)} is not a valid HOST:PORT`,
    "Use the address of a collector that accepts OTLP over gRPC, for example localhost:4317.",
  );
}
