/** Runs the built `metastore` program as a child process: a command that ends by itself, or a member. */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { type ConnectOptions, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";

/** Limit on every wait for something that must happen. It is long, so that a busy host fails no test. */
export const WAIT_LIMIT_MS = 120_000;
/** Exit code of a process whose storage has failed. */
export const STORAGE_FAILURE_EXIT_CODE = 74;
const OUTPUT_LINES_SHOWN = 8;
/** Log lines that say nothing about a failure: the configuration, and slow requests on a busy host. */
const NOISE = /"data-dir":|"msg":"request stats"/;

const running = new Set<ChildProcess>();
process.on("exit", killAllPrograms);

export function killAllPrograms(): void {
  for (const child of running) child.kill("SIGKILL");
}

export class Program {
  /** Everything that the process has written to stdout and stderr. */
  output = "";
  /** The exit code or the fatal signal, or undefined while the process runs. */
  status: number | string | undefined;
  readonly exited: Promise<void>;
  readonly #child: ChildProcess;

  constructor(args: readonly string[]) {
    const child = spawn(process.execPath, [join(repositoryRoot, "bin/run.js"), ...args], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#child = child;
    running.add(child);
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (this.output += text));
    this.exited = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        running.delete(child);
        this.status = code ?? String(signal);
        resolve();
      });
    });
  }

  get isRunning(): boolean {
    return this.status === undefined;
  }

  /** Describes the state of the process and the end of its output, for an error message. */
  describe(): string {
    const lines = this.output
      .trimEnd()
      .split("\n")
      .filter((line) => !NOISE.test(line))
      .slice(-OUTPUT_LINES_SHOWN);
    const state = this.isRunning ? "is running" : `exited with ${this.status}`;
    return `the process ${state}:\n${lines.map((line) => line.slice(0, 600)).join("\n")}`;
  }

  /** Waits for the process to exit, and throws unless its exit code is 0. */
  async succeed(): Promise<void> {
    await until(() => !this.isRunning, "the process exits", WAIT_LIMIT_MS);
    if (this.status !== 0) throw new Error(this.describe());
  }

  async stop(): Promise<void> {
    this.#child.kill("SIGTERM");
    await this.succeed();
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.exited;
  }
}

/** One run of `metastore serve`, and a client for it. The kernel chooses the client port. */
export class Member extends Program {
  readonly #options: ConnectOptions;
  #client: MetaStoreClient | undefined;

  constructor(flags: readonly string[], options: ConnectOptions = {}) {
    super(["serve", `--listen-client-urls=${options.tls ? "https" : "http"}://127.0.0.1:0`, ...flags]);
    this.#options = options;
    void this.exited.then(() => this.#client?.destroy());
  }

  get endpoint(): string {
    return this.#address() ?? assert.fail(`the member is not ready: ${this.describe()}`);
  }

  /** A client that sends each request once, and only to this member. */
  get client(): MetaStoreClient {
    if (!this.isRunning) throw new Error(this.describe());
    this.#client ??= connect({
      endpoints: this.endpoint,
      retryRoundsMax: 1,
      timeoutMs: WAIT_LIMIT_MS,
      connectTimeoutMs: WAIT_LIMIT_MS,
      ...this.#options,
    });
    return this.#client;
  }

  /** Waits until the member serves clients or exits, and returns whether it serves them. */
  async hasStarted(): Promise<boolean> {
    const isDecided = (): boolean => !this.isRunning || this.#address() !== undefined;
    await until(isDecided, "the member starts or exits", WAIT_LIMIT_MS).catch((error: Error) =>
      assert.fail(`${error.message}; ${this.describe()}`),
    );
    return this.#address() !== undefined;
  }

  /** Waits until the member serves clients, and throws if it exits first. */
  async ready(): Promise<this> {
    if (!(await this.hasStarted())) throw new Error(`the start failed: ${this.describe()}`);
    return this;
  }

  /** Returns how often the member has logged the message. */
  countLogged(message: string): number {
    return this.output.split(`"msg":"${message}"`).length - 1;
  }

  #address(): string | undefined {
    return /^serving the etcd API on \S*?(127\.0\.0\.1:\d+)\D/m.exec(this.output)?.[1];
  }
}
