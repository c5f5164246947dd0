/**
 * Declares `metastore serve` flags that etcd does not have, such as --id and --cluster. flags.ts merges them
 * into the full flag table.
 */

import { limits } from "../../../lib/limits.ts";
import type { FlagSpec } from "./flag-spec.ts";

/** MetaStore's own flags: shorter alternatives to etcd's flags, the HTTP port and the storage engine. */
export const shortFlags: readonly FlagSpec[] = [
  {
    name: "id",
    family: "metastore",
    group: "MEMBER",
    type: "integer",
    default: "",
    support: "supported",
    help: "Position of this member in --cluster, counting from 1. Also the default member name.",
  },
  {
    name: "cluster",
    family: "metastore",
    group: "CLUSTER",
    type: "urls",
    default: "",
    support: "supported",
    help:
      "Comma-separated peer URLs of all members. The n-th URL belongs to the member with --id=n. An " +
      "alternative to --initial-cluster.",
  },
  {
    name: "port",
    family: "metastore",
    group: "MEMBER",
    type: "string",
    default: "",
    support: "supported",
    help: "PORT or HOST:PORT of an additional HTTP listener, which is disabled by default. A bare port listens on 127.0.0.1. It serves the REST API (/v1) and short paths: PUT, GET and DELETE /KEY access keys; POST /N with a peer URL adds member N, and DELETE /N removes it. If a client or metrics URL uses https, this port serves HTTPS too and requires the same client certificates.",
  },
  {
    name: "grpc-addr",
    family: "metastore",
    group: "MEMBER",
    type: "string",
    default: "",
    support: "supported",
    help:
      "HOST:PORT to serve the etcd API on. Use :2379 to listen on all interfaces. An alternative to " +
      "--listen-client-urls.",
  },
  {
    name: "storage",
    family: "metastore",
    group: "STORAGE",
    type: "choice",
    choices: ["memory", "rocksdb"],
    default: "memory",
    support: "supported",
    help:
      "Storage engine: memory, or rocksdb for data larger than RAM and fast startup. Both are durable. The " +
      "engine is fixed when the data directory is created.",
  },
  {
    name: "storage-cache-bytes",
    family: "metastore",
    group: "STORAGE",
    type: "integer",
    default: String(limits.storageCacheBytes),
    support: "supported",
    help: "Memory for the RocksDB engine's caches, in bytes. Half of it caches recently used keys and values, and an eighth caches recent changes for watches. It does not affect RocksDB's own block cache, which is always 32 MiB. The value is lowered if it does not fit in memory.",
  },
  {
    name: "join",
    family: "metastore",
    group: "CLUSTER",
    type: "boolean",
    default: "false",
    support: "supported",
    help: "Join an existing cluster that this member has been added to. --cluster or --initial-cluster must list all members, including this one.",
  },
];
