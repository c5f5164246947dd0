/** Runs the external programs of the deployment tests, and waits for conditions. */
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";

const WAIT_TIMEOUT_MS = 300_000;

/** Runs a program in the repository's root and returns its stdout. Rejects with its output if it fails. */
export async function run(program: string, ...args: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd: repositoryRoot, maxBuffer: 2 ** 26 })).stdout;
  } catch (error) {
    const { message, stdout } = error as Error & { stdout?: string };
    throw new Error(`${message}${stdout ?? ""}`);
  }
}

/** Returns the reason to skip a test that needs these programs, or false if all are installed. */
export function missingPrograms(...programs: string[]): string | false {
  const missing = programs.filter((program) => findProgram(program) === undefined);
  return missing.length > 0 && `requires ${missing.join(" and ")} on the PATH`;
}

/** Polls until `condition` returns true. A condition that throws counts as false. */
export async function until(description: string, condition: () => unknown): Promise<void> {
  const endMs = performance.now() + WAIT_TIMEOUT_MS;
  let cause: unknown;
  while (performance.now() < endMs) {
    try {
      if (await condition()) return;
    } catch (error) {
      cause = error;
    }
    await sleep(500);
  }
  throw new Error(`timed out waiting until ${description}`, { cause });
}
