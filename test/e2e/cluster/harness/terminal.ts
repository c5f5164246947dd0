import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { freePort } from "../../../support/harness/ports.ts";

/** Matches a loop of attempts. `bash -e` would continue after its last attempt has failed. */
const retryLoopPattern = /&& break; done$/gm;
const portPattern = /(?<=:|--port )\d{4}\b/g;

/**
 * A bash session that runs command blocks from the documentation as if a reader had pasted them, except that
 * port numbers are replaced by free ports. A failing command ends the session.
 */
export class Terminal {
  readonly folder: string;
  readonly #shell: ChildProcess;
  readonly #ports = new Map<string, number>();
  readonly #ended: Promise<unknown>;
  #output = "";
  #waiting: { readonly endMarker: string; readonly seen: PromiseWithResolvers<void> } | undefined;
  #typed = 0;

  /** Starts the shell in `folder`, which must exist and also serves as the home directory. */
  constructor(folder: string, variables: NodeJS.ProcessEnv = {}) {
    this.folder = folder;
    const programs = join(folder, "bin");
    mkdirSync(programs);
    symlinkSync(join(repositoryRoot, "bin", "run.js"), join(programs, "metastore"));
    this.#shell = spawn("bash", ["-e"], {
      cwd: folder,
      env: { PATH: `${programs}:${process.env["PATH"]}`, HOME: folder, ...variables },
      // Use a separate process group, so that `close()` also kills background jobs.
      detached: true,
    });
    this.#ended = once(this.#shell, "exit");
    for (const stream of [this.#shell.stdout, this.#shell.stderr]) {
      stream?.on("data", (text) => {
        this.#output += text;
        if (this.#waiting && this.#output.includes(this.#waiting.endMarker)) this.#waiting.seen.resolve();
      });
    }
  }

  /**
   * Runs a block and returns its output, including what background jobs printed meanwhile. Rejects if a
   * command fails.
   */
  async type(block: string): Promise<string> {
    this.#typed += 1;
    const script = join(this.folder, `block-${this.#typed}.sh`);
    writeFileSync(script, await this.#onFreePorts(block.replace(retryLoopPattern, "$& || false")));
    const endMarker = `(end of block ${this.#typed})`;
    this.#output = "";
    this.#waiting = { endMarker, seen: Promise.withResolvers<void>() };
    this.#shell.stdin?.write(`. ${script} </dev/null; echo "${endMarker}"\n`);
    await Promise.race([this.#waiting.seen.promise, this.#ended]);
    const output = this.#output;
    if (!output.includes(endMarker)) throw new Error(`${block}\nfailed: ${output.slice(-2_000)}`);
    return output.replace(endMarker, "");
  }

  async close(): Promise<void> {
    try {
      process.kill(-this.#shell.pid!, "SIGKILL");
    } catch {
      // The process group has already exited.
    }
    await this.#ended;
  }

  async #onFreePorts(block: string): Promise<string> {
    for (const [port] of block.matchAll(portPattern)) {
      if (!this.#ports.has(port)) this.#ports.set(port, await freePort());
    }
    return block.replace(portPattern, (port) => String(this.#ports.get(port)));
  }
}
