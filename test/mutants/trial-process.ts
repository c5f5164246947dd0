/**
 * Runs a trial (trial.ts) in a child process, so that a mutant that hangs or crashes cannot stop the whole
 * run.
 */

import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import type { TrialReport } from "./trial.ts";
import type { TrialPlan } from "./trial-plan.ts";

/** The result of a trial. "broken" means that the mutant itself is invalid. */
type TrialResult =
  | { readonly kind: "killed"; readonly by: string; readonly why: string }
  | { readonly kind: "survived" }
  | { readonly kind: "broken"; readonly why: string };

export type TrialOutcome = TrialResult & { readonly tookMs: number };

const STDERR_CHARS_MAX = 2_000;
let running: ChildProcess | undefined;

/** Kills the running trial. Called when the parent process exits. */
export function abandonTrial(): void {
  running?.kill("SIGKILL");
}

/**
 * Runs the plan in a child process on the copy at `root`. The mutant also counts as killed if the child
 * crashes or takes longer than `limitMs`.
 */
export function runTrial(root: string, plan: TrialPlan, limitMs: number): Promise<TrialOutcome> {
  const startMs = performance.now();
  const child = fork(join(root, "test/mutants/trial.ts"), {
    cwd: root,
    // The loader of .mocharc.json. With tsx, Mocha would load a second copy of each module that the root hooks use.
    execArgv: ["--import", "./test/support/load-typescript.js", "--enable-source-maps"],
    stdio: ["ignore", "ignore", "pipe", "ipc"],
  });
  running = child;
  let currentTest = "startup";
  let stderrTail = "";
  let outcome: TrialResult | undefined;
  const limit = setTimeout(() => {
    const why = `the trial did not finish within ${Math.round(limitMs / 1000)} s`;
    outcome ??= { kind: "killed", by: `timeout in ${currentTest}`, why } as const;
    child.kill("SIGKILL");
  }, limitMs);
  child.stderr!.on("data", (chunk: Buffer) => {
    stderrTail = (stderrTail + chunk.toString("utf8")).slice(-STDERR_CHARS_MAX);
  });
  child.on("message", (message) => {
    const report = message as TrialReport;
    if (report.kind === "trying") currentTest = report.what;
    else outcome ??= report;
  });
  child.send(plan);
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code, signal) => {
      clearTimeout(limit);
      running = undefined;
      const by = `process exit in ${currentTest}`;
      const exited = {
        kind: "killed",
        by,
        why: `the trial exited with ${code ?? signal}: ${stderrTail.trim()}`,
      } as const;
      resolve({ ...(outcome ?? exited), tookMs: performance.now() - startMs } as TrialOutcome);
    });
  });
}
