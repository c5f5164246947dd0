import type { FlagSpec, FlagSupport, FlagType } from "./flag-spec.ts";

function flag(
  support: FlagSupport,
  group: FlagSpec["group"],
  name: string,
  type: FlagType,
  fallback: string,
  help: string,
  reason: string,
): FlagSpec {
  return { name, family: "etcd", type, default: fallback, help, group, support, reason };
}

const ownPeerTimeouts = "connections of members have time-outs of their own here";
const noSelfCall = "the JSON gateway calls the member without a connection";
const noBolt = "the storage engine is not bbolt";

const inert = (
  group: FlagSpec["group"],
  name: string,
  type: FlagType,
  fallback: string,
  help: string,
  reason: string,
): FlagSpec => flag("inert", group, name, type, fallback, help, reason);

const refused = (
  group: FlagSpec["group"],
  name: string,
  type: FlagType,
  fallback: string,
  help: string,
  reason: string,
): FlagSpec => flag("refused", group, name, type, fallback, help, reason);

const inertFlags: readonly FlagSpec[] = [
  inert(
    "STORAGE",
    "max-wals",
    "integer",
    "5",
    "Log files to keep.",
    "log files go when a snapshot covers them",
  ),
  inert("STORAGE", "unsafe-no-fsync", "boolean", "false", "Do not sync.", "writes are always synced here"),
  inert("STORAGE", "backend-bbolt-freelist-type", "string", "map", "Free list of bbolt.", noBolt),
  inert("STORAGE", "backend-batch-interval", "duration", "0s", "Commit interval of bbolt.", noBolt),
  inert("STORAGE", "backend-batch-limit", "integer", "0", "Commit batch of bbolt.", noBolt),
  inert("CLUSTER", "raft-read-timeout", "duration", "5s", "Read time-out of peers.", ownPeerTimeouts),
  inert("CLUSTER", "raft-write-timeout", "duration", "5s", "Write time-out of peers.", ownPeerTimeouts),
  inert(
    "CLUSTER",
    "downgrade-check-time",
    "duration",
    "5s",
    "Time between downgrade checks.",
    "no earlier release reads the data: a backup goes there",
  ),
  inert("SECURITY", "client-cert-file", "string", "", "Certificate of the gateway.", noSelfCall),
  inert("SECURITY", "client-key-file", "string", "", "Key of the gateway.", noSelfCall),
  inert("LIMITS", "socket-reuse-port", "boolean", "false", "SO_REUSEPORT.", "Node 20 does not offer it"),
  inert("LIMITS", "socket-reuse-address", "boolean", "false", "SO_REUSEADDR.", "Node always sets it"),
  inert("LOGGING", "logger", "string", "zap", "Name of the logger.", "there is one logger"),
  inert(
    "LOGGING",
    "enable-pprof",
    "boolean",
    "false",
    "Serve /debug/pprof.",
    "Go's profiles do not exist in Node",
  ),
  inert("LOGGING", "log-rotation-config-json", "string", "", "Log rotation.", "logs are not rotated here"),
  inert("CLUSTER", "discovery-keepalive-time", "duration", "2s", "Discovery.", "connections to it are short"),
  inert(
    "CLUSTER",
    "discovery-keepalive-timeout",
    "duration",
    "6s",
    "Discovery.",
    "connections to it are short",
  ),
  inert(
    "CLUSTER",
    "discovery-fallback",
    "string",
    "exit",
    "When discovery fails.",
    "there is no proxy to become",
  ),
];

const refusedFlags: readonly FlagSpec[] = [
  refused("STORAGE", "wal-dir", "string", "", "Directory of the log.", "the log lives in the data directory"),
  refused(
    "STORAGE",
    "memory-mlock",
    "boolean",
    "false",
    "Lock memory.",
    "Node cannot lock its memory; MemorySwapMax=0 in a unit of systemd keeps it out of swap",
  ),
  refused(
    "LOGGING",
    "enable-log-rotation",
    "boolean",
    "false",
    "Rotate log files.",
    "the file would grow until the disk is full; log to stderr, or use logrotate with copytruncate",
  ),
];

const ignoredByEtcd = "is ignored: etcd ignores it too";

/** Flags that etcd itself accepts and ignores (etcd flags.md section 1), and those that it gives up, in its words. */
const legacyNames = [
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
];

const legacyFlags: readonly FlagSpec[] = legacyNames.map((name) =>
  flag("legacy", "LIMITS", name, "string", "", "Ignored, as etcd does.", ignoredByEtcd),
);

const deprecatedFlags: readonly FlagSpec[] = [
  flag(
    "legacy",
    "STORAGE",
    "max-snapshots",
    "integer",
    "5",
    "Snapshot files to keep.",
    "is deprecated in 3.6 and will be decommissioned in 3.8: snapshots go when a newer one is durable",
  ),
  {
    ...flag(
      "legacy",
      "STORAGE",
      "v2-deprecation",
      "choice",
      "write-only",
      "Phase of the v2 store's end.",
      "is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input",
    ),
    choices: ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"],
  },
];

/** etcd's flags that are known here and not served. */
export const acceptedFlags: readonly FlagSpec[] = [
  ...inertFlags,
  ...refusedFlags,
  ...legacyFlags,
  ...deprecatedFlags,
];
