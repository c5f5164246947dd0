/** The steps of `npm test -- release`: the extended plan, every other suite, and the sampling tests at full size. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../harness/programs.ts";
import { extendedSteps, type Step, stepsOnNode, suite } from "../plans.ts";
import { atFullSize, inParallel, matching, type suites, tsx } from "../suites.ts";

/** The suites that a release does not run, with the reason. */
export const exceptions: Partial<Record<keyof typeof suites, string>> = {
  "raft-traces":
    "It needs a directory of traces as its argument. The repository's own traces are part of `npm test`.",
};

/** The steps of the extended plan that a larger step below replaces. */
export const replacedSamples = [
  "etcd's black-box tests, a sample",
  "etcd's robustness suite",
  "Simulator detects reintroduced bugs",
];

/** Returns the test files that METASTORE_FULL makes exhaustive, and that none of `steps` runs at that size. */
function sampledFilesNotIn(steps: readonly Step[]): string[] {
  const covered = steps.flatMap(({ command }) => (command.includes("METASTORE_FULL=1") ? command : []));
  // The shared suite of the disk databases reads the variable for the files that import it.
  const isSampled = (file: string): boolean =>
    /process\.env\W+METASTORE_FULL|disk-database-suite/.test(
      readFileSync(join(repositoryRoot, file), "utf8"),
    );
  return matching(/./).filter((file) => !covered.includes(file) && isSampled(file));
}

/** The names identify the steps in the stored results. The steps that reveal most for their time come first. */
export const releaseSteps = (seed: string): readonly Step[] => [
  ...stepsOnNode("20"),
  {
    name: "Dependency audit",
    command: tsx("test/support/runner/release/audit.ts"),
    isOneTest: true,
    isOptional: true,
    quoted: /^(found )?\d+ .*vulnerabilit/,
  },
  { name: "Branch coverage", command: suite("coverage"), isOneTest: true, quoted: / branches covered/ },
  { name: "All mutants", command: suite("mutants", "--write"), isOneTest: true, quoted: /^\d+ killed, / },
  { name: "All commands", command: suite("commands") },
  { name: "All guides", command: suite("guides") },
  { name: "The client's watches and leases", command: suite("client"), requires: ["etcd"] },
  ...extendedSteps(seed).filter(({ name }) => !replacedSamples.includes(name)),
  {
    name: "The other sampling tests at full size",
    command: atFullSize(inParallel(2, sampledFilesNotIn(extendedSteps(seed)))),
  },
  { name: "HTTP/2 attacks", command: suite("hostile-frames") },
  { name: "Attacks on the memory of a small member", command: suite("client-memory") },
  { name: "gRPC clients in five languages", command: suite("grpc-clients") },
  { name: "PostgreSQL failover under Patroni", command: suite("patroni") },
  { name: "kube-apiserver while members are killed", command: suite("kubernetes") },
  {
    name: "etcd's robustness suite, 100 runs",
    command: suite("robustness", `--runs 100 --jobs 2 --seed ${seed}`),
  },
  { name: "etcd's black-box tests, all", command: suite("etcd-suites"), quoted: /^(common|e2e): / },
  ...["memory", "mixed"].map((storage) => ({
    name: `Simulator, 1,000 seeds, ${storage}`,
    command: suite("simulation", `--seeds 1000 --seed ${seed} --storage ${storage}`),
    isOneTest: true,
    quoted: /^(seeds|virtual time|events) /,
  })),
  { name: "Simulator detects all reintroduced bugs", command: suite("simulation", "--regressions") },
  {
    name: "Simulator detects injected bugs",
    command: suite("simulation", "--injected-bugs --time 15s"),
    isOneTest: true,
  },
  { name: "Model checker", command: suite("model-check"), isOneTest: true, quoted: / events deep, / },
  {
    name: "Model checker detects injected bugs",
    command: suite("model-check", "--injected-bugs --states 30000"),
    isOneTest: true,
    quoted: / injected bugs found$/,
  },
  { name: "Cluster scenarios at full size", command: suite("cluster", `--seed ${seed}`) },
  {
    name: "Random faults on real clusters",
    command: suite("chaos", `--minutes 20 --storage mixed --quiet --seed ${seed}`),
    isOneTest: true,
  },
  ...["memory", "rocksdb"].map((engine) => ({
    name: `The Kubernetes guide on a real cluster, ${engine}`,
    command: suite("deploy-kubernetes", `--engine ${engine}`),
  })),
  { name: "Soak test", command: suite("soak", `--seed ${seed} --write`) },
];

const versionCommands = [
  "node --version",
  "npm --version",
  "go version",
  "etcd --version",
  "kube-apiserver --version",
  "helm version --short",
  "prometheus --version",
  "weed version",
  "age --version",
  "chromium --version",
  "patroni --version",
  "schemathesis --version",
  "python3 --version",
  "java --version",
  "cargo --version",
];

/** Returns one line for the host, and one for the version of each program that the suites use. */
export function toolVersions(): string[] {
  const memoryGib = Math.round(totalmem() / 2 ** 30);
  const versions = versionCommands.map((command) => {
    const [program, ...args] = command.split(" ") as [string, ...string[]];
    const { error, stdout, stderr } = spawnSync(program, args, { encoding: "utf8" });
    return `${program}: ${error === undefined ? (stdout + stderr).trim().split("\n")[0] : "not installed"}`;
  });
  return [
    `host: ${process.platform} ${process.arch}, ${availableParallelism()} cores, ${memoryGib} GiB`,
    ...versions,
  ];
}
