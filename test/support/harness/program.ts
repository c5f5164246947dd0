/** Runs a program as a child process. Every server that a test starts as a process runs through this class. */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { createWriteStream } from "node:fs";
import { join } from "node:path";
import { until } from "./polling.ts";
import { repositoryRoot } from "./programs.ts";

export interface ProgramOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** Starts the process in a session of its own. */
  readonly detached?: boolean;
  /** Appends the output to this file instead of keeping it in memory, for processes that may run for hours. */
  readonly logPath?: string;
}

const LINES_SHOWN = 20;
const LINE_LENGTH_SHOWN = 600;
/** Log lines that say nothing about a failure: the configuration, and slow requests on a busy host. */
const NOISE = /"data-dir":|"msg":"request stats"/;

const running = new Set<Program>();
process.on("exit", killAllPrograms);

export function killAllPrograms(): void {
  for (const program of running) void program.kill();
}

/** Returns the command line that runs the `metastore` executable of the package at `root`. */
export function metastoreCommand(args: readonly string[], root = repositoryRoot): string[] {
  return [process.execPath, join(root, "bin/run.js"), ...args];
}

export class Program {
  stdout = "";
  stderr = "";
  /** Both streams, in the order in which their text arrived. */
  output = "";
  /** The exit code or the fatal signal, or undefined until the process has exited and its output has been read. */
  status: number | string | undefined;
  /** Resolves with `status`. */
  readonly exited: Promise<number | string>;
  readonly process: ChildProcessWithoutNullStreams;

  constructor([program, ...args]: readonly string[], { logPath, ...options }: ProgramOptions = {}) {
    if (program === undefined) throw new Error("empty command line");
    this.process = spawn(program, args, options);
    running.add(this);
    const log = logPath === undefined ? undefined : createWriteStream(logPath, { flags: "a" });
    for (const name of ["stdout", "stderr"] as const) {
      if (log !== undefined) this.process[name].pipe(log, { end: false });
      else this.process[name].setEncoding("utf8").on("data", (text: string) => this.#record(name, text));
    }
    // A program that cannot be started still emits "close".
    this.process.on("error", (error) => this.#record("stderr", `${error.message}\n`));
    this.exited = new Promise((resolve) => {
      this.process.once("close", async (code, signal) => {
        if (log !== undefined) await new Promise((flushed) => log.end(flushed));
        running.delete(this);
        this.status = code ?? String(signal);
        resolve(this.status);
      });
    });
  }

  get isRunning(): boolean {
    return this.status === undefined;
  }

  /** Waits until `text` appears in the output, and throws if the process exits first. */
  async prints(text: string, stream: "stdout" | "stderr" | "output" = "output"): Promise<void> {
    const failure = (): string => `${JSON.stringify(text)} is printed; ${this.describe()}`;
    await until(() => this[stream].includes(text) || !this.isRunning, failure);
    if (!this[stream].includes(text)) throw new Error(`expected that ${failure()}`);
  }

  /** Waits for the process to exit, and throws unless its exit code is 0. */
  async succeed(limitMs?: number): Promise<void> {
    await until(
      () => !this.isRunning,
      () => `the process exits; ${this.describe()}`,
      limitMs,
    );
    if (this.status !== 0) throw new Error(this.describe());
  }

  /** Sends a signal unless the process has exited, and resolves with its `status`. */
  kill(signal: NodeJS.Signals = "SIGKILL"): Promise<number | string> {
    this.process.kill(signal);
    return this.exited;
  }

  /** Describes the state of the process and the end of its output, for an error message. */
  describe(): string {
    const lines = this.output
      .trimEnd()
      .split("\n")
      .filter((line) => !NOISE.test(line))
      .slice(-LINES_SHOWN);
    const state = this.isRunning ? "is running" : `exited with ${this.status}`;
    return `the process ${state}:\n${lines.map((line) => line.slice(0, LINE_LENGTH_SHOWN)).join("\n")}`;
  }

  #record(name: "stdout" | "stderr", text: string): void {
    this[name] += text;
    this.output += text;
  }
}
