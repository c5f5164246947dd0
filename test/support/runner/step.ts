/** Runs the steps of a tier, keeps their output in log files, and prints one line for each. */
import { spawn } from "node:child_process";
import { appendFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../harness/programs.ts";
import { type Counts, countTests, failureExcerpt, skipReasons } from "./output.ts";
import type { Step } from "./tiers.ts";

export interface Result {
  readonly name: string;
  readonly counts: Counts;
  readonly seconds: number;
  readonly skipReasons: readonly string[];
  /** What went wrong, if the step failed. */
  readonly failure: string | undefined;
}

export interface RunOptions {
  readonly logFolder: string;
  /** Fails a step that skips a test for a reason that its suite does not expect, such as a missing program. */
  readonly isStrict: boolean;
  /** Starts no further step after a failure. */
  readonly isBailing: boolean;
  /** Sends SIGTERM to the running steps and starts no other. The steps may still stop servers and unmount file systems. */
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** Runs the stages in order, and returns the results of the steps that started. */
export async function runStages(
  stages: readonly (readonly Step[])[],
  options: RunOptions,
): Promise<Result[]> {
  const results: Result[] = [];
  const runInOrder = async (steps: readonly Step[]): Promise<void> => {
    for (const step of steps) {
      if (options.signal.aborted || (options.isBailing && results.some(hasFailed))) return;
      const result = await runStep(step, options);
      results.push(result);
      options.print(describeResult(result));
    }
  };
  for (const steps of stages) {
    await Promise.all(
      [true, false].map((is) => runInOrder(steps.filter((step) => step.isBackground === is))),
    );
  }
  return results;
}

export const hasFailed = ({ failure }: Result): boolean => failure !== undefined;

function describeResult(result: Result): string {
  const { name, counts, seconds } = result;
  const verdict = hasFailed(result) ? "FAILED" : counts.passed > 0 ? "passed" : "skipped";
  const tests = `${counts.passed} of ${counts.passed + counts.failed + counts.skipped}`;
  return `${verdict.padEnd(8)}${tests.padStart(12)}${seconds.toFixed(0).padStart(6)} s  ${name}`;
}

async function runStep(step: Step, { logFolder, isStrict, signal }: RunOptions): Promise<Result> {
  const { name, command, isBackground, expectedSkips } = step;
  const logPath = join(logFolder, `${name.replaceAll(/\W+/g, "-")}.log`);
  let output = "";
  const record = (text: string): void => {
    appendFileSync(logPath, text);
    output += text;
  };
  const startMs = performance.now();
  const child = spawn(command[0], command.slice(1), {
    cwd: repositoryRoot,
    stdio: ["ignore", "pipe", "pipe"],
    signal,
  });
  if (isBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", record);
  // A program that cannot be started still emits "close", with a negative code.
  child.on("error", (error) => record(`${error.message}\n`));
  const code = await new Promise<number | null>((resolve) => child.once("close", resolve));
  const seconds = (performance.now() - startMs) / 1_000;

  const counts = countTests(output, signal.aborted ? null : code);
  const reasons = skipReasons(output);
  const result = { name, counts, seconds, skipReasons: reasons, failure: undefined };
  if (counts.failed > 0) return { ...result, failure: failureExcerpt(output) };
  const unexpected =
    counts.skipped > 0 && reasons.length === 0
      ? ["no reason was printed"]
      : reasons.filter((reason) => !expectedSkips?.test(reason));
  if (!isStrict || unexpected.length === 0) return result;
  const failure = `This tier must run every test, but the step skipped some:\n${unexpected.join("\n")}`;
  return { ...result, counts: { ...counts, failed: 1 }, failure };
}
