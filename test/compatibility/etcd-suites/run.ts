/**
 * etcd's own black-box tests against MetaStore: npm run test:etcd-suites [-- --only REGEX] [--minutes N] [--server PROGRAM]
 * [--output FOLDER] [--timeout 5m]. Prints a line for each test, and ends with "N passed, N failed, N skipped". What test/compatibility/etcd-suites/exceptions.ts names
 * may fail, and is told when it passes. --minutes runs as many tests as fit in that time, in an
 * order chosen by --seed, and retries a failed test once.
 * --server names another etcd, such as the real one, to see whether a test is sound here. --output keeps what each test printed.
 */
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild, findProgram } from "../../support/harness/index.ts";
import { exceptions } from "./exceptions.ts";
import { exceptionFor, type Outcome, outcomesOf, tallyOf } from "./outcome.ts";
import { openPrograms, type Programs, type Suite } from "./programs.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    minutes: { type: "string" },
    seed: { type: "string", default: "1" },
    server: { type: "string" },
    output: { type: "string" },
    // The slowest test that passes on etcd takes two minutes.
    timeout: { type: "string", default: "5m" },
  },
});

interface Test {
  readonly suite: Suite;
  readonly name: string;
}

const counts = { passed: 0, failed: 0, skipped: 0 };
/** The cases of each test that ran, by the name of its suite. */
const ran = new Map<string, Outcome[][]>();
const failures: string[] = [];

function testsOf(suite: Suite, programs: Programs): Test[] {
  const args = ["-test.list=.", `-bin-dir=${programs.binFolder}`];
  const { stdout } = spawnSync(suite.program, args, { cwd: programs.workFolder, encoding: "utf8" });
  return stdout.split("\n").flatMap((name) => (/^Test/.test(name) ? [{ suite, name }] : []));
}

/** Returns the tests that have no exception, shuffled by the seed. */
function sampleOf(tests: readonly Test[]): Test[] {
  const place = ({ name }: Test): string =>
    createHash("sha256").update(`${flags.seed} ${name}`).digest("hex");
  return tests
    .filter(({ name }) => exceptionFor(name, exceptions) === undefined)
    .sort((one, other) => (place(one) < place(other) ? -1 : 1));
}

/** What the test printed. */
function run({ suite, name }: Test, { binFolder, certFolder, workFolder }: Programs) {
  const args = ["-test.v", `-test.run=^${name}$`, `-test.timeout=${flags.timeout}`];
  const child = spawn(suite.program, [...args, `-bin-dir=${binFolder}`, `-cert-dir=${certFolder}`], {
    cwd: workFolder,
    stdio: ["ignore", "pipe", "pipe"],
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
  }
  return new Promise<string>((done, fail) => {
    child.once("error", fail);
    child.once("exit", () => {
      child.stdout.destroy();
      child.stderr.destroy();
      done(output);
    });
  });
}

function surprisesIn(cases: readonly Outcome[]): Outcome[] {
  return cases.filter(
    ({ name, result }) => result === "failed" && exceptionFor(name, exceptions) === undefined,
  );
}

/** One line, and one more for each case that failed. */
function tell({ suite, name }: Test, cases: readonly Outcome[]): void {
  const failed = cases.filter(({ result }) => result === "failed");
  const surprises = surprisesIn(cases);
  const hasPassed = cases.some(({ result }) => result === "passed");
  const result = surprises.length > 0 ? "failed" : hasPassed ? "passed" : "skipped";
  counts[result] += 1;
  const seconds = cases.reduce((sum, each) => sum + each.seconds, 0).toFixed(1);
  const ofCases = cases.length > 1 ? `, ${cases.length} cases` : "";
  console.log(`${result.padEnd(8)}${seconds.padStart(6)} s  ${suite.name} ${name}${ofCases}`);
  for (const each of failed) {
    console.log(`    ${each.name}: ${exceptionFor(each.name, exceptions)?.reason ?? "FAILED"}`);
  }
  failures.push(...surprises.map((each) => `failed: ${suite.name} ${each.name}`));
}

/** The exceptions that nothing of this run needed, though it was there and passed. */
function needless(): string[] {
  const outcomes = [...ran.values()].flat(2);
  return exceptions
    .filter((exception) => {
      const covered = outcomes.filter(({ name }) => exceptionFor(name, [exception]) !== undefined);
      return covered.length > 0 && covered.every(({ result }) => result === "passed");
    })
    .map(({ name }) => `passes, and exceptions.ts need not name it: ${name}`);
}

async function runAll(programs: Programs): Promise<void> {
  const all = programs.suites.flatMap((suite) => testsOf(suite, programs));
  const wanted = all.filter(({ name }) => new RegExp(flags.only).test(name));
  const isSample = flags.minutes !== undefined;
  const endMs = isSample ? Date.now() + Number(flags.minutes) * 60_000 : Number.POSITIVE_INFINITY;
  for (const test of isSample ? sampleOf(wanted) : wanted) {
    if (Date.now() > endMs) return;
    let output = await run(test, programs);
    // Most of them have ten seconds for all that they do, and a sample is to tell of this revision, not of the moment.
    if (isSample && surprisesIn(outcomesOf(output)).length > 0) {
      console.log(`${test.name} failed, and is run again`);
      output = await run(test, programs);
    }
    if (flags.output !== undefined) {
      mkdirSync(flags.output, { recursive: true });
      writeFileSync(join(flags.output, `${test.name}.txt`), output);
    }
    const cases = outcomesOf(output);
    if (cases.length === 0) throw new Error(`${test.name} did not run:\n${output}`);
    ran.set(test.suite.name, [...(ran.get(test.suite.name) ?? []), cases]);
    tell(test, cases);
  }
}

async function main(): Promise<number> {
  if (findProgram("go") === undefined) {
    console.log("skipped: go is not on the PATH\n0 passed, 0 failed, 1 skipped");
    return 0;
  }
  checkBuild();
  const programs = openPrograms(flags.server === undefined ? undefined : resolve(flags.server));
  try {
    await runAll(programs);
  } finally {
    programs.remove();
  }
  for (const line of [...needless(), ...failures]) console.log(line);
  for (const [suite, tests] of ran) console.log(`${suite}: ${tallyOf(tests, exceptions)}`);
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  return counts.failed === 0 && counts.passed > 0 ? 0 : 1;
}

process.exitCode = await main();
