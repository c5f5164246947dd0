/**
 * Runs etcd's robustness suite against MetaStore: `npm test -- robustness`. The traffic, the Go client, the model and the
 * validators are etcd's, so they share no assumptions with MetaStore's checkers.
 *
 * - `--runs N`, `--jobs N`: the number of runs, and of concurrent ones. 60 runs cover every fault on both engines.
 * - `--seed N`: the seed of the first run.
 * - `--engine`, `--traffic`, `--fault`: uses this value for all runs. `plan.ts` lists the names.
 * - `--sample`: makes the three fixed runs of CI.
 * - `--controls`: injects the bugs of `controls.ts`, one for each validator, which must be detected.
 * - `--keep`: also keeps the reports of runs that pass.
 *
 * A run injects one fault. The traffic lasts at least one second and 50 revisions before and after it. That replaces etcd's
 * minimum request rate, so a slow host makes a run longer instead of failing it. The members' hashes and logs must then agree, and
 * the validators `linearizable`, `watch` and `serializable` must all report `ok`. The last two need the executed requests, which
 * the driver takes from `metastore wal dump` and writes as a WAL in etcd's format. etcd's snapshot faults are replaced by our own,
 * because its proxy cuts only incoming connections.
 *
 * A failed run prints its folder. `driver.log` there has the reason, and `report/history.html` shows where a history is not
 * linearizable. `linearizable=TIMED-OUT` means that the search was undecided after two minutes. Its cost grows exponentially with
 * the writes whose outcome is unknown.
 */
import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild, findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { buildControl, type Control, controls } from "./controls.ts";
import { buildDriver, runDriver } from "./driver.ts";
import { engines, faults, planRuns, type Run, sample, traffics } from "./plan.ts";
import { describeOutcome, hasPassed, isCaughtBy } from "./verdict.ts";

const { values: flags } = parseArgs({
  options: {
    runs: { type: "string", default: "10" },
    jobs: { type: "string", default: "1" },
    seed: { type: "string", default: String(randomInt(1, 1_000_000)) },
    engine: { type: "string" },
    traffic: { type: "string" },
    fault: { type: "string" },
    sample: { type: "boolean", default: false },
    controls: { type: "boolean", default: false },
    keep: { type: "boolean", default: false },
  },
});

interface Job {
  readonly run: Run;
  readonly control?: Control;
}

function positiveFlag(name: "runs" | "jobs" | "seed"): number {
  if (/^[1-9]\d*$/.test(flags[name])) return Number(flags[name]);
  throw new Error(`--${name} must be a positive integer, got "${flags[name]}"`);
}

function choiceFlag<T extends string>(
  name: "engine" | "traffic" | "fault",
  choices: readonly T[],
): T | undefined {
  const choice = choices.find((each) => each === flags[name]);
  if (choice !== undefined || flags[name] === undefined) return choice;
  throw new Error(`--${name} must be one of ${choices.join(", ")}, got "${flags[name]}"`);
}

function selectJobs(): Job[] {
  if (flags.controls) return controls.map((control) => ({ run: control.run, control }));
  if (flags.sample) return sample.map((run) => ({ run }));
  return planRuns(positiveFlag("runs"), positiveFlag("seed"), {
    engine: choiceFlag("engine", engines),
    traffic: choiceFlag("traffic", traffics),
    fault: choiceFlag("fault", faults),
  }).map((run) => ({ run }));
}

function reasonToSkip(): string | undefined {
  if (findProgram("go") === undefined) return "go is not on the PATH";
  return process.platform === "linux" ? undefined : "isolating a member needs Linux's /proc";
}

/** Executes a job, prints its line, and returns whether it passed. */
async function execute(driver: string, { run, control }: Job): Promise<boolean> {
  const dir = mkdtempSync(join(tmpdir(), "metastore-robustness-"));
  const program =
    control === undefined ? join(repositoryRoot, "bin", "run.js") : buildControl(control, join(dir, "build"));
  const startMs = performance.now();
  const outcome = await runDriver(driver, program, run, dir);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1).padStart(5);
  const isPass = control === undefined ? hasPassed(outcome) : isCaughtBy(control.validator, outcome);
  const settings = `${run.engine.padEnd(7)} ${run.traffic.padEnd(15)} ${run.fault.padEnd(23)} members=${run.members} seed=${run.seed}`;
  console.log(`${isPass ? "passed" : "failed"} ${seconds} s  ${settings} ${describeOutcome(outcome)}`);
  if (control !== undefined) console.log(`    control ${isPass ? "caught" : "NOT CAUGHT"}: ${control.name}`);
  if (isPass && !flags.keep) rmSync(dir, { recursive: true });
  else console.log(`    report: ${dir} (start with driver.log)`);
  return isPass;
}

async function main(): Promise<number> {
  const jobs = selectJobs();
  const concurrency = positiveFlag("jobs");
  const reason = reasonToSkip();
  if (reason !== undefined) return skipSuite("robustness", reason);
  checkBuild();
  const driver = buildDriver();
  const counts = { passed: 0, failed: 0 };
  const work = async (): Promise<void> => {
    for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) {
      const isPass = await execute(driver, job);
      counts[isPass ? "passed" : "failed"]++;
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  console.log(`${counts.passed} passed, ${counts.failed} failed, 0 skipped`);
  return counts.failed === 0 ? 0 : 1;
}

process.exitCode = await main();
