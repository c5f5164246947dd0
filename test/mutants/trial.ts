/**
 * The child process of a trial. Receives a plan over IPC, runs its tests until one fails, and reports the
 * result.
 */

import { relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import Mocha from "mocha";
import { runTraceFile, traceFilesBelow } from "../raft-traces/trace-file.ts";
import { InvariantViolation } from "../simulation/invariants/violation.ts";
import { runRaftSimulation } from "../simulation/members/raft-simulation.ts";
import { runSimulation } from "../simulation/simulation.ts";
import { mochaHooks } from "../support/root-hooks.ts";
import type { TrialPlan } from "./trial-plan.ts";

/** A message from the trial process to its parent. */
export type TrialReport =
  /** Sent before each test starts, so that the parent can name a test that hangs. */
  | { readonly kind: "trying"; readonly what: string }
  | { readonly kind: "killed"; readonly by: string; readonly why: string }
  | { readonly kind: "survived" }
  /** The mutant is invalid code, so the trial says nothing about the tests. */
  | { readonly kind: "broken"; readonly why: string };

/** Simulated time during which faults are injected, per seed. */
const CORE_SAFETY_MS = 10_000;
const CLUSTER_SAFETY_MS = 15_000;
const TEST_TIMEOUT_MS = 20_000;

/** The test that killed a mutant, and its failure message. */
interface Finding {
  readonly by: string;
  readonly why: string;
}

function sendReport(report: TrialReport): void {
  process.send!(report);
}

function reasonOf(error: unknown): string {
  const text = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  return text.replaceAll(/\s+/g, " ").slice(0, 200);
}

function findByTraces(folders: readonly string[]): Finding | undefined {
  for (const folder of folders) {
    for (const path of traceFilesBelow(folder)) {
      const by = `trace ${relative(folder, path).replace(/\.txt$/, "")}`;
      sendReport({ kind: "trying", what: by });
      const { difference } = runTraceFile(path);
      if (difference === undefined) continue;
      const { line, head } = difference.directive;
      return { by, why: `line ${line}: ${head[0]}` };
    }
  }
  return undefined;
}

/** Suppresses Mocha's output. Results are sent over IPC instead. */
class SilentReporter extends Mocha.reporters.Base {
  override epilogue(): void {}
}

/** Runs one test file and stops at the first failure. */
async function findByTests(file: string): Promise<Finding | undefined> {
  const mocha = new Mocha({
    bail: true,
    timeout: TEST_TIMEOUT_MS,
    reporter: SilentReporter,
    rootHooks: mochaHooks,
  });
  mocha.addFile(resolve(file));
  await mocha.loadFilesAsync();
  return await new Promise((done) => {
    let found: Finding | undefined;
    const name = file.replace(/^test\/(unit\/server\/)?/, "").replace(/\.test\.ts$/, ".test");
    const runner = mocha.run(() => done(found));
    runner.on("test", (test) => sendReport({ kind: "trying", what: `${name}: ${test.fullTitle()}` }));
    runner.on("fail", (test, error) => {
      found ??= { by: `${name}: ${test.fullTitle()}`, why: reasonOf(error) };
    });
  });
}

async function findBySeeds(
  name: string,
  seeds: number,
  run: (seed: number) => Promise<unknown>,
): Promise<Finding | undefined> {
  for (let seed = 1; seed <= seeds; seed++) {
    const by = `${name}, seed ${seed}`;
    sendReport({ kind: "trying", what: by });
    try {
      await run(seed);
    } catch (error) {
      return {
        by,
        why: error instanceof InvariantViolation ? error.message.split("\n")[0]! : reasonOf(error),
      };
    }
  }
  return undefined;
}

async function find({
  traceFolders,
  testFiles,
  coreSeeds,
  clusterSeeds,
}: TrialPlan): Promise<Finding | undefined> {
  const traced = findByTraces(traceFolders);
  if (traced !== undefined) return traced;
  for (const file of testFiles) {
    const tested = await findByTests(file);
    if (tested !== undefined) return tested;
  }
  const core = (seed: number) => runRaftSimulation({ seed, safetyMs: CORE_SAFETY_MS });
  const cluster = (seed: number) => runSimulation({ seed, safetyMs: CLUSTER_SAFETY_MS });
  return (
    (await findBySeeds("Raft core simulator", coreSeeds, core)) ??
    (await findBySeeds("simulator", clusterSeeds, cluster))
  );
}

async function run(plan: TrialPlan): Promise<TrialReport> {
  if (plan.mutatedFile !== undefined) {
    try {
      await import(pathToFileURL(resolve(plan.mutatedFile)).href);
    } catch (error) {
      return { kind: "broken", why: reasonOf(error) };
    }
  }
  const found = await find(plan);
  if (found === undefined) return { kind: "survived" };
  // An undefined name is a mistake in the mutant and does not count as a kill.
  if (/\bReferenceError\b/.test(found.why)) return { kind: "broken", why: found.why };
  return { kind: "killed", ...found };
}

process.once("message", (plan) => {
  run(plan as TrialPlan).then(
    (report) => process.send!(report, () => process.exit(0)),
    (error: unknown) => {
      process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
      process.exit(1);
    },
  );
});
