/** Starts the built CLI in the background, for tests that signal it or wait for its output. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { noUserConfig } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { buildCli } from "../support/cli-build.ts";

const started: Background[] = [];

/** A process that runs in its own session, and whose output is collected. */
export class Background {
  stdout = "";
  stderr = "";
  /** Resolves with the exit code, or with the name of the signal that ended the process. */
  readonly ended: Promise<number | string>;
  readonly process: ChildProcess;

  constructor([program, ...args]: readonly string[], env: Record<string, string>, cwd: string) {
    const environment = { PATH: process.env["PATH"], ...noUserConfig, ...env };
    this.process = spawn(program!, args, { cwd, env: environment, detached: true });
    for (const name of ["stdout", "stderr"] as const) {
      this.process[name]!.setEncoding("utf8").on("data", (text: string) => {
        this[name] += text;
      });
    }
    this.ended = once(this.process, "close").then(([code, signal]) => code ?? signal);
    started.push(this);
  }

  prints(text: string): Promise<unknown> {
    return until(
      () => this.stdout.includes(text),
      () => `${JSON.stringify(text)} in ${this.stdout.slice(-500)}${this.stderr}`,
    );
  }
}

/** Returns the program and the arguments that run the built CLI. */
export async function cliCommand(): Promise<string[]> {
  return [process.execPath, join(await buildCli(), "bin/run.js")];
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
