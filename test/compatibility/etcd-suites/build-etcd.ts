/**
 * Builds the reference etcd, etcdctl and etcdutl at the version pinned in go.mod, unless they are cached, and
 * prints their folder. Tests and benchmarks compare MetaStore with this etcd.
 *
 * Usage: `PATH="$(npm run -s build:etcd):$PATH"`
 */
import { buildEtcd } from "./programs.ts";

console.log(buildEtcd());
