/** Runs `metastore record` as a child process, for tests and benchmarks. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { until } from "./polling.ts";
import { freePort } from "./ports.ts";
import { metastoreCommand, Program } from "./program.ts";
import { usageOf } from "./server-process.ts";

export class RecorderProcess {
  readonly path: string;
  readonly program: Program;
  readonly #metricsAddress: string;

  private constructor(path: string, program: Program, metricsAddress: string) {
    this.path = path;
    this.program = program;
    this.#metricsAddress = metricsAddress;
  }

  /**
   * Starts a recorder, and waits until it has opened its directory.
   * @param root - The package whose CLI is run.
   */
  static async start(path: string, flags: readonly string[], root?: string): Promise<RecorderProcess> {
    const address = `127.0.0.1:${await freePort()}`;
    const program = new Program(
      metastoreCommand(["record", path, "--metrics-addr", address, ...flags], root),
    );
    await program.prints("started the recorder");
    return new RecorderProcess(path, program, address);
  }

  /** The folders of the timelines, oldest first. */
  get folders(): string[] {
    const names = readdirSync(this.path).filter((name) => /^\d/.test(name));
    return names.sort().map((name) => join(this.path, name));
  }

  usage(): ReturnType<typeof usageOf> {
    return usageOf(Number(this.program.process.pid));
  }

  /** Returns the metric `metastore_record_NAME`. */
  async metric(name: string): Promise<number> {
    const text = await (await fetch(`http://${this.#metricsAddress}/metrics`)).text();
    return Number(new RegExp(`^metastore_record_${name} (.*)$`, "m").exec(text)?.[1]);
  }

  /** Waits until every change that has been made so far is in the files or in a gap. */
  async caughtUp(): Promise<void> {
    await this.program.prints("recording changes");
    const startMs = Date.now();
    await until(
      async () => Date.now() - startMs > 1_000 * (await this.metric("lag_seconds")),
      () => `the recorder has caught up; ${this.program.describe()}`,
    );
  }
}
