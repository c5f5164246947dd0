/**
 * Runs the unmodified `common` and `e2e` packages of etcd's test module against MetaStore: `npm test -- etcd-suites`. They start
 * bin/run.js in place of etcd, and use etcd's own etcdctl and etcdutl. The tests in exceptions.ts are allowed to fail, and are
 * reported if they pass. A test whose subtests all fail as expected is not counted in the last line of the output.
 *
 * - `--only REGEX`: runs only the tests whose names match.
 * - `--minutes N`, `--seed N`: runs a sample in the seed's order. Expected failures are left out, and a failed test is retried
 *   once.
 * - `--server PATH`: tests another server. The reference etcd shows whether a failing test works on this host at all.
 * - `--output DIR`: saves each test's output.
 * - `--timeout DURATION`: the timeout of each test.
 *
 * etcd's framework also reads `EXPECT_DEBUG=1`, for verbose output, and `E2E_TEST_MINIMAL=true`, for fewer configurations. The
 * tests use fixed ports, so concurrent runs each need a network namespace:
 * `unshare --net sh -c 'ip link set lo up; npm test -- etcd-suites'`.
 *
 * To update etcd, run `go get -t go.etcd.io/etcd/tests/v3/{common,e2e}@VERSION go.etcd.io/etcd/{etcdctl,etcdutl}/v3@VERSION` here.
 * Do not run `go mod tidy`. This folder has no Go source files, so that would remove every requirement from go.mod.
 */
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild, findProgram } from "../../support/harness/index.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { exceptions as listedExceptions } from "./exceptions.ts";
import { categoryOf, exceptionFor, type Outcome, outcomesOf, tallyOf } from "./outcome.ts";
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
/** Results of the tests that have run, by suite name. Each test is a list of its subtests' results. */
const ran = new Map<string, Outcome[][]>();
const failures: string[] = [];
/** The listed exceptions, without those whose test has run and has not shown their reason. */
let exceptions = listedExceptions;

function testsOf(suite: Suite, programs: Programs): Test[] {
  const args = ["-test.list=.", `-bin-dir=${programs.binFolder}`];
  const { status, stdout, stderr } = spawnSync(suite.program, args, {
    cwd: programs.workFolder,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`cannot list the tests of ${suite.program}:\n${stderr}`);
  return stdout.split("\n").flatMap((name) => (/^Test/.test(name) ? [{ suite, name }] : []));
}

/** Returns the tests that are not expected to fail, shuffled by the seed. */
function sampleOf(tests: readonly Test[]): Test[] {
  const sortKey = ({ name }: Test): string =>
    createHash("sha256").update(`${flags.seed} ${name}`).digest("hex");
  return tests
    .filter(({ name }) => exceptionFor(name, exceptions) === undefined)
    .sort((one, other) => (sortKey(one) < sortKey(other) ? -1 : 1));
}

/** Runs one test and returns its output. */
function run({ suite, name }: Test, { binFolder, certFolder, workFolder }: Programs) {
  // Some tests leave a default data directory behind, next to which a member with another name refuses to start.
  rmSync(workFolder, { recursive: true });
  mkdirSync(workFolder);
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

function unexpectedFailuresIn(cases: readonly Outcome[]): Outcome[] {
  return cases.filter(
    ({ name, result }) => result === "failed" && exceptionFor(name, exceptions) === undefined,
  );
}

/** Returns the failed assertions in a test's output, or the end of the output if there are none. */
function reasonIn(output: string): string {
  return output.match(/^\s+Error Trace:[\s\S]*?^\s+Test:.*$/gm)?.join("\n") ?? output.slice(-4_000);
}

/**
 * Counts a test's result and prints it, with an extra line for each failed subtest. A test that failed as expected is
 * counted only in the tally of its suite.
 */
function report({ suite, name }: Test, cases: readonly Outcome[]): void {
  const failed = cases.filter(({ result }) => result === "failed");
  const unexpectedFailures = unexpectedFailuresIn(cases);
  const category = categoryOf(cases, exceptions);
  if (category === "skipped by etcd") {
    counts.skipped++;
    console.log(`skipped: etcd-suites ${suite.name} ${name}: etcd's test skipped itself`);
    return;
  }
  if (category !== "failed as expected") counts[category === "failed" ? "failed" : "passed"]++;
  const seconds = cases.reduce((sum, each) => sum + each.seconds, 0).toFixed(1);
  const caseCount = cases.length > 1 ? `, ${cases.length} cases` : "";
  console.log(`${category.padEnd(18)}${seconds.padStart(6)} s  ${suite.name} ${name}${caseCount}`);
  for (const each of failed) {
    console.log(`    ${each.name}: ${exceptionFor(each.name, exceptions)?.reason ?? "FAILED"}`);
  }
  failures.push(...unexpectedFailures.map((each) => `failed: ${suite.name} ${each.name}`));
}

/** Returns a message for each expected failure whose tests ran and all passed. */
function obsoleteExceptions(): string[] {
  const outcomes = [...ran.values()].flat(2);
  return exceptions
    .filter((exception) => {
      const covered = outcomes.filter(({ name }) => exceptionFor(name, [exception]) !== undefined);
      return (
        !exception.isIntermittent && covered.length > 0 && covered.every(({ result }) => result === "passed")
      );
    })
    .map(({ name }) => `passed unexpectedly; remove it from exceptions.ts: ${name}`);
}

async function runAll(programs: Programs): Promise<void> {
  const all = programs.suites.flatMap((suite) => testsOf(suite, programs));
  const wanted = all.filter(({ name }) => new RegExp(flags.only).test(name));
  const isSample = flags.minutes !== undefined;
  const endMs = isSample ? Date.now() + Number(flags.minutes) * 60_000 : Number.POSITIVE_INFINITY;
  for (const test of isSample ? sampleOf(wanted) : wanted) {
    if (Date.now() > endMs) return;
    let startedMs = Date.now();
    let output = await run(test, programs);
    // Most tests have a ten-second timeout. Retry once, so that a load spike on the host does not fail a
    // sample.
    if (isSample && unexpectedFailuresIn(outcomesOf(output)).length > 0) {
      console.log(`${test.name} failed; retrying once`);
      startedMs = Date.now();
      output = await run(test, programs);
    }
    if (flags.output !== undefined) {
      mkdirSync(flags.output, { recursive: true });
      writeFileSync(join(flags.output, `${test.name}.txt`), output);
    }
    exceptions = exceptions.filter(
      ({ name, appliesIf }) => name !== test.name || (appliesIf?.(output, Date.now() - startedMs) ?? true),
    );
    const cases = outcomesOf(output);
    if (cases.length === 0) throw new Error(`${test.name} did not run:\n${output}`);
    ran.set(test.suite.name, [...(ran.get(test.suite.name) ?? []), cases]);
    report(test, cases);
    if (unexpectedFailuresIn(cases).length > 0) console.log(reasonIn(output));
  }
}

async function main(): Promise<number> {
  if (findProgram("go") === undefined) return skipSuite("etcd-suites", "go is not on the PATH");
  checkBuild();
  const programs = openPrograms(flags.server === undefined ? undefined : resolve(flags.server));
  try {
    await runAll(programs);
  } finally {
    programs.remove();
  }
  for (const line of [...obsoleteExceptions(), ...failures]) console.log(line);
  for (const [suite, tests] of ran) console.log(`${suite}: ${tallyOf(tests, exceptions)}`);
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  return counts.failed === 0 && counts.passed > 0 ? 0 : 1;
}

process.exitCode = await main();
