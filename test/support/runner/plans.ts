/** The steps of `npm test`, `npm test -- fast` and `npm test -- extended`. `npm test` must finish within 15 minutes on two idle cores. */
import {
  atFullSize,
  type Command,
  clusterFiles,
  commandFiles,
  eventSourceFiles,
  extendedCommandFiles,
  fastFiles,
  guideFiles,
  inParallel,
  matching,
  matrixFiles,
  mocha,
  operatorFiles,
  prometheusFiles,
  runbookFiles,
  suites,
  tsx,
} from "./suites.ts";

export interface Step {
  readonly name: string;
  readonly command: Command;
  /** Programs that must be on the PATH. The step is reported as skipped if one is missing. */
  readonly requires?: readonly string[];
  /** Counts the step as one test, judged by its exit code. Fuzzers use this, because their iterations are not separate tests. */
  readonly isOneTest?: boolean;
  /**
   * Runs the step at the lowest priority while the other steps run, so that it uses the CPU time that they leave idle.
   * Only for steps that have no timeouts.
   */
  readonly isBackground?: boolean;
  /** Matches the lines of the output that the release report quotes. */
  readonly quoted?: RegExp;
  /** Lets a release pass although this step is skipped. */
  readonly isOptional?: boolean;
}

export const suite = (name: keyof typeof suites, args = ""): Command => [
  ...suites[name].command,
  ...args.split(" ").filter(Boolean),
];
const npmRun = (script: string): Command => ["npm", "run", "--silent", script];
const onNode = (major: string, command: Command): Command =>
  tsx("test/support/runner/on-node.ts", major, ...command);

export const stepsOnNode = (major: string): Step[] => [
  {
    name: `Release check on Node ${major}`,
    command: onNode(major, npmRun("release:check")),
    isOneTest: true,
  },
  {
    name: `npm test on Node ${major}`,
    command: onNode(major, npmRun("test")),
    quoted: /^Running with Node /,
  },
];

export const fastSteps: readonly Step[] = [
  {
    name: "Unit tests of the core",
    command: inParallel(2, ["--reporter=dot", ...fastFiles]),
  },
];

/** The steps that mostly wait come first, because they leave the most CPU time to the background steps. */
export const defaultSteps: readonly Step[] = [
  {
    name: "Formatting, lint, layers and types",
    command: npmRun("check"),
    isOneTest: true,
    isBackground: true,
  },
  {
    name: "Simulator, mixed engines",
    command: suite("simulation", "--seeds 6 --time 30s --storage mixed --jobs 2"),
    isOneTest: true,
    isBackground: true,
  },
  { name: "Conformance with the npm etcd3 client", command: suite("conformance", "--only etcd3") },
  { name: "Disk faults, a fixed sample", command: suite("disk", "--sample") },
  { name: "etcd's robustness suite, a fixed sample", command: suite("robustness", "--sample --jobs 2") },
  {
    name: "Kill -9 under load",
    command: suite("kill", "--kills 5 --keys 20000 --seed 1 --ready-limit-ms none"),
    isOneTest: true,
  },
  {
    name: "Commands, the installed package, the guides and one row of the configuration matrix",
    command: inParallel(
      3,
      [...matrixFiles, ...guideFiles, ...commandFiles].filter((file) => !extendedCommandFiles.includes(file)),
    ),
  },
  { name: "Unit and property tests", command: suite("unit") },
];

/** Returns the steps that `npm test` leaves out. Those that draw random inputs start from `seed`, which is also in METASTORE_SEED. */
export const extendedSteps = (seed: string): readonly Step[] => [
  { name: "Unit and property tests with a new seed", command: suite("unit") },
  { name: "The slower commands and guides", command: inParallel(3, extendedCommandFiles) },
  {
    name: "follow, mirror and atomic at full size",
    command: atFullSize(mocha(...matching(/^test\/contract\/client\/(follow-restore|atomic)\.test/))),
  },
  { name: "Rotation of a client's credentials", command: suite("rotation"), requires: ["etcd"] },
  {
    name: "Bulk commands with a million keys",
    command: atFullSize(mocha("test/integration/bulk/scale.test.ts")),
  },
  {
    name: "Request costs with a million keys",
    command: atFullSize(mocha("test/contract/complexity.test.ts")),
  },
  {
    name: "REST and gRPC on 16,000 random operations",
    command: atFullSize(mocha("test/integration/rest/equivalence.test.ts")),
  },
  {
    name: "history, diff and rollback on 200 random histories",
    command: atFullSize(mocha("test/integration/history/model.test.ts")),
  },
  {
    name: "import, rollback and revert against other clients and faults",
    command: suite("undo", `--seeds 500 --seed ${seed}`),
    requires: ["etcd"],
    isOneTest: true,
  },
  {
    name: "Restores from an archive under faults",
    command: suite("archive", `--parallel --seed ${seed}`),
    requires: ["etcd", "weed"],
  },
  {
    name: "mirror from etcd with 100,000 keys",
    command: atFullSize(mocha("test/integration/mirror/from-etcd.test.ts")),
    requires: ["etcd"],
  },
  {
    name: "Migration from etcd and back with 100,000 keys",
    command: atFullSize(mocha("test/integration/commands/snapshot-of-etcd.test.ts")),
    requires: ["etcd"],
  },
  { name: "Backups in S3", command: suite("s3"), requires: ["weed", "age", "etcd"] },
  { name: "Release check", command: npmRun("release:check"), isOneTest: true },
  ...["22", "24", "26"].flatMap(stepsOnNode),
  { name: "Client calls cancelled at each step", command: suite("cancellation") },
  { name: "The package in Next.js, Bun and Deno", command: suite("runtimes") },
  { name: "Tests of the test tools", command: suite("tools") },
  { name: "Conformance with real clients", command: suite("conformance") },
  {
    name: "Conformance, compared with etcd 3.6",
    command: [
      "sh",
      "-c",
      'etcd36=$(npm run -s build:etcd 3.6) && PATH="$etcd36:$PATH" npm test -s -- conformance --only go-etcd,etcdctl',
    ],
    requires: ["go", "sh"],
  },
  { name: "Vitess's topology tests", command: suite("vitess"), requires: ["go"] },
  { name: "Kubernetes with simulated nodes", command: suite("kubernetes-scale", "--nodes 20 --pods 500") },
  { name: "Kubernetes at a prefix quota", command: suite("kubernetes-quotas") },
  { name: "etcd's standard alert rules", command: suite("etcd-alerts"), requires: ["promtool"] },
  {
    name: "Configurations that start etcd also start MetaStore",
    command: mocha("test/compatibility/flags/start.test.ts"),
    requires: ["go"],
  },
  {
    name: "etcd's black-box tests, a sample",
    command: suite("etcd-suites", `--minutes 3 --seed ${seed}`),
    requires: ["go"],
  },
  {
    name: "Kill -9 under load",
    command: suite("kill", `--kills 20 --keys 20000 --seed ${seed} --ready-limit-ms none`),
    isOneTest: true,
  },
  { name: "Disk faults", command: suite("disk", `--seed ${seed}`) },
  { name: "Configuration matrix", command: suite("matrix") },
  ...["memory", "mixed"].map((storage) => ({
    name: `Simulator, ${storage}`,
    command: suite("simulation", `--seeds 20 --seed ${seed} --time 30s --harsh --storage ${storage}`),
    isOneTest: true,
  })),
  {
    name: "Simulator detects reintroduced bugs",
    command: suite("simulation", "--regressions --sample"),
  },
  {
    name: "Clusters under faults, and the runbook",
    command: mocha(...clusterFiles, ...runbookFiles),
    requires: ["bash", "curl"],
  },
  {
    name: "The client's guarantees and availability under faults",
    command: suite("client-faults", `--minutes 10 --seed ${seed}`),
    requires: ["etcd"],
    isOneTest: true,
  },
  {
    name: "The client's fault suite detects injected bugs",
    command: suite("client-faults", `--control --server metastore --seed ${seed}`),
    isOneTest: true,
  },
  {
    name: "Locks and elections under faults",
    command: suite("locks", `--minutes 5 --seed ${seed}`),
    requires: ["go"],
    isOneTest: true,
  },
  { name: "A scheduled job through rolling restarts", command: suite("cron"), isOneTest: true },
  {
    name: "Lock holders overlap without the safety margin",
    command: suite("locks", `--minutes 15 --seed ${seed} --control`),
    requires: ["go"],
    isOneTest: true,
  },
  {
    name: "Dashboard, alerts and operations guides with a real Prometheus",
    command: atFullSize(
      mocha(...prometheusFiles, ...matching(/^test\/e2e\/docs\/(alert-rules|operations)\.test/)),
    ),
    requires: ["bash", "curl", "prometheus", "promtool"],
  },
  {
    name: "Event streams across dropped connections and restarts",
    command: atFullSize(mocha(...eventSourceFiles, ...matching(/\/rest\/watch\/watch-session\.test/))),
  },
  { name: "The web console's Changes view", command: suite("changes-view"), requires: ["chromium"] },
  { name: "Operator scenarios", command: mocha(...operatorFiles) },
  { name: "Operator scenarios on one cluster under load", command: suite("operator") },
  { name: "Lost disks with --rejoin", command: suite("rejoin") },
  {
    name: "Rolling upgrade",
    command: suite("upgrade", `--minutes 0.3 --storage mixed --seed ${seed}`),
  },
  { name: "Stamps across restarts and snapshots", command: suite("stamps") },
  { name: "Quotas per prefix", command: suite("quotas") },
  { name: "Every request at every size", command: suite("request-sizes", `--rounds 5 --seed ${seed}`) },
  {
    name: "etcd's robustness suite",
    command: suite("robustness", `--runs 60 --jobs 2 --seed ${seed}`),
  },
  { name: "etcd's robustness suite detects injected bugs", command: suite("robustness", "--controls") },
  {
    name: "Overwrites near a quota of 1 GiB",
    command: suite("capacity", "--quota 1024 --minutes 1 --restore"),
    requires: ["go"],
    isOneTest: true,
  },
  { name: "Memory limits, memory engine", command: suite("memory") },
  {
    name: "Memory limits, RocksDB",
    command: suite(
      "memory",
      "--engine rocksdb --quota 300 --size 1000,100000,1000000 --scenario restart,backup,delete",
    ),
  },
  { name: "Container image and Helm chart", command: suite("deploy") },
  {
    name: "REST responses conform to the OpenAPI document",
    command: suite("openapi", `--minutes 2 --seed ${seed}`),
    requires: ["schemathesis"],
    isOneTest: true,
  },
  { name: "Attack on a cluster", command: suite("attack", `--minutes 10 --seed ${seed}`) },
  { name: "Hostile clients", command: suite("hostile") },
  { name: "HTTP/2 conformance (h2spec)", command: suite("h2spec") },
  {
    name: "HTTP/2 compared with grpc-js",
    command: suite("differential", `--calls 3000 --seed ${seed}`),
  },
  { name: "HTTP/2 frame fuzzer", command: suite("fuzz-frames", `--frames 200000 --seed ${seed}`) },
];
