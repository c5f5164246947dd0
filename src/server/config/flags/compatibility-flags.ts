/**
 * The etcd flags that MetaStore does not implement. They are listed so that a command line written for etcd
 * either starts or fails with a specific reason.
 */

import type { FlagSpec } from "./flag-spec.ts";

/** etcd flags that MetaStore accepts but can safely ignore. */
const ignoredFlags: readonly FlagSpec[] = [
  {
    name: "max-wals",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "5",
    support: "ignored",
    help: "Maximum number of WAL files to retain.",
    reason: "MetaStore deletes a WAL file as soon as a snapshot includes all of its entries",
  },
  {
    name: "unsafe-no-fsync",
    family: "etcd",
    group: "STORAGE",
    type: "boolean",
    default: "false",
    support: "ignored",
    help: "Disable fsync.",
    reason: "MetaStore always syncs writes to disk",
  },
  {
    name: "backend-bbolt-freelist-type",
    family: "etcd",
    group: "STORAGE",
    type: "string",
    default: "map",
    support: "ignored",
    help: "Type of bbolt's free list.",
    reason: "MetaStore does not use bbolt, etcd's storage engine",
  },
  {
    name: "backend-batch-interval",
    family: "etcd",
    group: "STORAGE",
    type: "duration",
    default: "0s",
    support: "ignored",
    help: "Maximum time before bbolt commits a batch.",
    reason: "MetaStore does not use bbolt, etcd's storage engine",
  },
  {
    name: "backend-batch-limit",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "0",
    support: "ignored",
    help: "Maximum number of operations before bbolt commits a batch.",
    reason: "MetaStore does not use bbolt, etcd's storage engine",
  },
  {
    name: "memory-mlock",
    family: "etcd",
    group: "STORAGE",
    type: "boolean",
    default: "false",
    support: "ignored",
    help: "Lock the data in memory.",
    reason: "Node cannot lock its memory; to prevent swapping, set MemorySwapMax=0 in the systemd unit",
  },
  {
    name: "raft-read-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "5s",
    support: "ignored",
    help: "Read timeout of peer connections.",
    reason: "MetaStore uses fixed timeouts for peer connections",
  },
  {
    name: "raft-write-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "5s",
    support: "ignored",
    help: "Write timeout of peer connections.",
    reason: "MetaStore uses fixed timeouts for peer connections",
  },
  {
    name: "downgrade-check-time",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "5s",
    support: "ignored",
    help: "Interval between downgrade status checks.",
    reason: "in-place downgrades are not supported; restore a backup with the older release instead",
  },
  {
    name: "client-cert-file",
    family: "etcd",
    group: "SECURITY",
    type: "string",
    default: "",
    support: "ignored",
    help: "Client certificate of the JSON gateway.",
    reason: "the JSON gateway calls the API within the same process, so it needs no client certificate",
  },
  {
    name: "client-key-file",
    family: "etcd",
    group: "SECURITY",
    type: "string",
    default: "",
    support: "ignored",
    help: "Private key for --client-cert-file.",
    reason: "the JSON gateway calls the API within the same process, so it needs no client key",
  },
  {
    name: "socket-reuse-port",
    family: "etcd",
    group: "LIMITS",
    type: "boolean",
    default: "false",
    support: "ignored",
    help: "Set SO_REUSEPORT on listeners.",
    reason: "Node 20 does not support SO_REUSEPORT",
  },
  {
    name: "socket-reuse-address",
    family: "etcd",
    group: "LIMITS",
    type: "boolean",
    default: "false",
    support: "ignored",
    help: "Set SO_REUSEADDR on listeners.",
    reason: "Node always sets SO_REUSEADDR",
  },
  {
    name: "logger",
    family: "etcd",
    group: "LOGGING",
    type: "string",
    default: "zap",
    support: "ignored",
    help: "Logging library.",
    reason: "MetaStore does not offer a choice of logging library",
  },
  {
    name: "enable-pprof",
    family: "etcd",
    group: "LOGGING",
    type: "boolean",
    default: "false",
    support: "ignored",
    help: "Serve profiles under /debug/pprof.",
    reason: "Go's pprof profiles are not available in Node",
  },
  {
    name: "log-rotation-config-json",
    family: "etcd",
    group: "LOGGING",
    type: "string",
    default: "",
    support: "ignored",
    help: "Log rotation settings.",
    reason: "MetaStore does not rotate logs",
  },
  {
    name: "discovery-keepalive-time",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "2s",
    support: "ignored",
    help: "Keepalive interval for the discovery service.",
    reason: "connections to the discovery service are too short-lived to need keepalive pings",
  },
  {
    name: "discovery-keepalive-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "6s",
    support: "ignored",
    help: "Keepalive timeout for the discovery service.",
    reason: "connections to the discovery service are too short-lived to need keepalive pings",
  },
  {
    name: "discovery-fallback",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "exit",
    support: "ignored",
    help: "What to do if discovery fails.",
    reason: "MetaStore has no proxy mode to fall back to",
  },
];

/**
 * etcd flags that MetaStore rejects. An operator may rely on their effect, so ignoring them would be unsafe.
 */
const unsupportedFlags: readonly FlagSpec[] = [
  {
    name: "enable-log-rotation",
    family: "etcd",
    group: "LOGGING",
    type: "boolean",
    default: "false",
    support: "unsupported",
    help: "Rotate log files.",
    reason:
      "MetaStore does not rotate logs, so the file would grow without limit; log to stderr, or use " +
      "logrotate with copytruncate",
  },
];

/** Flags of early etcd releases, which etcd itself accepts and ignores. */
const legacyFlags: readonly FlagSpec[] = [
  "cluster-active-size",
  "cluster-remove-delay",
  "cluster-sync-interval",
  "config",
  "force",
  "max-result-buffer",
  "max-retry-attempts",
  "peer-heartbeat-interval",
  "peer-election-timeout",
  "retry-interval",
  "snapshot",
  "v",
  "vv",
  "test.coverprofile",
  "test.outputdir",
].map((name) => ({
  name,
  family: "etcd",
  group: "LIMITS",
  // In etcd, these flags take a value only after "=".
  type: "boolean",
  default: "",
  support: "legacy",
  help: "Ignored, as in etcd.",
  reason: "{flag} is ignored: etcd ignores it too",
}));

/** Flags that etcd has deprecated. The warnings start with etcd's own wording. */
const deprecatedFlags: readonly FlagSpec[] = [
  {
    name: "max-snapshots",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "5",
    support: "legacy",
    help: "Maximum number of snapshot files to retain.",
    reason:
      "{flag} is deprecated in 3.6 and will be decommissioned in 3.8: old snapshots are deleted once a newer one " +
      "is durable",
  },
  {
    name: "v2-deprecation",
    family: "etcd",
    group: "STORAGE",
    type: "choice",
    choices: ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"],
    default: "write-only",
    support: "legacy",
    help: "Deprecation stage of etcd's v2 store.",
    reason:
      "{flag} is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input",
  },
];

/** All etcd flags that MetaStore recognizes but does not implement. */
export const compatibilityFlags: readonly FlagSpec[] = [
  ...ignoredFlags,
  ...unsupportedFlags,
  ...legacyFlags,
  ...deprecatedFlags,
];
