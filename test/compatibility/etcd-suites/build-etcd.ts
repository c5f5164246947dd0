/**
 * PATH="$(npm run -s build:etcd):$PATH": the etcd that tests and benchmarks compare with, and its etcdctl and etcdutl, at the version in
 * go.mod. Go builds them the first time. Prints their folder.
 */
import { buildEtcd } from "./programs.ts";

console.log(buildEtcd());
