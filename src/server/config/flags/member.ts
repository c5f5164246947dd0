/** The flags for a member's name, data directory, engine and URLs, the initial cluster, and Raft timing. */

import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import {
  parseAdvertiseUrls,
  parseClientListenUrls,
  parseHostPort,
  parseInitialCluster,
  parseListenUrls,
} from "../parse/urls.ts";
import { parseList, type RawValue } from "../parse/values.ts";
import { ruleInput, setting } from "./flag-spec.ts";
import { asBoolean, asChoice, asInteger, asOptionalText, asSize, asText } from "./parsers.ts";

/** Default of --initial-cluster-token, the same as etcd's. */
export const defaultClusterToken = "etcd-cluster";

const asListenUrls = { type: "urls", parse: parseListenUrls } as const;
const asAdvertiseUrls = { type: "urls", parse: parseAdvertiseUrls } as const;

export const memberFlags = {
  id: ruleInput("id", "metastore", "MEMBER", {
    parser: asInteger({ min: 1, max: 65_535 }),
    help: "Position of this member in --cluster, counting from 1. Also the default member name.",
  }),
  cluster: ruleInput("cluster", "metastore", "CLUSTER", {
    parser: { type: "urls", parse: parseClusterUrls },
    help:
      "Comma-separated peer URLs of all members. The n-th URL belongs to the member with --id=n. An " +
      "alternative to --initial-cluster.",
  }),
  port: ruleInput("port", "metastore", "MEMBER", {
    parser: { type: "string", parse: (value) => parseHostPort(value, "127.0.0.1") },
    help: "PORT or HOST:PORT of an additional HTTP listener, which is disabled by default. A bare port listens on 127.0.0.1. It serves the REST API (/v1) and short paths: PUT, GET and DELETE /KEY access keys; POST /N with a peer URL adds member N, and DELETE /N removes it. If a client or metrics URL uses https, this port serves HTTPS too and requires the same client certificates.",
  }),
  grpcAddr: ruleInput("grpc-addr", "metastore", "MEMBER", {
    parser: { type: "string", parse: (value) => parseHostPort(value, undefined) },
    help:
      "HOST:PORT to serve the etcd API on. Use :2379 to listen on all interfaces. An alternative to " +
      "--listen-client-urls.",
  }),
  engine: setting("storage", "metastore", "STORAGE", {
    parser: asChoice(["memory", "rocksdb"]),
    default: "memory",
    help:
      "Storage engine: memory, or rocksdb for data larger than RAM and fast startup. Both are durable. The " +
      "engine is fixed when the data directory is created.",
  }),
  storageCacheBytes: ruleInput("storage-cache-bytes", "metastore", "STORAGE", {
    parser: asSize(asInteger({ min: limits.storageCacheBytesMin, max: Number.MAX_SAFE_INTEGER })),
    default: String(limits.storageCacheBytes),
    help: "Memory for the RocksDB engine's caches, in bytes. Half of it caches recently used keys and values, and an eighth caches recent changes for watches. It does not affect RocksDB's own block cache, which is always 32 MiB. The value is lowered if it does not fit in memory.",
  }),
  join: ruleInput("join", "metastore", "CLUSTER", {
    parser: asBoolean,
    default: "false",
    help: "Join an existing cluster that this member has been added to. --cluster or --initial-cluster must list all members, including this one.",
  }),
  rejoin: ruleInput("rejoin", "metastore", "CLUSTER", {
    parser: asBoolean,
    default: "false",
    help: "If the data directory is empty, join the cluster as a new member, in place of the member that had the same peer URLs. This waits until the others have a quorum. With --initial-cluster-state=new, a cluster is created only if every member in --initial-cluster confirms that it is empty. A learner that you have added with member add --learner is promoted once it joins with this flag. Set this flag on all members. Any host with a peer certificate can then join.",
  }),
  rejoinInstance: ruleInput("rejoin-instance", "metastore", "CLUSTER", {
    parser: asOptionalText,
    help: "Text that changes when this member is redeployed but not when it restarts, such as a pod's UID. If the member was removed before the text changed, it moves its data to member.removed and joins again instead of exiting. Needs --rejoin.",
  }),
  recoverFrom: ruleInput("recover-from", "metastore", "CLUSTER", {
    parser: asOptionalText,
    help: "Name of the only member that still has its data. Once all other members confirm that they are empty, it continues alone, and they join it. Writes that it had not received are lost, the revision jumps ahead, and earlier revisions are compacted. Needs --rejoin. It acts only once, and has no effect while a quorum has data.",
  }),
  name: ruleInput("name", "etcd", "MEMBER", {
    parser: asText,
    default: "default",
    help: "Human-readable name of this member. It must match this member's entry in --initial-cluster.",
  }),
  dataDir: ruleInput("data-dir", "etcd", "STORAGE", {
    parser: asText,
    help: "Path of the data directory. Defaults to NAME.metastore in the working directory.",
  }),
  walDir: setting("wal-dir", "etcd", "STORAGE", {
    parser: asOptionalText,
    help: "Directory for the write-ahead log, for example on a dedicated disk. Defaults to member/wal in the data directory. It must be empty when it is first used, and an existing log is then moved into it.",
  }),
  listenClientUrls: ruleInput("listen-client-urls", "etcd", "MEMBER", {
    parser: { type: "urls", parse: parseClientListenUrls },
    default: "http://localhost:2379",
    help:
      "URLs to listen on for clients. They serve the etcd API over gRPC, and the HTTP endpoints such as " +
      "/health, /version and /metrics. An address that is listed with both http:// and https:// accepts both.",
  }),
  listenClientHttpUrls: ruleInput("listen-client-http-urls", "etcd", "MEMBER", {
    parser: asListenUrls,
    help: "URLs to listen on for HTTP requests from clients. If set, --listen-client-urls serves only gRPC.",
  }),
  advertiseClientUrls: ruleInput("advertise-client-urls", "etcd", "MEMBER", {
    parser: asAdvertiseUrls,
    default: "http://localhost:2379",
    help:
      "Client URLs to publish in the member list. They must be reachable from the clients. If not set, " +
      "they follow --listen-client-urls.",
  }),
  listenMetricsUrls: ruleInput("listen-metrics-urls", "etcd", "MEMBER", {
    parser: asListenUrls,
    help:
      "Additional URLs that serve health checks and metrics. During startup, they already respond " +
      "while the member waits for a quorum, before the client URLs do.",
  }),
  isPortReused: setting("socket-reuse-port", "etcd", "MEMBER", {
    parser: asBoolean,
    default: "false",
    help:
      "Set SO_REUSEPORT on the TCP listeners, so that other processes with this option can bind the same " +
      "ports and receive a share of their connections. macOS and Windows do not support it.",
  }),
  configFile: ruleInput("config-file", "etcd", "MEMBER", {
    parser: asText,
    help:
      "Path of a YAML config file with flag names as keys. If set, etcd's flags are read only from this " +
      "file. An unknown key stops the start, and so does one of etcd's flags or variables with another value.",
  }),
  listenPeerUrls: ruleInput("listen-peer-urls", "etcd", "CLUSTER", {
    parser: asListenUrls,
    default: "http://localhost:2380",
    help:
      "URLs to listen on for traffic from other members. If not set, they follow this member's " +
      "advertised peer URLs.",
  }),
  initialAdvertisePeerUrls: ruleInput("initial-advertise-peer-urls", "etcd", "CLUSTER", {
    parser: asAdvertiseUrls,
    default: "http://localhost:2380",
    help: "Peer URLs at which the other members reach this member.",
  }),
  initialCluster: ruleInput("initial-cluster", "etcd", "CLUSTER", {
    parser: { type: "list", parse: parseInitialCluster },
    help:
      "Members of the cluster at the first start, as NAME=URL,NAME=URL. Repeat a name to give it several " +
      "peer URLs. Defaults to this member alone.",
  }),
  initialClusterState: ruleInput("initial-cluster-state", "etcd", "CLUSTER", {
    parser: asChoice(["new", "existing"]),
    default: "new",
    help:
      "Use new to create a cluster, or existing to join a cluster that this member has been added to. " +
      "Ignored on a restart.",
  }),
  forceNewCluster: setting("force-new-cluster", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "false",
    help: "Remove all other members from the cluster and continue with this member's data. Use this flag only after a majority of members is permanently lost. The revision jumps ahead, and earlier revisions are compacted. It acts once. To use it again, first start once without it.",
  }),
  initialClusterToken: ruleInput("initial-cluster-token", "etcd", "CLUSTER", {
    parser: asText,
    default: defaultClusterToken,
    help:
      "Token from which the ids of a new cluster and its members are derived. Use the same value on all " +
      "members, and a different one for each cluster.",
  }),
  heartbeatIntervalMs: setting("heartbeat-interval", "etcd", "CLUSTER", {
    parser: asInteger({ min: 1, max: 10_000 }),
    default: "100",
    help: "Interval between the leader's heartbeats, in milliseconds.",
  }),
  electionTimeoutMs: setting("election-timeout", "etcd", "CLUSTER", {
    parser: asInteger({ min: 1, max: 50_000 }),
    default: "1000",
    help: "Time without contact from the leader after which a follower may start an election, in milliseconds. At least 5 times --heartbeat-interval and at most 50000.",
  }),
};

function parseClusterUrls(value: RawValue): string[] {
  const urls = parseAdvertiseUrls(value);
  if (urls.length === parseList(value).length) return urls;
  throw new UsageError(
    `${value.source}: a URL is listed more than once`,
    "Give each member its own peer URL.",
  );
}
