/** Runs the external programs of the deployment tests, and waits for conditions. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";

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
export function waitUntil(description: string, condition: () => unknown): Promise<void> {
  const check = async () => assert.ok(await condition(), `timed out waiting until ${description}`);
  return untilSucceeds(check, WAIT_TIMEOUT_MS);
}
