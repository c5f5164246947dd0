/** Runs many commands in one `metastore batch`, which takes much less CPU time than a process for each. */

import { settleIo } from "./polling.ts";
import { metastoreCommand, Program, type ProgramOptions } from "./program.ts";

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class BatchProcess {
  readonly #options: ProgramOptions;
  #program: Program | undefined;
  #lineCount = 0;

  constructor(options: ProgramOptions) {
    this.#options = options;
  }

  /** Runs one line. Throws after a usage error, which ends a batch. The next call then starts another batch. */
  async run(line: string): Promise<CommandResult> {
    if (!this.#program?.isRunning) {
      this.#program = new Program(
        metastoreCommand(["batch", "--keep-going", "--timeout", "1m"]),
        this.#options,
      );
      this.#lineCount = 0;
    }
    const batch = this.#program;
    [batch.stdout, batch.stderr, batch.output] = ["", "", ""];
    // A batch prints nothing after a command that succeeds, so a line that always fails marks the end.
    batch.process.stdin.write(`${line}\narchive status .\n`);
    this.#lineCount += 2;
    await batch.prints(`line ${this.#lineCount} failed`, "stderr");
    await settleIo();
    const { stdout, stderr } = batch;
    const failure = new RegExp(`line ${this.#lineCount - 1} failed with exit code (\\d+)`).exec(stderr);
    return { exitCode: Number(failure?.[1] ?? 0), stdout, stderr };
  }

  async kill(): Promise<void> {
    await this.#program?.kill();
  }
}
