/**
 * The `--experimental-*` flags of etcd 3.5 and 3.6, which etcd 3.7 has renamed or turned into feature gates. Tools such
 * as kubeadm still pass them, so each one sets its replacement and logs a warning.
 */

import type { CompatibilityFlag, FlagSpec, FlagType } from "./flag-spec.ts";
import { limitFlags } from "./limits.ts";

const PREFIX = "experimental-";

/** The flags that have only lost their prefix. */
const unprefixedNames = [
  "bootstrap-defrag-threshold-megabytes",
  "compact-hash-check-time",
  "compaction-batch-limit",
  "compaction-sleep-interval",
  "corrupt-check-time",
  "distributed-tracing-address",
  "distributed-tracing-instance-id",
  "distributed-tracing-sampling-rate",
  "distributed-tracing-service-name",
  "downgrade-check-time",
  "enable-distributed-tracing",
  "max-learners",
  "memory-mlock",
  "peer-skip-client-san-verification",
  "snapshot-catchup-entries",
  "warning-apply-duration",
  "warning-unary-request-duration",
  "watch-progress-notify-interval",
];

/** The feature gates, by the name of the former flag without its prefix. */
const gates = {
  "compact-hash-check-enabled": "CompactHashCheck",
  "enable-lease-checkpoint": "LeaseCheckpoint",
  "enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
  "initial-corrupt-check": "InitialCorruptCheck",
  "stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
  "txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
};

/** Returns the former flags, given the flags that replace them. */
export function renamedFlags(current: readonly FlagSpec[]): CompatibilityFlag[] {
  const former = (name: string, type: FlagType, flag: string, gate?: string): CompatibilityFlag => {
    const replacement = gate === undefined ? `--${flag}` : `--${flag}=${gate}=BOOLEAN`;
    return {
      name: PREFIX + name,
      family: "etcd",
      type,
      default: "",
      support: "legacy",
      reason: `{flag} is deprecated; use ${replacement} instead`,
      replacement: { flag, gate, usage: replacement },
    };
  };
  return [
    ...current
      .filter(({ name }) => unprefixedNames.includes(name))
      .map(({ name, type }) => former(name, type, name)),
    ...Object.entries(gates).map(([name, gate]) =>
      former(name, "boolean", limitFlags.featureGates.name, gate),
    ),
  ];
}
