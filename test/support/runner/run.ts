/**
 * Entry point of `npm test`.
 *
 * `npm test -- [ci|nightly|weekly] [--only REGEX]` runs a tier of `tiers.ts`, or those of its steps whose names match, and `npm test -- release`
 * runs the gate. They print one line for each step, and end with the reasons for skips, the failures, and the line "N passed, N failed,
 * N skipped". `npm test -- SUITE [ARGUMENT...]` runs one suite of `suites.ts` with all its output, and
 * `npm test -- FILE [ARGUMENT...]` runs a test file with Mocha. `--list` lists the suites, or the steps of a tier.
 */
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { isBuildCurrent } from "../../../scripts/build-stamp.cjs";
import { buildEtcd } from "../../compatibility/etcd-suites/programs.ts";
import { missingCgroupSupport } from "../../e2e/memory/cgroup.ts";
import { findProgram, repositoryRoot } from "../harness/programs.ts";
import { assertStillAt, checkoutOf, cleanCommitOf, SetupError } from "./gate.ts";
import type { Counts } from "./output.ts";
import { writeReport } from "./report.ts";
import { hasFailed, type Result, runStages } from "./step.ts";
import { type Command, mocha, type Suite, suites, TEST_FILE } from "./suites.ts";
import { minutesOf, type Step, stagesOf, type Tier, tiers } from "./tiers.ts";

const EXIT_USAGE = 2;
const USAGE = `Usage: npm test -- [ci|nightly|weekly] [--only REGEX] [--list]
       npm test -- release [--list]
       npm test -- SUITE [ARGUMENT...]
       npm test -- FILE [-f TITLE]`;

function parseTierOptions(tier: Tier, args: string[]): { only: RegExp | undefined; isListed: boolean } {
  try {
    const { values } = parseArgs({ args, options: { only: { type: "string" }, list: { type: "boolean" } } });
    if (tier === "release" && values.only !== undefined)
      throw new Error("the gate runs all its steps in one run, so it has no --only");
    const only = values.only === undefined ? undefined : new RegExp(values.only, "i");
    return { only, isListed: values.list === true };
  } catch (error) {
    throw new SetupError(`${(error as Error).message}\n${USAGE}`);
  }
}

/** Builds the reference etcd if Go is installed, and puts it first on the PATH. Returns a failed result if the build fails. */
function addReferenceEtcd(): Result[] {
  if (findProgram("go") === undefined) return [];
  console.log("Preparing the reference etcd. Go needs a few minutes to build it the first time.");
  try {
    process.env["PATH"] = `${buildEtcd()}${delimiter}${process.env["PATH"]}`;
    return [];
  } catch (error) {
    const failure = `${(error as Error).message}\nRepair Go, or remove it from the PATH to skip the tests that need it.`;
    const counts = { passed: 0, failed: 1, skipped: 0 };
    return [{ name: "the build of etcd", counts, seconds: 0, skipReasons: [], failure }];
  }
}

function assertNeedsAreMet(steps: readonly Step[]): void {
  const isMet = (need: string): boolean => {
    if (need === "root") return process.getuid?.() === 0;
    return need === "cgroups" ? missingCgroupSupport() === undefined : findProgram(need) !== undefined;
  };
  const missing = [...new Set(steps.flatMap(({ needs = [] }) => needs))].filter((need) => !isMet(need));
  if (missing.length === 0) return;
  throw new SetupError(
    `this tier must run every test, but the host lacks: ${missing.join(", ")}\nInstall the programs with .ci/install-tools, and run the tier as root. docs/internals/releasing.md explains cgroups.`,
  );
}

/** Prints the summary. Failures come last, because CI systems often keep only the end of a log. */
function printSummary(results: readonly Result[], notes: readonly string[]): void {
  console.log("\n=== Summary");
  for (const reason of results.flatMap(({ skipReasons }) => skipReasons)) console.log(`skipped: ${reason}`);
  for (const { name, failure } of results.filter(hasFailed))
    console.log(`\n=== Failed: ${name}\n${failure}\n`);
  for (const note of notes) console.log(note);
  const sum = (key: keyof Counts): number => results.reduce((total, { counts }) => total + counts[key], 0);
  console.log(`${sum("passed")} passed, ${sum("failed")} failed, ${sum("skipped")} skipped`);
}

/** Runs a tier and returns the exit code. */
async function runTier(tier: Tier, args: string[]): Promise<number> {
  const { only, isListed } = parseTierOptions(tier, args);
  const seed = Number(process.env["METASTORE_SEED"] ?? Date.now() % 1_000_000);
  const stages = stagesOf(tier, seed).map((stage) => stage.filter(({ name }) => only?.test(name) ?? true));
  const steps = stages.flat();
  if (isListed) {
    for (const { name, minutes } of steps) console.log(`${minutes.toFixed(1).padStart(5)} min  ${name}`);
    return 0;
  }

  // npm builds before the tests, unless it is configured to ignore scripts.
  if (steps.length > 0 && !isBuildCurrent(repositoryRoot))
    throw new SetupError("dist/ was not built from the current sources\nRun npm run build.");
  const startMs = performance.now();
  const commit = tier === "release" ? cleanCommitOf(repositoryRoot) : undefined;
  const isStrict = tier === "release" || tier === "nightly" || tier === "weekly";
  const results = tier === "default" ? [] : addReferenceEtcd();
  if (isStrict) {
    if (results.length > 0) throw new SetupError(results[0]!.failure);
    assertNeedsAreMet(steps);
    // The other tiers keep the tests' fixed seeds, so that a change is not blamed for a failure that it did not cause.
    process.env["METASTORE_SEED"] = String(seed);
    console.log(`To repeat this run, set METASTORE_SEED=${seed}`);
  }
  const checkout = isStrict ? checkoutOf(repositoryRoot) : undefined;

  const interruption = new AbortController();
  const { signal } = interruption;
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => interruption.abort());
  const logFolder = mkdtempSync(join(tmpdir(), "metastore-test-logs-"));
  const minutes = Math.ceil(steps.reduce((sum, step) => sum + step.minutes, 0));
  console.log(`Running ${steps.length} steps, about ${minutes} min on two cores. Logs: ${logFolder}\n`);
  const isBailing = commit !== undefined;
  results.push(...(await runStages(stages, { logFolder, isStrict, isBailing, signal, print: console.log })));

  const notes: string[] = [];
  if (steps.length === 0)
    notes.push(`No step of this tier matches --only ${only?.source}. --list shows the steps.`);
  if (signal.aborted) notes.push("The run was interrupted.");
  const hasPassed =
    notes.length === 0 && !results.some(hasFailed) && results.some(({ counts }) => counts.passed > 0);
  if (results.some(hasFailed))
    notes.push(`The logs are in ${logFolder}. To repeat a step, pass its name after "npm test --".`);
  else if (!isStrict) rmSync(logFolder, { recursive: true });
  if (commit !== undefined) assertStillAt(repositoryRoot, commit);
  if (checkout !== undefined && steps.length > 0) {
    const { headline, path } = writeReport(logFolder, {
      tier,
      checkout,
      seed,
      stepCount: steps.length,
      minutes: (performance.now() - startMs) / 60_000,
      results,
    });
    notes.push(`${headline} See ${path}.`);
  }
  printSummary(results, notes);
  return hasPassed ? 0 : 1;
}

/** Runs a command on this process's terminal, and returns its exit code. */
function runCommand([program, ...ownArgs]: Command, args: readonly string[]): Promise<number> {
  const child = spawn(program, [...ownArgs, ...args], { cwd: repositoryRoot, stdio: "inherit" });
  // This process outlives the suite, which may have servers to stop and file systems to unmount.
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  return new Promise((settle, reject) => {
    child
      .once("error", reject)
      .once("exit", (code, signal) => settle(code ?? 128 + constants.signals[signal!]));
  });
}

/** Runs test files with Mocha. npm starts the runner in the repository's root, so a path is relative to npm's INIT_CWD. */
function runFiles(args: readonly string[]): Promise<number> {
  const mochaArgs = args.map((arg) => {
    if (!TEST_FILE.test(arg)) return arg;
    const path = resolve(process.env["INIT_CWD"] ?? ".", arg);
    if (!existsSync(path)) throw new SetupError(`the test file ${path} does not exist`);
    return path;
  });
  return runCommand(mocha("--fail-zero"), mochaArgs);
}

function printList(): void {
  for (const tier of tiers)
    console.log(
      `${tier.padEnd(24)}A tier of about ${Math.ceil(minutesOf(tier))} min. "npm test -- ${tier} --list" shows its steps.`,
    );
  for (const [name, { summary, needs }] of Object.entries<Suite>(suites))
    console.log(`${name.padEnd(24)}${summary}${needs === undefined ? "" : ` (needs ${needs.join(", ")})`}`);
}

async function main(args: string[]): Promise<number> {
  const [name, ...rest] = args;
  if (name === "--list" || name === "--help") {
    if (name === "--help") console.log(`${USAGE}\n`);
    printList();
    return 0;
  }
  if (name === undefined || name.startsWith("-")) return runTier("default", args);
  if (tiers.includes(name as Tier)) return runTier(name as Tier, rest);
  if (Object.hasOwn(suites, name)) return runCommand(suites[name as keyof typeof suites].command, rest);
  if (TEST_FILE.test(name)) return runFiles(args);
  const names = [...tiers, ...Object.keys(suites)].sort();
  throw new SetupError(
    `unknown suite "${name}"\nChoose one of ${names.join(", ")}, or pass a test file. npm test -- --list describes them.`,
  );
}

// A reader such as `head` may close the pipe early.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
});

process.exitCode = await main(process.argv.slice(2)).catch((error: unknown) => {
  if (!(error instanceof SetupError)) throw error;
  console.error(error.message);
  return EXIT_USAGE;
});
