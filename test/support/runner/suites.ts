/** The suites that each test command runs. `npm test` must finish within 15 minutes on two idle cores, including Go's first build. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../harness/programs.ts";

export interface Suite {
  readonly name: string;
  readonly command: readonly [program: string, ...args: string[]];
  /** Programs that must be on the PATH. The suite is reported as skipped if one is missing. */
  readonly requires?: readonly string[];
  /** Counts the suite as one test, judged by its exit code. Fuzzers use this, because their iterations are not separate tests. */
  readonly isOneTest?: boolean;
}

const allTestFiles = readdirSync(join(repositoryRoot, "test"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".test.ts"))
  .map((path) => `test/${path}`)
  .sort();

const matching = (pattern: RegExp): string[] => allTestFiles.filter((file) => pattern.test(file));

const fastFiles = matching(
  /^test\/unit\/(cli|codec|server\/(auth|config|lease|mvcc|node|raft|state|watch))\//,
);
const commandFiles = matching(/^test\/integration\//);
const toolFiles = matching(
  /^test\/(simulation\/model-check|tooling\/(bench|checkers|cluster|crash|etcd-suites|simulation|protocol))\//,
);
const runbookFiles = matching(/^test\/e2e\/docs\/troubleshooting\.test/);
const guideFiles = matching(/^test\/e2e\/docs\//).filter((file) => !runbookFiles.includes(file));
const operatorFiles = matching(/^test\/e2e\/cluster\/operator\//);
const prometheusFiles = matching(/^test\/e2e\/cluster\/prometheus\.test/);
const matrixFiles = matching(/^test\/e2e\/matrix\//);
const eventSourceFiles = matching(/^test\/e2e\/browser\/event-source\.test/);
const clusterFiles = matching(/^test\/e2e\/cluster\//).filter(
  (file) => ![...operatorFiles, ...prometheusFiles].includes(file),
);

/** Every test file that is in no other group, so that a new file cannot be left out by accident. */
const unitFiles = matching(/^test\/(?!e2e\/(cluster|deploy|docs|matrix)|compatibility)/).filter(
  (file) => ![...commandFiles, ...toolFiles, ...eventSourceFiles].includes(file),
);

const mocha = (...args: string[]) =>
  [process.execPath, "node_modules/mocha/bin/mocha.js", "--exit", ...args] as const;
const inParallel = (jobs: number, files: readonly string[]) =>
  mocha("--parallel", `--jobs=${jobs}`, ...files);
const script = (name: string, args = "") =>
  ["npm", "run", "--silent", name, "--", ...args.split(" ").filter(Boolean)] as const;
const onNode = (major: string, command: readonly string[]) =>
  [process.execPath, "--import", "tsx", "test/support/runner/on-node.ts", major, ...command] as const;

export const fastSuites: readonly Suite[] = [
  {
    name: "Unit tests of the core",
    command: mocha("--parallel", "--jobs=2", "--reporter=dot", ...fastFiles),
  },
];

export const defaultSuites: readonly Suite[] = [
  { name: "Formatting, lint, layers and types", command: script("check"), isOneTest: true },
  { name: "Unit and property tests", command: inParallel(3, unitFiles) },
  { name: "Commands and the installed package", command: inParallel(2, commandFiles) },
  {
    name: "Commands in the README and the guides",
    command: mocha(...guideFiles),
    requires: ["bash", "curl"],
  },
  {
    name: "Simulator, mixed engines",
    command: script("test:simulation", "--seeds 10 --time 30s --storage mixed --jobs 2"),
    isOneTest: true,
  },
  {
    name: "Kill -9 under load",
    command: script("test:kill", "--kills 5 --keys 20000 --seed 1 --ready-limit-ms none"),
    isOneTest: true,
  },
  { name: "Disk faults, a fixed sample", command: script("test:disk", "--sample") },
  { name: "Configuration matrix, one row", command: mocha(...matrixFiles) },
  {
    name: "Conformance with the npm etcd3 client",
    command: script("test:conformance", "--only etcd3"),
  },
  {
    name: "etcd's robustness suite, a fixed sample",
    command: script("test:robustness", "--sample --jobs 2"),
  },
];

/** Returns the suites that `npm test` leaves out. Those that draw random inputs start from `seed`. */
export const extendedSuites = (seed: string): readonly Suite[] => [
  { name: "Unit and property tests with a new seed", command: inParallel(3, unitFiles) },
  {
    name: "follow, mirror and atomic at full size",
    command: [
      "env",
      "METASTORE_FULL=1",
      ...mocha(...matching(/^test\/contract\/client\/(follow-restore|atomic)\.test/)),
    ],
  },
  {
    name: "Bulk commands with a million keys",
    command: ["env", "METASTORE_FULL=1", ...mocha("test/integration/bulk/scale.test.ts")],
  },
  {
    name: "Request costs with a million keys",
    command: ["env", "METASTORE_FULL=1", ...mocha("test/contract/complexity.test.ts")],
  },
  {
    name: "REST and gRPC on 16,000 random operations",
    command: [
      "env",
      "METASTORE_FULL=1",
      `METASTORE_SEED=${seed}`,
      ...mocha("test/integration/rest/equivalence.test.ts"),
    ],
  },
  {
    name: "history, diff and rollback on 200 random histories",
    command: [
      "env",
      "METASTORE_FULL=1",
      `METASTORE_SEED=${seed}`,
      ...mocha("test/integration/history/model.test.ts"),
    ],
  },
  {
    name: "mirror from etcd with 100,000 keys",
    command: ["env", "METASTORE_FULL=1", ...mocha("test/integration/mirror/from-etcd.test.ts")],
    requires: ["etcd"],
  },
  { name: "Release check", command: script("release:check"), isOneTest: true },
  ...["22", "24", "26"].flatMap((major) => [
    {
      name: `Release check on Node ${major}`,
      command: onNode(major, script("release:check")),
      isOneTest: true,
    },
    { name: `npm test on Node ${major}`, command: onNode(major, script("test")), isOneTest: true },
  ]),
  { name: "Tests of the test tools", command: inParallel(2, toolFiles) },
  { name: "Conformance with real clients", command: script("test:conformance") },
  {
    name: "Conformance, compared with etcd 3.6",
    command: [
      "sh",
      "-c",
      'etcd36=$(npm run -s build:etcd 3.6) && PATH="$etcd36:$PATH" npm run -s test:conformance -- --only go-etcd,etcdctl',
    ],
    requires: ["go", "sh"],
  },
  { name: "Vitess's topology tests", command: script("test:vitess"), requires: ["go"] },
  { name: "etcd's standard alert rules", command: script("test:etcd-alerts"), requires: ["promtool"] },
  {
    name: "Configurations that start etcd also start MetaStore",
    command: ["env", `METASTORE_SEED=${seed}`, ...mocha("test/compatibility/flags/start.test.ts")],
    requires: ["go"],
  },
  {
    name: "etcd's black-box tests, a sample",
    command: script("test:etcd-suites", `--minutes 3 --seed ${seed}`),
    requires: ["go"],
  },
  {
    name: "Kill -9 under load",
    command: script("test:kill", `--kills 20 --keys 20000 --seed ${seed} --ready-limit-ms none`),
    isOneTest: true,
  },
  { name: "Disk faults", command: script("test:disk", `--seed ${seed}`) },
  { name: "Configuration matrix", command: script("test:matrix") },
  ...["memory", "mixed"].map((storage) => ({
    name: `Simulator, ${storage}`,
    command: script("test:simulation", `--seeds 20 --seed ${seed} --time 30s --harsh --storage ${storage}`),
    isOneTest: true,
  })),
  {
    name: "Simulator detects reintroduced bugs",
    command: script("test:simulation", "--regressions --sample"),
  },
  {
    name: "Clusters under faults, and the runbook",
    command: mocha(...clusterFiles, ...runbookFiles),
    requires: ["bash", "curl"],
  },
  {
    name: "Locks and elections under faults",
    command: script("test:locks", `--minutes 5 --seed ${seed}`),
    requires: ["go"],
    isOneTest: true,
  },
  {
    name: "Lock holders overlap without the safety margin",
    command: script("test:locks", `--minutes 15 --seed ${seed} --control`),
    requires: ["go"],
    isOneTest: true,
  },
  {
    name: "Dashboard, alerts and operations guides with a real Prometheus",
    command: [
      "env",
      "METASTORE_FULL=1",
      ...mocha(...prometheusFiles, ...matching(/^test\/e2e\/docs\/(alert-rules|operations)\.test/)),
    ],
    requires: ["bash", "curl", "prometheus", "promtool"],
  },
  {
    name: "Event streams across dropped connections and restarts",
    command: [
      "env",
      "METASTORE_FULL=1",
      `METASTORE_SEED=${seed}`,
      ...mocha(...eventSourceFiles, ...matching(/\/rest\/watch\/watch-session\.test/)),
    ],
  },
  { name: "Operator scenarios", command: mocha(...operatorFiles) },
  { name: "Operator scenarios on one cluster under load", command: script("test:operator") },
  {
    name: "Rolling upgrade",
    command: script("test:upgrade", `--minutes 0.3 --storage mixed --seed ${seed}`),
  },
  { name: "Every request at every size", command: script("test:request-sizes", `--rounds 5 --seed ${seed}`) },
  {
    name: "etcd's robustness suite",
    command: script("test:robustness", `--runs 60 --jobs 2 --seed ${seed}`),
  },
  { name: "etcd's robustness suite detects injected bugs", command: script("test:robustness", "--controls") },
  { name: "Memory limits, memory engine", command: script("test:memory", "--engine memory") },
  {
    name: "Memory limits, RocksDB",
    command: script("test:memory", "--engine rocksdb --quota 300 --size 1000,100000,1000000"),
  },
  { name: "Container image and Helm chart", command: script("test:deploy") },
  {
    name: "REST responses conform to the OpenAPI document",
    command: script("test:openapi", `--minutes 2 --seed ${seed}`),
    requires: ["schemathesis"],
    isOneTest: true,
  },
  { name: "Attack on a cluster", command: script("test:attack", `--minutes 10 --seed ${seed}`) },
  { name: "Hostile clients", command: script("test:hostile") },
  { name: "HTTP/2 conformance (h2spec)", command: script("test:h2spec") },
  {
    name: "HTTP/2 compared with grpc-js",
    command: script("test:differential", `--calls 3000 --seed ${seed}`),
  },
  { name: "HTTP/2 frame fuzzer", command: script("test:fuzz-frames", `--frames 200000 --seed ${seed}`) },
];
