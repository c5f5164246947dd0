/**
 * Builds the reference etcd, etcdctl and etcdutl at the version pinned in go.mod, unless they are cached, and
 * prints their folder. Tests and benchmarks compare MetaStore with this etcd. With the argument 3.6, the server
 * is the one that etcd-3.6/go.mod pins.
 *
 * Usage: `PATH="$(npm run -s build:etcd [3.6]):$PATH"`
 */
import { buildEtcd, buildEtcd36 } from "./programs.ts";

const version = process.argv[2] ?? "3.7";
if (version !== "3.6" && version !== "3.7")
  throw new Error(`unknown etcd version ${version}; use 3.6 or 3.7`);
console.log(version === "3.6" ? buildEtcd36() : buildEtcd());
