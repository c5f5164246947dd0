/**
 * Declares the `metastore serve` flags for resource limits and storage maintenance. flags.ts merges them into
 * the full flag table.
 */

import { limits } from "../../../lib/limits.ts";
import type { FlagSpec } from "./flag-spec.ts";

/** Flags for the storage quota, snapshots, compaction, corruption checks, and limits on client requests. */
export const limitFlags: readonly FlagSpec[] = [
  {
    name: "quota-auto-clear",
    family: "metastore",
    group: "STORAGE",
    type: "boolean",
    default: "true",
    support: "supported",
    help:
      "Automatically clear a NOSPACE alarm raised by the storage quota once usage falls below 90% of the " +
      "quota.",
  },
  {
    name: "snapshot-count",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "10000",
    support: "supported",
    help:
      "Number of applied log entries after which a snapshot may be taken. The snapshot is deferred while " +
      "the log is small compared with the data, and taken earlier if the log grows very large.",
  },
  {
    name: "bootstrap-defrag-threshold-megabytes",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "0",
    support: "supported",
    help: "Defragment at startup if that would free at least this many MiB. 0 disables it.",
  },
  {
    name: "quota-backend-bytes",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "0",
    support: "supported",
    help:
      "Storage quota in bytes. Exceeding it raises the NOSPACE alarm, which blocks writes that add data. 0 " +
      `selects ${limits.quotaBytes}, and a negative value disables the quota. With --storage memory, the ` +
      "quota is capped at what fits in memory.",
  },
  {
    name: "auto-compaction-mode",
    family: "etcd",
    group: "STORAGE",
    type: "choice",
    choices: ["periodic", "revision"],
    default: "periodic",
    support: "supported",
    help:
      "How to interpret --auto-compaction-retention: as a time (periodic) or as a number of revisions " +
      "(revision).",
  },
  {
    name: "auto-compaction-retention",
    family: "etcd",
    group: "STORAGE",
    type: "string",
    default: "0",
    support: "supported",
    help:
      "Amount of key history to retain: hours or a duration such as 30m in periodic mode, or a number of " +
      "revisions in revision mode. 0 disables automatic compaction.",
  },
  {
    name: "compaction-batch-limit",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "0",
    support: "supported",
    help: "Maximum number of key versions that a compaction examines in one batch. A built-in limit of a few hundred always applies, so this flag can only lower it. 0 selects the built-in limit.",
  },
  {
    name: "compaction-sleep-interval",
    family: "etcd",
    group: "STORAGE",
    type: "duration",
    default: "0s",
    support: "supported",
    help: "Minimum pause between compaction batches. The pause is longer after a slow batch.",
  },
  {
    name: "corrupt-check-time",
    family: "etcd",
    group: "STORAGE",
    type: "duration",
    default: "0s",
    support: "supported",
    help:
      "Interval between corruption checks, in which every member reads and hashes all of its keys. A " +
      "mismatch raises the CORRUPT alarm. 0 disables the checks.",
  },
  {
    name: "compact-hash-check-time",
    family: "etcd",
    group: "STORAGE",
    type: "duration",
    default: "1m",
    support: "supported",
    help:
      "Interval between comparisons of the members' hashes of the latest compaction. Requires " +
      "--feature-gates=CompactHashCheck=true.",
  },
  {
    name: "feature-gates",
    family: "etcd",
    group: "CLUSTER",
    type: "list",
    default: "",
    support: "supported",
    help:
      "Comma-separated etcd feature gates, each as Name=true or Name=false. Two have an effect: " +
      "CompactHashCheck compares the members' hashes after compactions, and InitialCorruptCheck compares " +
      "them before a starting member serves clients.",
  },
  {
    name: "max-txn-ops",
    family: "etcd",
    group: "LIMITS",
    type: "integer",
    default: String(limits.txnOpsMax),
    support: "supported",
    help: "Maximum number of comparisons in a transaction, and of operations in each of its two branches.",
  },
  {
    name: "max-request-bytes",
    family: "etcd",
    group: "LIMITS",
    type: "integer",
    default: String(limits.requestSizeBytesMax),
    support: "supported",
    help: "Maximum size of a write request, in bytes. Read requests may be up to 512 KiB larger.",
  },
  {
    name: "max-concurrent-streams",
    family: "etcd",
    group: "LIMITS",
    type: "integer",
    default: "65536",
    support: "supported",
    help:
      "Maximum number of concurrent gRPC requests and streams on one client connection. Unlike in etcd, the " +
      "default is not unlimited.",
  },
  {
    name: "grpc-keepalive-min-time",
    family: "etcd",
    group: "LIMITS",
    type: "duration",
    default: "5s",
    support: "supported",
    help: "Minimum interval between a client's keepalive pings while it has a request or stream open; otherwise the minimum is 2h. A client that keeps pinging more often is disconnected.",
  },
  {
    name: "grpc-keepalive-interval",
    family: "etcd",
    group: "LIMITS",
    type: "duration",
    default: "2h",
    support: "supported",
    help: "Interval between checks for idle client connections, which the server then pings. The checks run at least once a minute, even if this is longer.",
  },
  {
    name: "grpc-keepalive-timeout",
    family: "etcd",
    group: "LIMITS",
    type: "duration",
    default: "20s",
    support: "supported",
    help: "Time to wait for the response to a keepalive ping before closing the connection.",
  },
  {
    name: "watch-progress-notify-interval",
    family: "etcd",
    group: "LIMITS",
    type: "duration",
    default: "0s",
    support: "supported",
    help:
      "Interval between progress notifications to idle watchers that request them. A value below 100ms is raised to 100ms; 0 " +
      "selects 10m.",
  },
];
