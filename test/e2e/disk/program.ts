/** Runs the built `metastore` program as a child process: a command that ends by itself, or a member. */

import assert from "node:assert/strict";
import { type ConnectOptions, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";

/** Limit on every wait for something that must happen. It is long, so that a busy host fails no test. */
export const WAIT_LIMIT_MS = 120_000;
/** Exit code of a process whose storage has failed. */
export const STORAGE_FAILURE_EXIT_CODE = 74;

/** One run of a `metastore` command. */
export class Command extends Program {
  constructor(args: readonly string[]) {
    super(metastoreCommand(args));
  }

  override succeed(): Promise<void> {
    return super.succeed(WAIT_LIMIT_MS);
  }

  async stop(): Promise<void> {
    this.process.kill("SIGTERM");
    await this.succeed();
  }
}

/** One run of `metastore serve`, and a client for it. The kernel chooses the client port. */
export class Member extends Command {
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
      maxRetryRounds: 1,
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
