/** Runs one step of a plan, and counts its tests. */
import { spawn } from "node:child_process";
import { constants, setPriority } from "node:os";
import { findProgram, repositoryRoot } from "../harness/programs.ts";
import { type Counts, countAsOneTest, countTests } from "./output.ts";
import type { Step } from "./plans.ts";

export interface Result {
  readonly name: string;
  readonly counts: Counts;
  readonly output: string;
  readonly seconds: number;
}

export interface StepOptions {
  readonly env?: NodeJS.ProcessEnv;
  /** Sends SIGTERM to the step. The result still waits for the step to exit. */
  readonly signal?: AbortSignal;
}

/** Runs a step, and passes its output to `print` as it arrives. */
export async function runStep(
  { name, command: [program, ...args], requires = [], isOneTest, isBackground }: Step,
  print: (text: string) => void,
  { env, signal }: StepOptions = {},
): Promise<Result> {
  let output = "";
  const record = (text: string): void => {
    print(text);
    output += text;
  };
  const missing = requires.filter((each) => findProgram(each) === undefined);
  if (missing.length > 0) {
    record(`skipped: ${name}: requires ${missing.join(" and ")} on the PATH\n`);
    return { name, counts: { passed: 0, failed: 0, skipped: 1 }, output, seconds: 0 };
  }
  const startMs = performance.now();
  const child = spawn(program, args, { cwd: repositoryRoot, stdio: ["ignore", "pipe", "pipe"], env, signal });
  if (isBackground && child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", record);
  // A program that cannot be started still emits "close", with a negative code.
  child.on("error", (error) => record(`${error.message}\n`));
  const code = await new Promise<number | null>((resolve) => child.once("close", resolve));
  const counts = (isOneTest ? countAsOneTest : countTests)(output, code);
  return { name, counts, output, seconds: (performance.now() - startMs) / 1_000 };
}
