/**
 * Entry point of `npm test`.
 *
 * `npm test -- SUITE [ARGUMENT...]` runs one suite of `suites.ts` with these arguments, and `npm test -- --list` lists the suites.
 * `npm test -- [fast|extended] [--only REGEX]` runs a plan of `plans.ts`, or those of its steps whose names match. The output of a
 * plan ends with the duration of each step, the reasons for skips, the failures, and the line "N passed, N failed, N skipped".
 * `npm test -- release [--only REGEX] [--from COMMIT]` verifies a release, as docs/internals/releasing.md describes.
 */
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { delimiter } from "node:path";
import { parseArgs } from "node:util";
import { buildEtcd } from "../../compatibility/etcd-suites/programs.ts";
import { findProgram, repositoryRoot } from "../harness/programs.ts";
import { type Counts, failureExcerpt, skipReasons } from "./output.ts";
import { defaultSteps, extendedSteps, fastSteps, type Step } from "./plans.ts";
import { releaseSteps, toolVersions } from "./release/plan.ts";
import { ReleaseError, verifyRelease } from "./release/verify.ts";
import { type Result, runStep } from "./step.ts";
import { type Suite, suites } from "./suites.ts";

const EXIT_USAGE = 2;

const plans = {
  fast: "Unit tests of the core (under 1 min)",
  extended: "The slower suites with a new seed, and npm test on Node 22, 24 and 26 (2 h)",
  release: "Every suite at one commit, with a report. It resumes where it stopped (about 12 h)",
};

async function runInOrder(steps: readonly Step[]): Promise<Result[]> {
  const results: Result[] = [];
  for (const step of steps) {
    const print = (text: string) => step.isBackground || process.stdout.write(text);
    print(`\n=== ${step.name}\n`);
    results.push(await runStep(step, print));
  }
  return results;
}

/** Builds the reference etcd if Go is installed, and puts it on the PATH ahead of any other version. */
function addReferenceEtcd(): void {
  if (findProgram("go") === undefined) return;
  console.log("Preparing the reference etcd. Go needs a few minutes to build it the first time.");
  process.env["PATH"] = `${buildEtcd()}${delimiter}${process.env["PATH"]}`;
}

/** Prints the summary and returns the totals. Failures come last, because CI systems often keep only the end of a log. */
function printSummary(results: readonly Result[]): Counts {
  console.log("\n=== Summary");
  for (const { name, counts, seconds } of results) {
    const verdict = counts.failed > 0 ? "FAILED" : counts.passed > 0 ? "passed" : "skipped";
    console.log(`${verdict.padEnd(8)}${seconds.toFixed(0).padStart(5)} s  ${name}`);
  }
  for (const reason of results.flatMap(({ output }) => skipReasons(output)))
    console.log(`skipped: ${reason}`);
  for (const { name, counts, output } of results) {
    if (counts.failed > 0) console.log(`\n=== Failed: ${name}\n${failureExcerpt(output)}`);
  }
  const sum = (key: keyof Counts): number => results.reduce((total, { counts }) => total + counts[key], 0);
  const total = { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") };
  console.log(`\n${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
  return total;
}

const newSeed = (): string => process.env["METASTORE_SEED"] ?? String(Date.now() % 1_000_000);

function stepsOf(plan: string | undefined): readonly Step[] {
  if (plan === undefined) return defaultSteps;
  if (plan === "fast") return fastSteps;
  // The other plans use a fixed seed so that they are repeatable. This one looks for new failures.
  process.env["METASTORE_SEED"] = newSeed();
  console.log(`To repeat this run, set METASTORE_SEED=${process.env["METASTORE_SEED"]}`);
  return extendedSteps(process.env["METASTORE_SEED"]);
}

async function runRelease(only: RegExp | undefined, from: string | undefined): Promise<number> {
  const interruption = new AbortController();
  // This process outlives the running step, which may have servers to stop and file systems to unmount.
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => interruption.abort());
  try {
    const isVerified = await verifyRelease({
      root: repositoryRoot,
      stepsOf: releaseSteps,
      seed: newSeed(),
      only,
      from,
      prepare: () => {
        addReferenceEtcd();
        return toolVersions();
      },
      print: (text) => process.stdout.write(text),
      signal: interruption.signal,
    });
    return isVerified ? 0 : 1;
  } catch (error) {
    if (!(error instanceof ReleaseError)) throw error;
    console.error(error.message);
    return EXIT_USAGE;
  }
}

/** Runs a plan, or the default one if `plan` is undefined, and returns the exit code. */
async function runPlan(plan: string | undefined, args: string[]): Promise<number> {
  let only: RegExp | undefined;
  let from: string | undefined;
  try {
    const { values } = parseArgs({ args, options: { only: { type: "string" }, from: { type: "string" } } });
    if (values.from !== undefined && plan !== "release") throw new Error("only the release plan has --from");
    only = values.only === undefined ? undefined : new RegExp(values.only, "i");
    from = values.from;
  } catch (error) {
    console.error(
      `${(error as Error).message}\nUsage: npm test -- [fast|extended|release] [--only REGEX], or npm test -- SUITE [ARGUMENT...]`,
    );
    return EXIT_USAGE;
  }
  if (plan === "release") return runRelease(only, from);
  const steps = stepsOf(plan).filter(({ name }) => only?.test(name) ?? true);
  if (plan !== "fast") addReferenceEtcd();
  const [background, foreground] = await Promise.all([
    runInOrder(steps.filter(({ isBackground }) => isBackground)),
    runInOrder(steps.filter(({ isBackground }) => !isBackground)),
  ]);
  for (const { name, output } of background) console.log(`\n=== ${name}\n${output}`);
  const total = printSummary([...background, ...foreground]);
  return total.failed === 0 && total.passed > 0 ? 0 : 1;
}

/** Runs a suite on this process's terminal, and returns its exit code. */
function runSuite({ command: [program, ...ownArgs] }: Suite, args: readonly string[]): Promise<number> {
  const child = spawn(program, [...ownArgs, ...args], { cwd: repositoryRoot, stdio: "inherit" });
  // This process outlives the suite, which may have servers to stop and file systems to unmount.
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  return new Promise((resolve, reject) => {
    child
      .once("error", reject)
      .once("exit", (code, signal) => resolve(code ?? 128 + constants.signals[signal!]));
  });
}

function printList(): void {
  for (const [name, summary] of Object.entries(plans)) console.log(`${name.padEnd(19)}${summary}`);
  for (const [name, { summary, time, needs }] of Object.entries<Suite>(suites))
    console.log(`${name.padEnd(19)}${summary} (${time}${needs === undefined ? "" : `; needs ${needs}`})`);
}

async function main(args: string[]): Promise<number> {
  const [name, ...rest] = args;
  if (name === "--list" || name === "--help") {
    printList();
    return 0;
  }
  if (name === undefined || name.startsWith("-")) return runPlan(undefined, args);
  if (Object.hasOwn(plans, name)) return runPlan(name, rest);
  if (Object.hasOwn(suites, name)) return runSuite(suites[name as keyof typeof suites], rest);
  const names = [...Object.keys(plans), ...Object.keys(suites)].sort();
  console.error(
    `unknown suite "${name}"\nChoose one of ${names.join(", ")}. npm test -- --list describes them.`,
  );
  return EXIT_USAGE;
}

process.exitCode = await main(process.argv.slice(2));
