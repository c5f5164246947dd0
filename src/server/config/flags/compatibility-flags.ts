/**
 * The etcd flags that MetaStore does not implement. They are listed so that a command line written for etcd
 * either starts or fails with a specific reason.
 */

import type { CompatibilityFlag, FlagType } from "./flag-spec.ts";

function declareAs(support: CompatibilityFlag["support"]) {
  return (name: string, type: FlagType, defaultText: string, reason: string): CompatibilityFlag => ({
    name,
    family: "etcd",
    type,
    default: defaultText,
    support,
    reason,
  });
}

const ignored = declareAs("ignored");
const unsupported = declareAs("unsupported");
const legacy = declareAs("legacy");

const NO_BBOLT = "MetaStore does not use bbolt, etcd's storage engine";
const FIXED_TIMEOUTS = "MetaStore uses fixed timeouts for peer connections";
const NO_PINGS = "connections to the discovery service are too short-lived to need keepalive pings";

/** Flags of early etcd releases, which etcd itself accepts and ignores. */
const obsoleteNames = [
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
];

/** The etcd flags that MetaStore recognizes but does not implement, apart from those in renamed-flags.ts. */
export const compatibilityFlags: readonly CompatibilityFlag[] = [
  ignored(
    "max-wals",
    "integer",
    "5",
    "MetaStore deletes a WAL file as soon as a snapshot includes all of its entries",
  ),
  ignored("unsafe-no-fsync", "boolean", "false", "MetaStore always syncs writes to disk"),
  ignored("backend-bbolt-freelist-type", "string", "map", NO_BBOLT),
  ignored("backend-batch-interval", "duration", "0s", NO_BBOLT),
  ignored("backend-batch-limit", "integer", "0", NO_BBOLT),
  ignored(
    "memory-mlock",
    "boolean",
    "false",
    "Node cannot lock its memory; to prevent swapping, set MemorySwapMax=0 in the systemd unit",
  ),
  ignored("raft-read-timeout", "duration", "5s", FIXED_TIMEOUTS),
  ignored("raft-write-timeout", "duration", "5s", FIXED_TIMEOUTS),
  ignored(
    "downgrade-check-time",
    "duration",
    "5s",
    "in-place downgrades are not supported; restore a backup with the older release instead",
  ),
  ignored(
    "client-cert-file",
    "string",
    "",
    "the JSON gateway calls the API within the same process, so it needs no client certificate",
  ),
  ignored(
    "client-key-file",
    "string",
    "",
    "the JSON gateway calls the API within the same process, so it needs no client key",
  ),
  ignored("socket-reuse-address", "boolean", "false", "Node always sets SO_REUSEADDR"),
  ignored("logger", "string", "zap", "MetaStore does not offer a choice of logging library"),
  ignored("enable-pprof", "boolean", "false", "Go's pprof profiles are not available in Node"),
  ignored("log-rotation-config-json", "string", "", "MetaStore does not rotate logs"),
  ignored("discovery-keepalive-time", "duration", "2s", NO_PINGS),
  ignored("discovery-keepalive-timeout", "duration", "6s", NO_PINGS),
  ignored("discovery-fallback", "string", "exit", "MetaStore has no proxy mode to fall back to"),
  ignored("enable-v2", "boolean", "false", "MetaStore serves only the v3 API, like etcd 3.6 and later"),

  unsupported(
    "enable-log-rotation",
    "boolean",
    "false",
    "MetaStore does not rotate logs, so the file would grow without limit; log to stderr, or use " +
      "logrotate with copytruncate",
  ),
  unsupported(
    "discovery",
    "string",
    "",
    "v2 discovery no longer exists; use --initial-cluster, or --discovery-token with --discovery-endpoints",
  ),
  unsupported(
    "proxy",
    "string",
    "off",
    "the v2 proxy no longer exists; use the grpc-proxy command of etcd itself",
  ),

  // In etcd, these flags take a value only after "=".
  ...obsoleteNames.map((name) => legacy(name, "boolean", "", "{flag} is ignored: etcd ignores it too")),

  // These warnings start with etcd's own wording, which TestEtcdDeprecatedFlags in its e2e suite matches on.
  legacy(
    "max-snapshots",
    "integer",
    "5",
    "{flag} is deprecated in 3.6 and will be decommissioned in 3.8: old snapshots are deleted once a newer one " +
      "is durable",
  ),
  {
    ...legacy(
      "v2-deprecation",
      "choice",
      "write-only",
      "{flag} is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input",
    ),
    choices: ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"],
  },
];
