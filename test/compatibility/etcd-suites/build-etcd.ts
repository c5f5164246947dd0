/**
 * Builds the reference etcd, etcdctl and etcdutl at the version pinned in go.mod, unless they are cached, and
 * prints their folder. Tests and benchmarks compare MetaStore with this etcd. With an older version as the argument,
 * the server is the one that etcd-VERSION/go.mod pins.
 *
 * Usage: `PATH="$(npm run -s build:etcd [VERSION]):$PATH"`
 */
import { buildEtcd, buildOlderEtcd, olderVersions } from "./programs.ts";

const version = process.argv[2] ?? "3.7";
const older = olderVersions.find((each) => each === version);
if (older === undefined && version !== "3.7")
  throw new Error(`unknown etcd version ${version}; use ${olderVersions.join(", ")} or 3.7`);
console.log(older === undefined ? buildEtcd() : buildOlderEtcd(older));
