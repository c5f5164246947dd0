/**
 * Declares the basic `metastore serve` flags, which identify a member and its cluster. flags.ts merges them
 * into the full flag table.
 */

import type { FlagSpec } from "./flag-spec.ts";

/** Default of --initial-cluster-token, the same as etcd's. */
export const defaultClusterToken = "etcd-cluster";

/** Flags for a member's name, data directory and URLs, the initial cluster, and Raft timing. */
export const memberFlags: readonly FlagSpec[] = [
  {
    name: "name",
    family: "etcd",
    group: "MEMBER",
    type: "string",
    default: "default",
    support: "supported",
    help: "Human-readable name of this member. It must match this member's entry in --initial-cluster.",
  },
  {
    name: "data-dir",
    family: "etcd",
    group: "STORAGE",
    type: "string",
    default: "",
    support: "supported",
    help: "Path of the data directory. Defaults to NAME.metastore in the working directory.",
  },
  {
    name: "wal-dir",
    family: "etcd",
    group: "STORAGE",
    type: "string",
    default: "",
    support: "supported",
    help: "Directory for the write-ahead log, for example on a dedicated disk. Defaults to member/wal in the data directory. It must be empty when it is first used, and an existing log is then moved into it.",
  },
  {
    name: "listen-client-urls",
    family: "etcd",
    group: "MEMBER",
    type: "urls",
    default: "http://localhost:2379",
    support: "supported",
    help:
      "URLs to listen on for clients. They serve the etcd API over gRPC, and the HTTP endpoints such as " +
      "/health, /version and /metrics.",
  },
  {
    name: "listen-client-http-urls",
    family: "etcd",
    group: "MEMBER",
    type: "urls",
    default: "",
    support: "supported",
    help: "URLs to listen on for HTTP requests from clients. If set, --listen-client-urls serves only gRPC.",
  },
  {
    name: "advertise-client-urls",
    family: "etcd",
    group: "MEMBER",
    type: "urls",
    default: "http://localhost:2379",
    support: "supported",
    help:
      "Client URLs to publish in the member list. They must be reachable from the clients. If not set, " +
      "they follow --listen-client-urls.",
  },
  {
    name: "listen-metrics-urls",
    family: "etcd",
    group: "MEMBER",
    type: "urls",
    default: "",
    support: "supported",
    help:
      "Additional URLs that serve health checks and metrics. During startup, they already respond " +
      "while the member waits for a quorum, before the client URLs do.",
  },
  {
    name: "config-file",
    family: "etcd",
    group: "MEMBER",
    type: "string",
    default: "",
    support: "supported",
    help:
      "Path of a YAML config file with flag names as keys. If set, etcd's flags are read only from this " +
      "file, not from the command line or the environment.",
  },
  {
    name: "listen-peer-urls",
    family: "etcd",
    group: "CLUSTER",
    type: "urls",
    default: "http://localhost:2380",
    support: "supported",
    help:
      "URLs to listen on for traffic from other members. If not set, they follow this member's " +
      "advertised peer URLs.",
  },
  {
    name: "initial-advertise-peer-urls",
    family: "etcd",
    group: "CLUSTER",
    type: "urls",
    default: "http://localhost:2380",
    support: "supported",
    help: "Peer URLs at which the other members reach this member.",
  },
  {
    name: "initial-cluster",
    family: "etcd",
    group: "CLUSTER",
    type: "list",
    default: "",
    support: "supported",
    help:
      "Members of the cluster at the first start, as NAME=URL,NAME=URL. Repeat a name to give it several " +
      "peer URLs. Defaults to this member alone.",
  },
  {
    name: "initial-cluster-state",
    family: "etcd",
    group: "CLUSTER",
    type: "choice",
    choices: ["new", "existing"],
    default: "new",
    support: "supported",
    help:
      "Use new to create a cluster, or existing to join a cluster that this member has been added to. " +
      "Ignored on a restart.",
  },
  {
    name: "force-new-cluster",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "false",
    support: "supported",
    help: "Remove all other members from the cluster and continue with this member's data. Use this flag only after a majority of members is permanently lost. It takes effect on every start, so unset it after the recovery.",
  },
  {
    name: "initial-cluster-token",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: defaultClusterToken,
    support: "supported",
    help:
      "Token from which the ids of a new cluster and its members are derived. Use the same value on all " +
      "members, and a different one for each cluster.",
  },
  {
    name: "heartbeat-interval",
    family: "etcd",
    group: "CLUSTER",
    type: "integer",
    default: "100",
    support: "supported",
    help: "Interval between the leader's heartbeats, in milliseconds.",
  },
  {
    name: "election-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "integer",
    default: "1000",
    support: "supported",
    help: "Time without contact from the leader after which a follower may start an election, in milliseconds. At least 5 times --heartbeat-interval and at most 50000.",
  },
];
