/** The table of the suites that `npm test -- NAME` runs, and the groups of test files that Mocha runs. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../harness/programs.ts";

export type Command = readonly [program: string, ...args: string[]];

export interface Suite {
  readonly summary: string;
  /** Approximate duration on two idle cores. */
  readonly time: string;
  /** What the suite needs besides Node. */
  readonly needs?: string;
  readonly command: Command;
}

const allTestFiles = readdirSync(join(repositoryRoot, "test"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".test.ts"))
  .map((path) => `test/${path}`)
  .sort();

export const matching = (pattern: RegExp): string[] => allTestFiles.filter((file) => pattern.test(file));

export const fastFiles = matching(
  /^test\/unit\/(cli|codec|server\/(auth|config|lease|mvcc|node|raft|state|watch))\//,
);
export const commandFiles = matching(/^test\/integration\//);
const toolFiles = matching(
  /^test\/(simulation\/model-check|tooling\/(bench|checkers|cluster|crash|etcd-suites|release|simulation|soak|protocol))\//,
);
export const runbookFiles = matching(/^test\/e2e\/docs\/troubleshooting\.test/);
export const guideFiles = matching(/^test\/e2e\/docs\//).filter((file) => !runbookFiles.includes(file));
/** The tests of commands and guides that `npm test` has no time for. They check tools around the store, not its guarantees. */
export const extendedCommandFiles = matching(
  /^test\/(e2e\/docs\/(alert-rules|operations)|integration\/(bench\/bench|bulk\/scale|commands\/(cert|dashboard|playground)|test-runners))\.test/,
);
export const operatorFiles = matching(/^test\/e2e\/cluster\/operator\//);
export const prometheusFiles = matching(/^test\/e2e\/cluster\/(alerts|prometheus)\.test/);
const rejoinFiles = matching(/^test\/e2e\/cluster\/rejoin\//);
export const matrixFiles = matching(/^test\/e2e\/matrix\//);
export const eventSourceFiles = matching(/^test\/e2e\/browser\/event-source\.test/);
const changesViewFiles = matching(/^test\/e2e\/browser\/changes\.test/);
export const clusterFiles = matching(/^test\/e2e\/cluster\//).filter(
  (file) => ![...operatorFiles, ...rejoinFiles, ...prometheusFiles].includes(file),
);

/** Every test file that is in no other group, so that a new file cannot be left out by accident. */
const unitFiles = matching(
  /^test\/(?!e2e\/(cluster|deploy|docs|matrix|quotas|rotation)|compatibility)/,
).filter((file) => ![...commandFiles, ...toolFiles, ...eventSourceFiles, ...changesViewFiles].includes(file));

/** The files that take more than about 20 seconds. */
const slowFiles = [
  "test/e2e/docs/tutorials.test.ts",
  "test/integration/commands/acceptance.test.ts",
  "test/e2e/docs/operations.test.ts",
  "test/integration/commands/snapshot.test.ts",
  "test/integration/commands/grpc-proxy.test.ts",
  "test/integration/scripting/lock.test.ts",
  "test/integration/rest/equivalence.test.ts",
  "test/integration/test-runners.test.ts",
  "test/unit/server/storage/wal/crash.test.ts",
  "test/unit/server/server.test.ts",
  "test/unit/server/storage/wal/corruption.test.ts",
];

export const tsx = (...args: string[]): Command => [process.execPath, "--import", "tsx", ...args];
export const mocha = (...args: string[]): Command => [
  process.execPath,
  "node_modules/mocha/bin/mocha.js",
  "--exit",
  ...args,
];
/** Runs test files in `jobs` processes. The slow files start first, so that none of them runs alone at the end. */
export function inParallel(jobs: number, files: readonly string[]): Command {
  const slow = slowFiles.filter((file) => files.includes(file));
  return mocha("--parallel", `--jobs=${jobs}`, ...new Set([...slow, ...files]));
}

/** Makes the sampling tests of a command exhaustive. */
export const atFullSize = (command: Command): Command => ["env", "METASTORE_FULL=1", ...command];

export const suites = {
  unit: {
    summary: "Unit, property, contract and policy tests",
    time: "5 min",
    command: inParallel(3, unitFiles),
  },
  commands: {
    summary: "The built CLI, server and package, run as processes",
    time: "5 min",
    command: inParallel(3, commandFiles),
  },
  guides: {
    summary: "The commands in the README and the guides",
    time: "1 min",
    needs: "bash, curl",
    command: inParallel(2, guideFiles),
  },
  tools: {
    summary: "Tests of the test tools",
    time: "a few minutes",
    command: inParallel(2, toolFiles),
  },
  simulation: {
    summary: "Simulated clusters under faults",
    time: "15 min with --seeds 1000",
    command: tsx("test/simulation/run.ts"),
  },
  "model-check": {
    summary: "All orders of events for three members, within bounds",
    time: "1 h",
    command: tsx("test/simulation/model-check/run.ts"),
  },
  "raft-traces": {
    summary: "The Raft core against the traces in a given directory",
    time: "seconds",
    command: tsx("test/raft-traces/run.ts"),
  },
  cluster: {
    summary: "Real clusters under leader kills, partitions, pauses and resizing",
    time: "5 min with --short; up to 1 h",
    command: tsx("test/e2e/cluster/run.ts"),
  },
  chaos: {
    summary: "Real clusters under random faults",
    time: "set by --minutes",
    command: tsx("test/e2e/cluster/chaos.ts"),
  },
  soak: {
    summary: "Memory, descriptors, disk use and latency of a cluster under steady load and periodic faults",
    time: "2 h; set by --minutes",
    needs: "Linux",
    command: tsx("test/e2e/soak/run.ts"),
  },
  locks: {
    summary: "The client's locks and elections under faults, next to Go clients",
    time: "set by --minutes",
    needs: "Go",
    command: tsx("test/e2e/locks/run.ts"),
  },
  cron: {
    summary: "The coordination guide's scheduled job through 50 rolling restarts",
    time: "2 min",
    command: tsx("test/e2e/locks/cron.ts"),
  },
  undo: {
    summary: "Imports, rollbacks and reverts against other clients and faults, on MetaStore and etcd",
    time: "10 min with --seeds 500",
    needs: "etcd, unless --server is metastore",
    command: tsx("test/e2e/undo/run.ts"),
  },
  rotation: {
    summary: "A client's password and certificate change under a lock and a mirror, on MetaStore and etcd",
    time: "1 min",
    needs: "etcd",
    command: mocha(...matching(/^test\/e2e\/rotation\//)),
  },
  s3: {
    summary: "The S3 store, and backups in S3, against a real server",
    time: "1 min",
    needs: "SeaweedFS, age, etcd",
    command: mocha("test/compatibility/s3/s3.test.ts"),
  },
  "changes-view": {
    summary: "The web console's Changes view and Revert",
    time: "1 min",
    needs: "Chromium",
    command: mocha(...changesViewFiles),
  },
  operator: {
    summary: "The incidents of the troubleshooting guide, under load",
    time: "5 min",
    command: tsx("test/e2e/cluster/operator.ts"),
  },
  rejoin: {
    summary: "Members with --rejoin lose their disks, crash and are recovered, on both engines",
    time: "6 min",
    command: mocha(...rejoinFiles),
  },
  upgrade: {
    summary: "A rolling upgrade and a rollback, under load",
    time: "10 min",
    command: tsx("test/e2e/cluster/upgrade.ts"),
  },
  stamps: {
    summary: "Authors and notes across restarts and snapshots",
    time: "2 min",
    needs: "etcd",
    command: tsx("test/e2e/cluster/stamps.ts"),
  },
  archive: {
    summary: "Restores from an archive in S3 after kills of every process, and after the loss of all disks",
    time: "14 min for each engine; set by --minutes",
    needs: "SeaweedFS, etcd",
    command: tsx("test/e2e/archive/run.ts"),
  },
  quotas: {
    summary: "Quotas per prefix under floods, crashes, snapshots, backups and an upgrade, and their counters",
    time: "3 min",
    needs: "etcd",
    command: atFullSize(mocha(...matching(/^test\/(e2e|unit\/server\/node)\/quotas\//))),
  },
  client: {
    summary: "The client's watches and leases across failures",
    time: "1 min",
    needs: "etcd, for the comparison",
    command: mocha("test/e2e/cluster/client-library.test.ts"),
  },
  cancellation: {
    summary: "Every asynchronous call of the client, aborted, closed and destroyed at each step",
    time: "5 min",
    command: atFullSize(mocha("test/unit/client/cancellation/cancellation.test.ts")),
  },
  runtimes: {
    summary: "The packed package in a Next.js production build, on Bun and on Deno",
    time: "2 min",
    needs: "the npm registry",
    command: mocha("test/compatibility/runtimes/runtimes.test.ts"),
  },
  "client-faults": {
    summary:
      "The client's guarantees and availability under faults, with each kind of address, on MetaStore and etcd",
    time: "set by --minutes",
    needs: "Linux; etcd, unless --server is metastore",
    command: tsx("test/e2e/client-faults/run.ts"),
  },
  kill: {
    summary: "kill -9 of one member under load",
    time: "15 min with --kills 200",
    command: tsx("test/e2e/crash/kill-loop.ts"),
  },
  disk: {
    summary: "I/O errors and hangs at every file operation, power failures, and damaged files",
    time: "up to 90 min",
    needs: "root on Linux, FUSE, Go",
    command: tsx("test/e2e/disk/run.ts"),
  },
  matrix: {
    summary: "A cluster's life in every pair of engine, --wal-dir, TLS, token type and size",
    time: "2 min",
    command: atFullSize(mocha(...matrixFiles)),
  },
  attack: {
    summary: "All attacks on every port of a cluster",
    time: "11 to 16 min",
    needs: "Linux cgroups",
    command: tsx("test/e2e/attack/run.ts"),
  },
  hostile: {
    summary: "Malicious clients",
    time: "2 min",
    command: tsx("test/e2e/crash/hostile.ts"),
  },
  "client-memory": {
    summary: "Attacks on the memory of a member with 256 MiB",
    time: "10 min",
    needs: "Linux cgroups, usually root",
    command: tsx("test/e2e/crash/client-memory.ts"),
  },
  "request-sizes": {
    summary: "Every RPC with extreme values, on both engines",
    time: "2 min",
    command: tsx("test/e2e/crash/request-sizes.ts"),
  },
  memory: {
    summary: "Members that fill up under a memory limit",
    time: "15 min",
    needs: "Linux cgroups, usually root",
    command: tsx("test/e2e/memory/run.ts"),
  },
  capacity: {
    summary: "One member with a quota of 8 GiB under overwrites and compactions, then a restart and a backup",
    time: "20 min; set by --quota and --minutes",
    needs: "Linux, Go, 24 GiB of memory",
    command: tsx("test/e2e/memory/capacity.ts"),
  },
  conformance: {
    summary: "Go's clientv3, etcdctl and npm's etcd3",
    time: "5 min",
    needs: "Go, etcd",
    command: tsx("test/compatibility/clients/run.ts"),
  },
  "etcd-suites": {
    summary: "etcd's end-to-end tests",
    time: "1 h",
    needs: "Go",
    command: tsx("test/compatibility/etcd-suites/run.ts"),
  },
  robustness: {
    summary: "etcd's robustness suite",
    time: "10 s per run",
    needs: "Linux, Go",
    command: tsx("test/compatibility/robustness/run.ts"),
  },
  kubernetes: {
    summary: "kube-apiserver on a cluster whose members are killed",
    time: "10 min",
    needs: "Go",
    command: tsx("test/compatibility/clients/kubernetes/run.ts"),
  },
  "kubernetes-scale": {
    summary: "A Kubernetes control plane with simulated nodes, on both engines and etcd",
    time: "set by --nodes and --pods",
    needs: "Linux, kube-apiserver, kube-controller-manager, kube-scheduler, kwok; etcd",
    command: tsx("test/compatibility/clients/kubernetes/scale.ts"),
  },
  "kubernetes-quotas": {
    summary: "A Kubernetes control plane whose events or pods are at their quota",
    time: "1 min",
    needs: "Linux, kube-apiserver, kube-controller-manager, kube-scheduler, kwok",
    command: mocha("test/compatibility/clients/kubernetes/quotas.test.ts"),
  },
  deploy: {
    summary: "The container image, the Compose file, and the Helm chart's objects",
    time: "15 min",
    needs:
      "root on Linux, buildah, runc, debootstrap, iproute2, helm, kubectl, kube-apiserver, docker-compose",
    command: mocha(...matching(/^test\/e2e\/deploy\/(?!kubernetes\/)/)),
  },
  "deploy-kubernetes": {
    summary: "The Kubernetes guide on a real cluster, under writes and with alerts",
    time: "30 min",
    needs: "root on Linux, and the programs in test/e2e/deploy/kubernetes/README.md",
    command: tsx("test/e2e/deploy/kubernetes/run.ts"),
  },
  vitess: {
    summary: "Vitess's etcd2topo tests, on both engines",
    time: "1 min",
    needs: "Go",
    command: tsx("test/compatibility/clients/vitess/run.ts"),
  },
  "etcd-alerts": {
    summary: "etcd's standard alert rules, on etcd and both engines",
    time: "5 min",
    needs: "etcd, promtool, strace",
    command: mocha("test/compatibility/alerts/alerts.test.ts"),
  },
  patroni: {
    summary: "PostgreSQL failover under Patroni",
    time: "2 min",
    needs: "Patroni, PostgreSQL",
    command: tsx("test/compatibility/clients/patroni.ts"),
  },
  "grpc-clients": {
    summary: "gRPC clients in Go, Java, JavaScript, Python and Rust",
    time: "5 min",
    needs: "their toolchains",
    command: tsx("test/compatibility/clients/stacks/run.ts"),
  },
  h2spec: {
    summary: "HTTP/2 conformance",
    time: "1 min",
    needs: "h2spec or Go",
    command: tsx("test/compatibility/clients/h2spec.ts"),
  },
  differential: {
    summary: "Our gRPC transport against grpc-js",
    time: "1 min",
    command: tsx("test/protocol/differential/differential.ts"),
  },
  openapi: {
    summary: "Generated REST requests: no 5xx status, and no response outside the OpenAPI document",
    time: "set by --minutes",
    needs: "schemathesis 4.32",
    command: tsx("test/protocol/openapi.ts"),
  },
  "hostile-frames": {
    summary: "HTTP/2 attacks",
    time: "5 min",
    command: tsx("test/protocol/hostile/hostile-frames.ts"),
  },
  "fuzz-frames": {
    summary: "Random HTTP/2 frames",
    time: "1 min",
    command: tsx("test/protocol/fuzz/fuzz.ts"),
  },
  mutants: {
    summary: "Whether the tests detect broken rules",
    time: "10 min",
    command: tsx("test/mutants/run.ts"),
  },
  coverage: {
    summary: "Branch coverage: above 95 % for MVCC, storage and leases, and 97 % for Raft",
    time: "1 min",
    command: [process.execPath, "scripts/coverage.js"],
  },
} satisfies Record<string, Suite>;
