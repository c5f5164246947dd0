/**
 * Entry point of `npm test`.
 *
 * `npm test -- SUITE [ARGUMENT...]` runs one suite of `suites.ts` with these arguments, and `npm test -- --list` lists the suites.
 * `npm test -- [fast|extended] [--only REGEX]` runs a plan of `plans.ts`, or those of its steps whose names match. The output of a
 * plan ends with the duration of each step, the reasons for skips, the failures, and the line "N passed, N failed, N skipped".
 */
import { spawn } from "node:child_process";
import { constants, setPriority } from "node:os";
import { delimiter } from "node:path";
import { parseArgs } from "node:util";
import { buildEtcd } from "../../compatibility/etcd-suites/programs.ts";
import { findProgram, repositoryRoot } from "../harness/programs.ts";
import { type Counts, countTests, failureExcerpt, skipReasons } from "./output.ts";
import { defaultSteps, extendedSteps, fastSteps, type Step } from "./plans.ts";
import { type Suite, suites } from "./suites.ts";

const EXIT_USAGE = 2;

const plans = {
  fast: "Unit tests of the core (under 1 min)",
  extended: "The slower suites with a new seed, and npm test on Node 22, 24 and 26 (2 h)",
};

interface Result {
  readonly name: string;
  readonly counts: Counts;
  readonly output: string;
  readonly seconds: number;
}

function runCommand({
  command: [program, ...args],
  isBackground,
}: Step): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd: repositoryRoot, stdio: ["ignore", "pipe", "pipe"] });
    if (isBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        if (!isBackground) process.stdout.write(text);
        output += text;
      });
    }
    child.once("error", reject).once("close", (code) => resolve({ code, output }));
  });
}

async function runStep(step: Step): Promise<Result> {
  const { name, requires = [], isOneTest, isBackground } = step;
  if (!isBackground) console.log(`\n=== ${name}`);
  const missing = requires.filter((program) => findProgram(program) === undefined);
  if (missing.length > 0) {
    const output = `skipped: ${name}: requires ${missing.join(" and ")} on the PATH`;
    console.log(output);
    return { name, counts: { passed: 0, failed: 0, skipped: 1 }, output, seconds: 0 };
  }
  const startMs = performance.now();
  const { code, output } = await runCommand(step);
  const single = { passed: code === 0 ? 1 : 0, failed: code === 0 ? 0 : 1, skipped: 0 };
  const counts = isOneTest ? single : countTests(output, code);
  return { name, counts, output, seconds: (performance.now() - startMs) / 1_000 };
}

async function runInOrder(steps: readonly Step[]): Promise<Result[]> {
  const results: Result[] = [];
  for (const step of steps) results.push(await runStep(step));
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

function stepsOf(plan: string | undefined): readonly Step[] {
  if (plan === undefined) return defaultSteps;
  if (plan === "fast") return fastSteps;
  // The other plans use a fixed seed so that they are repeatable. This one looks for new failures.
  process.env["METASTORE_SEED"] ??= String(Date.now() % 1_000_000);
  console.log(`To repeat this run, set METASTORE_SEED=${process.env["METASTORE_SEED"]}`);
  return extendedSteps(process.env["METASTORE_SEED"]);
}

/** Runs a plan, or the default one if `plan` is undefined, and returns the exit code. */
async function runPlan(plan: string | undefined, args: string[]): Promise<number> {
  let only: RegExp;
  try {
    const { values } = parseArgs({ args, options: { only: { type: "string", default: "" } } });
    only = new RegExp(values.only, "i");
  } catch (error) {
    console.error(
      `${(error as Error).message}\nUsage: npm test -- [fast|extended] [--only REGEX], or npm test -- SUITE [ARGUMENT...]`,
    );
    return EXIT_USAGE;
  }
  const steps = stepsOf(plan).filter(({ name }) => only.test(name));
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
