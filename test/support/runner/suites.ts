/**
 * The suites that `npm test -- NAME` runs. A suite is either a program of its own, or the test files whose paths match a pattern.
 * `tiers.ts` says when each suite runs, and with which arguments.
 */
import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../harness/programs.ts";

export type Command = readonly [program: string, ...args: string[]];

export interface Suite {
  readonly summary: string;
  readonly command: Command;
  /** The test files that the command runs. */
  readonly files?: readonly string[];
  /** The programs that the suite needs on the PATH to run completely. "root" is that user, and "cgroups" a memory limit. */
  readonly needs?: readonly string[];
  /** Matches the reasons for which the suite skips tests even on a host that has all it needs. */
  readonly expectedSkips?: RegExp;
}

/** Matches the path of a test file. */
export const TEST_FILE = /\.test\.[cm]?[jt]sx?$/;

export const testFiles = readdirSync(join(repositoryRoot, "test"), { recursive: true, encoding: "utf8" })
  .filter((path) => TEST_FILE.test(path) && !path.includes("node_modules"))
  .map((path) => `test/${path.replaceAll("\\", "/")}`)
  .sort();

/** Returns the test files whose path, without `test/` and its two extensions, matches `pattern` completely. */
function matching(pattern: RegExp): string[] {
  const whole = new RegExp(`^test/(?:${pattern.source})\\.test\\.ts$`);
  return testFiles.filter((file) => whole.test(file));
}

export const node = (...args: string[]): Command => ["node", ...args];
export const mocha = (...args: string[]): Command => [
  "node",
  "node_modules/mocha/bin/mocha.js",
  "--exit",
  "--forbid-only",
  ...args,
];

/** The files that take longest. They start first, so that none of them runs alone at the end. */
const LONGEST =
  /\/(tutorials|acceptance|snapshot|client-guide|lock|equivalence|crash|server|corruption)\.[^/]+$/;

/** Returns the part of a suite that runs the matching files with Mocha. `isFull` makes their sampling tests exhaustive. */
function tests(pattern: RegExp, { jobs = 1, isFull = false } = {}): Pick<Suite, "command" | "files"> {
  const files = matching(pattern).sort((a, b) => Number(LONGEST.test(b)) - Number(LONGEST.test(a)));
  const command = mocha(...(jobs > 1 ? ["--parallel", `--jobs=${jobs}`] : []), ...files);
  return { files, command: isFull ? ["env", "METASTORE_FULL=1", ...command] : command };
}

const ETCD = ["etcd", "etcdctl", "etcdutl"];
const CONTROL_PLANE = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kwok"];
const IMAGE_BUILD = ["root", "buildah", "runc", "debootstrap", "ip"];

export const suites = {
  smoke: {
    summary: "The README's commands, and three members through a killed leader and a restart",
    ...tests(/smoke\/.*/, { jobs: 3 }),
    needs: ["bash"],
  },
  unit: {
    summary: "Quick tests of single modules, and the repository's conventions",
    // Each worker loads most of the source again, so more workers than cores are slower.
    ...tests(/(unit|policy)\/.*(?<!\.slow)/, { jobs: Math.min(availableParallelism(), 6) }),
  },
  "unit-slow": {
    summary: "Slow tests of single modules, contract tests, scripted simulations and the web console",
    ...tests(/unit\/.*\.slow|contract\/.*|simulation\/scenarios\/.*|e2e\/browser\/.*(?<!\.slow)/, {
      jobs: 3,
    }),
    needs: [...ETCD, "go", "age", "age-keygen", "openssl", "python3", "chromium"],
  },
  commands: {
    summary:
      "The built CLI, server and package, the guides' commands, and one row of the configuration matrix",
    ...tests(/(integration|e2e\/docs|e2e\/matrix)\/.*(?<!\.slow)|e2e\/cluster\/configuration/, { jobs: 3 }),
    needs: [
      ...ETCD,
      "root",
      "bash",
      "zsh",
      "fish",
      "pwsh",
      "curl",
      "jq",
      "flock",
      "python3",
      "systemd-notify",
    ],
  },
  "commands-slow": {
    summary: "The slow tests of commands, guides and the web console",
    ...tests(/(integration|e2e\/docs|e2e\/browser)\/.*\.slow/, { jobs: 2 }),
    needs: ["bash", "curl", "python3", "chromium", "promtool", "rclone", "weed", "systemd-analyze"],
  },
  tools: {
    summary: "Tests of the test tools",
    ...tests(/(tooling|simulation\/model-check)\/.*/, { jobs: 2 }),
  },
  static: {
    summary: "Formatting, lint, layers, types and links",
    command: ["sh", "-c", 'npm run --silent check && echo "1 passed, 0 failed"'],
  },
  package: {
    summary: "The packed package, installed from scratch",
    command: ["node", "scripts/release/check.js"],
  },
  audit: {
    summary: "Known vulnerabilities of the dependencies that a release contains",
    command: node("test/support/runner/audit.ts"),
    expectedSkips: /the registry offers no audit/,
  },
  coverage: {
    summary: "Branch coverage: above 95 % for MVCC, storage and leases, and 97 % for Raft",
    command: ["node", "scripts/coverage.js"],
  },
  "full-storage": {
    summary:
      "Crashes and corruption at every step of the WAL, the engines, backups, the archiver, the change log and migrations",
    ...tests(
      /unit\/.*\/(wal\/(crash|corruption)|rocks-database|(bolt|backup)\/reader|backup\/restore|archiver|change-log\/model)(\.slow)?|unit\/migrations\/member-crash\.slow|contract\/disk-database/,
      { jobs: 2, isFull: true },
    ),
    needs: ["age"],
  },
  "full-raft": {
    summary: "2,000 seeds of the Raft core, and a member that crashes at every disk operation",
    ...tests(/simulation\/scenarios\/(raft-simulation|member-crash)/, { jobs: 2, isFull: true }),
  },
  "full-client": {
    summary: "follow, atomic, event streams and test clusters at full size",
    ...tests(
      /contract\/client\/(follow-restore|atomic)|unit\/.*\/watch-session(\.slow)?|integration\/testing-package/,
      { jobs: 2, isFull: true },
    ),
    needs: ETCD,
  },
  "full-scale": {
    summary: "Bulk commands and request costs with a million keys, REST, history and mirror at full size",
    ...tests(
      /contract\/complexity|integration\/(bulk\/scale\.slow|rest\/equivalence|history\/model|mirror\/from-etcd)/,
      { isFull: true },
    ),
    needs: ETCD,
  },
  migration: {
    summary: "Migration from etcd and back with 100,000 keys",
    ...tests(/integration\/commands\/snapshot-of-etcd/, { isFull: true }),
    needs: ETCD,
  },
  simulation: {
    summary: "Simulated clusters under faults",
    command: node("test/simulation/run.ts"),
  },
  "model-check": {
    summary: "All orders of events for three members, within bounds",
    command: node("test/simulation/model-check/run.ts"),
  },
  "raft-traces": {
    summary: "The Raft core against the traces in a given directory",
    command: node("test/raft-traces/run.ts"),
  },
  cluster: {
    summary: "Real clusters under leader kills, partitions, pauses and resizing",
    command: node("test/e2e/cluster/run.ts"),
  },
  "cluster-tests": {
    summary: "The short scenarios of cluster, doctor, snapshots under load, and a small heap",
    ...tests(/e2e\/cluster\/(scenarios|doctor|snapshot-under-load|small-heap)/),
    needs: ["etcd"],
  },
  chaos: {
    summary: "Real clusters under random faults",
    command: node("test/e2e/cluster/chaos.ts"),
  },
  soak: {
    summary: "Memory, descriptors, disk use and latency of a cluster under steady load and periodic faults",
    command: node("test/e2e/soak/run.ts"),
  },
  locks: {
    summary: "The client's locks and elections under faults, next to Go clients",
    command: node("test/e2e/locks/run.ts"),
    needs: ["go"],
  },
  cron: {
    summary: "The coordination guide's scheduled job through 50 rolling restarts",
    command: node("test/e2e/locks/cron.ts"),
  },
  undo: {
    summary: "Imports, rollbacks and undos against other clients and faults, on MetaStore and etcd",
    command: node("test/e2e/undo/run.ts"),
    needs: ["etcd"],
  },
  "undo-model": {
    summary: "log, history and undo on three members with faults, against a model that forgets nothing",
    command: node("test/e2e/undo-model/run.ts"),
  },
  "undo-intent": {
    summary:
      "Undo in the CLI, the client and the console, judged by what the actors know about their own work",
    command: node("test/e2e/undo-intent/run.ts"),
    needs: ["etcd", "chromium"],
  },
  "record-model": {
    summary: "The recorder on three etcd members with faults, against a model that forgets nothing",
    command: node("test/e2e/record-model/run.ts"),
    needs: ETCD,
  },
  "looping-job": {
    summary:
      "Undo after a job has written three times the limit of the change log, on members and a recorder",
    ...tests(/e2e\/looping-job\/.*/),
    needs: ["etcd", "python3"],
  },
  procedures: {
    summary:
      "Random restores, forced recoveries and other procedures under long-lived clients, against a model",
    command: node("test/e2e/procedures/run.ts"),
    needs: ["etcdutl"],
  },
  rotation: {
    summary: "A client's password and certificate change under a lock and a mirror, on MetaStore and etcd",
    ...tests(/e2e\/rotation\/.*/),
    needs: ["etcd"],
  },
  s3: {
    summary: "The S3 store, and backups in S3, against a real server",
    ...tests(/compatibility\/s3\/.*/),
    needs: [...ETCD, "weed", "age"],
  },
  "operator-tests": {
    summary: "Changes of addresses, certificates and members, and the hooks of a deployment",
    ...tests(/e2e\/cluster\/operator\/.*/),
  },
  operator: {
    summary: "The incidents of the troubleshooting guide, under load",
    command: node("test/e2e/cluster/operator.ts"),
    needs: ["bash", "curl"],
  },
  rejoin: {
    summary: "Members with --rejoin lose their disks, crash and are recovered, on both engines",
    ...tests(/e2e\/cluster\/rejoin\/.*/),
  },
  upgrade: {
    summary: "A rolling upgrade from the previous release and a rollback, under load",
    command: node("test/e2e/cluster/upgrade.ts"),
  },
  stamps: {
    summary: "Authors and notes across restarts and snapshots",
    command: node("test/e2e/cluster/stamps.ts"),
    needs: ETCD,
  },
  archive: {
    summary: "Restores from an archive in S3 after kills of every process, and after the loss of all disks",
    command: node("test/e2e/archive/run.ts"),
    needs: [...ETCD, "weed"],
  },
  quotas: {
    summary: "Quotas per prefix under floods, crashes, snapshots, backups and an upgrade, and their counters",
    ...tests(/(e2e|unit\/server\/node)\/quotas\/.*/, { isFull: true }),
    needs: ETCD,
  },
  client: {
    summary: "The client's watches and leases across failures",
    ...tests(/e2e\/cluster\/client-library/),
    needs: ["etcd"],
  },
  cancellation: {
    summary: "Every asynchronous call of the client, aborted, closed and destroyed at each step",
    ...tests(/unit\/client\/cancellation\/cancellation(\.slow)?/, { isFull: true }),
  },
  runtimes: {
    summary: "The packed package in a Next.js production build, on Bun and on Deno",
    ...tests(/compatibility\/runtimes\/.*/),
  },
  "client-faults": {
    summary: "The client's guarantees and availability under faults, on MetaStore and etcd",
    command: node("test/e2e/client-faults/run.ts"),
    needs: ["etcd"],
  },
  kill: {
    summary: "kill -9 of one member under load",
    command: node("test/e2e/crash/kill-loop.ts"),
  },
  disk: {
    summary: "I/O errors and hangs at every file operation, power failures, and damaged files",
    command: node("test/e2e/disk/run.ts"),
    needs: ["root", "go"],
  },
  matrix: {
    summary: "A cluster's life in every pair of engine, --wal-dir, TLS, token type and size",
    ...tests(/e2e\/matrix\/.*/, { isFull: true }),
  },
  attack: {
    summary: "All attacks on every port of a cluster",
    command: node("test/e2e/attack/run.ts"),
    needs: ["cgroups"],
  },
  hostile: {
    summary: "Malicious clients",
    command: node("test/e2e/crash/hostile.ts"),
  },
  "client-memory": {
    summary: "Attacks on the memory of a member with 256 MiB",
    command: node("test/e2e/crash/client-memory.ts"),
    needs: ["cgroups"],
  },
  "request-sizes": {
    summary: "Every RPC with extreme values, on both engines",
    command: node("test/e2e/crash/request-sizes.ts"),
  },
  memory: {
    summary: "Members that fill up under a memory limit",
    command: node("test/e2e/memory/run.ts"),
    needs: ["cgroups"],
  },
  capacity: {
    summary: "One member near its quota under overwrites and compactions, then a restart and a backup",
    command: node("test/e2e/memory/capacity.ts"),
    needs: ["go"],
  },
  conformance: {
    summary: "Go's clientv3, etcdctl and npm's etcd3",
    command: node("test/compatibility/clients/run.ts"),
    files: matching(/compatibility\/clients\/etcd3\/.*/),
    needs: [...ETCD, "go"],
    expectedSkips: /needs a new store|etcd 3\.7 drops the lease/,
  },
  "conformance-3.6": {
    summary: "Go's clientv3 and etcdctl, compared with etcd 3.6",
    command: [
      "sh",
      "-c",
      'etcd36=$(npm run -s build:etcd 3.6) && PATH="$etcd36:$PATH" npm test -s -- conformance --only go-etcd,etcdctl',
    ],
    needs: ["go"],
    expectedSkips: /the server has no RangeStream|requires version/,
  },
  flags: {
    summary: "Configurations that start etcd also start MetaStore",
    ...tests(/compatibility\/flags\/.*/),
    needs: ["go", "etcd"],
  },
  "etcd-versions": {
    summary:
      "History, undo, the recorder, mirrors and follow() on etcd 3.4 to 3.7 and its gRPC proxy, and backups on 3.6 and 3.7",
    ...tests(/compatibility\/etcd-versions\/.*/),
    needs: ["go"],
  },
  "etcd-suites": {
    summary: "etcd's end-to-end tests",
    command: node("test/compatibility/etcd-suites/run.ts"),
    needs: ["go"],
    expectedSkips: /etcd's test skipped itself$/,
  },
  robustness: {
    summary: "etcd's robustness suite",
    command: node("test/compatibility/robustness/run.ts"),
    needs: ["go"],
  },
  kubernetes: {
    summary: "kube-apiserver on a cluster whose members are killed",
    command: node("test/compatibility/clients/kubernetes/run.ts"),
    needs: ["go"],
  },
  "kubernetes-scale": {
    summary: "A Kubernetes control plane with simulated nodes, on both engines and etcd",
    command: node("test/compatibility/clients/kubernetes/scale.ts"),
    needs: [...CONTROL_PLANE, "etcd"],
  },
  "kubernetes-controllers": {
    summary: "A Kubernetes control plane at its quotas",
    ...tests(/compatibility\/clients\/kubernetes\/.*/),
    needs: CONTROL_PLANE,
  },
  "undo-kubernetes": {
    summary: "The undo runbook on a real Kubernetes node, with three controller managers",
    command: node("test/e2e/undo-kubernetes/run.ts"),
    files: matching(/e2e\/undo-kubernetes\/.*/),
    needs: [
      ...ETCD,
      "root",
      "busybox",
      "helm",
      "kubectl",
      "kubelet",
      "containerd",
      "coredns",
      "argocd",
      "redis-server",
    ],
  },
  deploy: {
    summary: "The container image, the Compose file, the systemd unit and the Helm chart's objects",
    ...tests(/e2e\/deploy\/[^/]*/),
    needs: [...IMAGE_BUILD, "helm", "kubectl", "kube-apiserver", "docker-compose"],
  },
  "deploy-kubernetes": {
    summary: "The Kubernetes guide on a real cluster, under writes and with alerts",
    command: node("test/e2e/deploy/kubernetes/run.ts"),
    files: matching(/e2e\/deploy\/kubernetes\/.*/),
    needs: [
      ...IMAGE_BUILD,
      "helm",
      "kubectl",
      "kubelet",
      "containerd",
      "coredns",
      "prometheus",
      "weed",
      "argocd",
      "redis-server",
    ],
  },
  vitess: {
    summary: "Vitess's etcd2topo tests, on both engines",
    command: node("test/compatibility/clients/vitess/run.ts"),
    needs: ["go"],
  },
  prometheus: {
    summary: "The dashboard, the alerts and the operations guides with a real Prometheus",
    ...tests(/e2e\/(cluster\/(alerts|prometheus)|docs\/operations\.slow)/, { isFull: true }),
    needs: ["bash", "curl", "prometheus", "promtool", "rclone", "weed", "systemd-analyze"],
  },
  "etcd-alerts": {
    summary: "etcd's standard alert rules, on etcd and both engines",
    ...tests(/compatibility\/alerts\/.*/),
    needs: ["etcd", "promtool", "strace"],
  },
  patroni: {
    summary: "PostgreSQL failover under Patroni",
    command: node("test/compatibility/clients/patroni.ts"),
    needs: ["root", "patroni", "psql", "pkill"],
  },
  "grpc-clients": {
    summary: "gRPC clients in Go, Java, JavaScript, Python and Rust",
    command: node("test/compatibility/clients/stacks/run.ts"),
    needs: ["go", "javac", "mvn", "python3.15", "cargo"],
  },
  h2spec: {
    summary: "HTTP/2 conformance",
    command: node("test/compatibility/clients/h2spec.ts"),
    needs: ["go"],
  },
  differential: {
    summary: "Our gRPC transport against grpc-js",
    command: node("test/protocol/differential/differential.ts"),
  },
  openapi: {
    summary: "Generated REST requests: no 5xx status, and no response outside the OpenAPI document",
    command: node("test/protocol/openapi.ts"),
    needs: ["schemathesis"],
  },
  "hostile-frames": {
    summary: "HTTP/2 attacks",
    command: node("test/protocol/hostile/hostile-frames.ts"),
  },
  "fuzz-frames": {
    summary: "Random HTTP/2 frames",
    command: node("test/protocol/fuzz/fuzz.ts"),
  },
} satisfies Record<string, Suite>;
