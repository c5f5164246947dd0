/**
 * Declares the `metastore serve` flags that tune Raft's behaviour. flags.ts merges them into the full flag
 * table.
 */

import type { FlagSpec } from "./flag-spec.ts";

/** Flags for Raft elections, membership changes and log retention. */
export const consensusFlags: readonly FlagSpec[] = [
  {
    name: "pre-vote",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "true",
    support: "supported",
    help:
      "Run Raft's pre-vote phase before an election, so that a member that cannot win does not disrupt the " +
      "cluster.",
  },
  {
    name: "initial-election-tick-advance",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "true",
    support: "supported",
    help: "Shorten the first election timeout after startup, so that a cluster elects a leader sooner.",
  },
  {
    name: "strict-reconfig-check",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "true",
    support: "supported",
    help: "Reject membership changes that would cause a loss of quorum.",
  },
  {
    name: "max-learners",
    family: "etcd",
    group: "CLUSTER",
    type: "integer",
    default: "1",
    support: "supported",
    help: "Maximum number of learners (non-voting members) in the cluster.",
  },
  {
    name: "snapshot-catchup-entries",
    family: "etcd",
    group: "STORAGE",
    type: "integer",
    default: "5000",
    support: "supported",
    help: "Number of applied log entries to keep, so that slightly lagging followers can catch up without receiving a snapshot. Fewer are kept if they are large.",
  },
];
