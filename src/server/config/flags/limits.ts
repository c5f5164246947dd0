/** The flags for the storage quota, snapshots, compaction, corruption checks, and limits on client requests. */

import { DEFAULT_RETENTION, parseRetention } from "../../../history/change-files/index.ts";
import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { parseBoolean, parseSize } from "../../../lib/settings.ts";
import { type GivenValue, ruleInput, setting } from "./flag-spec.ts";
import {
  asBoolean,
  asChoice,
  asClampedInteger,
  asDurationMs,
  asInteger,
  asList,
  asSize,
  asText,
  converted,
} from "./parsers.ts";

/** The largest stream limit that HTTP/2 can express. As in etcd, --max-concurrent-streams=0 selects it. */
const STREAMS_MAX = 4_294_967_295;

const supportedGates = ["CompactHashCheck", "InitialCorruptCheck"];
/**
 * The names that etcd accepts in --feature-gates. MetaStore accepts them all, but implements only CompactHashCheck
 * and InitialCorruptCheck. The gate AllAlpha turns on both, unless they are set individually.
 */
const featureGates = [
  ...supportedGates,
  "FastLeaseKeepAlive",
  "LeaseCheckpoint",
  "LeaseCheckpointPersist",
  "PriorityRequest",
  "SetMemberLocalAddr",
  "StopGRPCServiceOnDefrag",
  "TxnModeWriteWithSharedBuffer",
  "AllAlpha",
  "AllBeta",
];

export const limitFlags = {
  isQuotaAlarmClearing: setting("quota-auto-clear", "metastore", "STORAGE", {
    parser: asBoolean,
    default: "true",
    help:
      "Automatically clear a NOSPACE alarm raised by the storage quota once usage falls below 90% of the " +
      "quota.",
  }),
  snapshotCount: setting("snapshot-count", "etcd", "STORAGE", {
    parser: asClampedInteger({ zero: 10_000 }),
    default: "10000",
    help:
      "Number of applied log entries after which a snapshot may be taken. The snapshot is deferred while " +
      "the log is small compared with the data, and taken earlier if the log grows very large.",
  }),
  startDefragBytesMin: setting("bootstrap-defrag-threshold-megabytes", "etcd", "STORAGE", {
    parser: converted(asClampedInteger({ max: 2 ** 32 }), (mebibytes) => mebibytes * 1_048_576 || undefined),
    default: "0",
    help: "Defragment at startup if that would free at least this many MiB. 0 disables it.",
  }),
  quotaBackendBytes: ruleInput("quota-backend-bytes", "etcd", "STORAGE", {
    parser: asSize(asClampedInteger({ min: Number.MIN_SAFE_INTEGER, isSigned: true })),
    default: "0",
    help:
      "Storage quota, in bytes or as a size such as 8GiB. Exceeding it raises the NOSPACE alarm, which blocks writes that add data. 0 " +
      `selects ${limits.quotaBytes}, and a negative value disables the quota. With --storage memory, the ` +
      "quota is capped at what fits in memory.",
  }),
  autoCompactionMode: ruleInput("auto-compaction-mode", "etcd", "STORAGE", {
    parser: asChoice(["periodic", "revision"]),
    default: "periodic",
    help:
      "How to interpret --auto-compaction-retention: as a time (periodic) or as a number of revisions " +
      "(revision).",
  }),
  autoCompactionRetention: ruleInput("auto-compaction-retention", "etcd", "STORAGE", {
    parser: asText,
    help:
      "Amount of key history to retain in the store: hours or a duration such as 30m in periodic mode, or a number of " +
      "revisions in revision mode. If it is not set, the older history is compacted when it nears the storage quota. " +
      "0 disables automatic compaction, and is the default under the name etcd.",
  }),
  changeLogRetentionMs: ruleInput("change-log-retention", "metastore", "STORAGE", {
    parser: converted(asText, (text, { source }) => parseRetention(text, source)),
    default: DEFAULT_RETENTION,
    help:
      "How long the change log keeps the changes that compactions remove, so that they can be listed and undone. The " +
      "hashes of replaced passwords are kept as long. Use a duration such as 12h or 90d. 0 turns the log off and deletes " +
      "its files. It is the default under the name etcd, unless the data directory has a change log.",
  }),
  changeLogBytesMax: ruleInput("change-log-max-size", "metastore", "STORAGE", {
    parser: converted(asText, (text, { source }) => (text === "" ? undefined : parseSize(text, source))),
    help:
      "Size at which the change log thins the values of busy keys and then deletes its oldest files, such as 500MB or 20GiB. " +
      "Defaults to 4GiB or a tenth of the " +
      "file system, whichever is less. The log also shrinks when the disk runs low.",
  }),
  changeLogExclude: ruleInput("change-log-exclude", "metastore", "STORAGE", {
    parser: asList,
    help:
      "Comma-separated prefixes whose changes the change log does not keep, such as /registry/leases/. They can be " +
      "undone only until the next compaction. Use the same value on all members. The member remembers them, and an empty " +
      "value of the flag clears them.",
  }),
  compactionBatchRecordsMax: setting("compaction-batch-limit", "etcd", "STORAGE", {
    parser: converted(asClampedInteger({ isSigned: true }), (records) => records || undefined),
    default: "0",
    help: "Maximum number of key versions that a compaction examines in one batch. A built-in limit of a few thousand always applies, so this flag can only lower it. 0 selects the built-in limit.",
  }),
  compactionPauseMsMin: setting("compaction-sleep-interval", "etcd", "STORAGE", {
    parser: asDurationMs(),
    default: "0s",
    help: "Pause between compaction batches. With 0s, a compaction uses the time that requests leave.",
  }),
  corruptCheckTimeMs: ruleInput("corrupt-check-time", "etcd", "STORAGE", {
    parser: asDurationMs(),
    default: "0s",
    help:
      "Interval between corruption checks, in which every member reads and hashes all of its keys. A " +
      "mismatch raises the CORRUPT alarm. 0 disables the checks.",
  }),
  compactHashCheckTimeMs: ruleInput("compact-hash-check-time", "etcd", "STORAGE", {
    parser: converted(asDurationMs(), assertCheckInterval),
    default: "1m",
    help:
      "Interval between comparisons of the members' hashes of the latest compaction. Requires " +
      "--feature-gates=CompactHashCheck=true.",
  }),
  featureGates: ruleInput("feature-gates", "etcd", "CLUSTER", {
    parser: converted(asList, parseGates),
    help:
      "Comma-separated etcd feature gates, each as Name=true or Name=false. Two have an effect: " +
      "CompactHashCheck compares the members' hashes after compactions, and InitialCorruptCheck compares " +
      "them before a starting member serves clients.",
  }),
  txnOpsMax: setting("max-txn-ops", "etcd", "LIMITS", {
    parser: asClampedInteger({ max: 1_000_000 }),
    default: String(limits.txnOpsMax),
    help: "Maximum number of comparisons in a transaction, and of operations in each of its two branches.",
  }),
  requestSizeBytesMax: setting("max-request-bytes", "etcd", "LIMITS", {
    parser: asSize(asClampedInteger({ min: limits.requestSizeBytesMin, max: limits.valueBytesMax })),
    default: String(limits.requestSizeBytesMax),
    help: "Maximum size of a write request, in bytes or as a size such as 4MiB. Read requests may be up to 512 KiB larger.",
  }),
  concurrentStreamsMax: setting("max-concurrent-streams", "etcd", "LIMITS", {
    parser: converted(asInteger({ min: 0, max: STREAMS_MAX }), (streams) => streams || STREAMS_MAX),
    default: "65536",
    help:
      "Maximum number of concurrent gRPC requests and streams on one client connection. Unlike in etcd, the " +
      "default is not unlimited.",
  }),
  keepaliveMinTimeMs: ruleInput("grpc-keepalive-min-time", "etcd", "LIMITS", {
    parser: asDurationMs({ zero: 300_000 }),
    default: "5s",
    help: "Minimum interval between a client's keepalive pings while it has a request or stream open; otherwise the minimum is 2h. A client that keeps pinging more often is disconnected. This applies only to connections without TLS.",
  }),
  keepaliveIntervalMs: ruleInput("grpc-keepalive-interval", "etcd", "LIMITS", {
    parser: asDurationMs(),
    default: "2h",
    help: "Interval between checks for idle client connections, which the server then pings. The checks run at least once a minute, even if this is longer.",
  }),
  keepaliveTimeoutMs: ruleInput("grpc-keepalive-timeout", "etcd", "LIMITS", {
    parser: asDurationMs(),
    default: "20s",
    help: "Time to wait for the response to a keepalive ping before closing the connection.",
  }),
  watchProgressIntervalMs: setting("watch-progress-notify-interval", "etcd", "LIMITS", {
    parser: asDurationMs({ zero: 600_000, min: 100 }),
    default: "0s",
    help:
      "Interval between progress notifications to idle watchers that request them. A value below 100ms is raised to 100ms; 0 " +
      "selects 10m.",
  }),
};

function assertCheckInterval(intervalMs: number): number {
  if (intervalMs > 0) return intervalMs;
  throw new UsageError("--compact-hash-check-time must be greater than 0", "Use a duration such as 1m.");
}

/** Returns which of the implemented gates are on. Throws UsageError for a gate that etcd does not know either. */
function parseGates(items: readonly string[], { warnings }: GivenValue) {
  const gates = new Map(items.map(readGate));
  for (const name of gates.keys()) {
    if (!supportedGates.includes(name) && name !== "AllAlpha")
      warnings.push(`--feature-gates: ${name} has no effect in MetaStore`);
  }
  const isOn = (name: string): boolean => gates.get(name) ?? gates.get("AllAlpha") ?? false;
  return {
    hasInitialCorruptCheck: isOn("InitialCorruptCheck"),
    hasCompactHashCheck: isOn("CompactHashCheck"),
  };
}

function readGate(text: string): [name: string, isOn: boolean] {
  const [, name = "", value = ""] = /^(\w+)\s*=\s*(.*)$/.exec(text) ?? [];
  const isOn = parseBoolean(value);
  if (isOn === undefined) {
    throw new UsageError(
      `--feature-gates: ${JSON.stringify(text)} is malformed`,
      "Use Name=true or Name=false.",
    );
  }
  if (!featureGates.includes(name)) {
    throw new UsageError(
      `--feature-gates: unrecognized feature gate: ${name}`,
      `Known feature gates: ${featureGates.join(", ")}.`,
    );
  }
  return [name, isOn];
}
