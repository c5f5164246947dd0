/** Starts the built CLI in the background, for tests that signal it or wait for its output. */

import { existsSync, readFileSync } from "node:fs";
import { noUserConfig } from "../../support/harness/index.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { buildCli } from "../support/cli-build.ts";

const started: Program[] = [];

/** Starts a process in its own session. */
export function startInBackground(
  command: readonly string[],
  env: Record<string, string>,
  cwd: string,
): Program {
  started.push(
    new Program(command, {
      cwd,
      env: { PATH: process.env["PATH"], ...noUserConfig, ...env },
      detached: true,
    }),
  );
  return started.at(-1)!;
}

/** Returns the program and the arguments that run the built CLI. */
export async function cliCommand(): Promise<string[]> {
  return metastoreCommand([], await buildCli());
}

/** Kills the process groups of the background processes that still run. */
export function killBackground(): void {
  for (const { process: child } of started.splice(0))
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, "SIGKILL");
}

/** Returns the lines of a file, or none if the file does not exist. */
export function linesOf(path: string): string[] {
  return existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
}
