import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createDeferred, type Deferred } from "../../../../src/lib/async/deferred.ts";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { reservePort } from "./member.ts";

const portPattern = /(?<=:|--port )\d{4}\b/g;

/**
 * One bash on this computer, into which the blocks of a page are typed as somebody does who copies them. Only the ports are
 * others, which are free. A command that fails ends it.
 */
export class Terminal {
  readonly folder: string;
  readonly #shell: ChildProcess;
  readonly #ports = new Map<string, number>();
  readonly #ended: Promise<unknown>;
  #output = "";
  #waiting: { readonly mark: string; readonly seen: Deferred<void> } | undefined;
  #typed = 0;

  /** Everything is made in `folder`, which is there already. */
  constructor(folder: string) {
    this.folder = folder;
    const programs = join(folder, "bin");
    mkdirSync(programs);
    symlinkSync(join(repositoryRoot, "bin", "run.js"), join(programs, "metastore"));
    this.#shell = spawn("bash", ["-e"], {
      cwd: folder,
      env: { PATH: `${programs}:${process.env["PATH"]}`, HOME: folder },
      // Of its own group, so that what it leaves in the background ends with it.
      detached: true,
    });
    this.#ended = once(this.#shell, "exit");
    for (const stream of [this.#shell.stdout, this.#shell.stderr]) {
      stream?.on("data", (text) => {
        this.#output += text;
        if (this.#waiting && this.#output.includes(this.#waiting.mark)) this.#waiting.seen.resolve();
      });
    }
  }

  /** Answers what the block has printed, and what went on in the background meanwhile. Rejects when a command fails. */
  async type(block: string): Promise<string> {
    this.#typed += 1;
    const script = join(this.folder, `block-${this.#typed}.sh`);
    writeFileSync(script, await this.#onFreePorts(block));
    const mark = `(end of block ${this.#typed})`;
    this.#output = "";
    this.#waiting = { mark, seen: createDeferred<void>() };
    this.#shell.stdin?.write(`. ${script} </dev/null; echo "${mark}"\n`);
    await Promise.race([this.#waiting.seen.promise, this.#ended]);
    const output = this.#output;
    if (!output.includes(mark)) throw new Error(`${block}\nwas broken off: ${output.slice(-2_000)}`);
    return output.replace(mark, "");
  }

  async close(): Promise<void> {
    try {
      process.kill(-this.#shell.pid!, "SIGKILL");
    } catch {
      // Nothing of it runs any more.
    }
    await this.#ended;
  }

  async #onFreePorts(block: string): Promise<string> {
    for (const [port] of block.matchAll(portPattern)) {
      if (!this.#ports.has(port)) this.#ports.set(port, await reservePort());
    }
    return block.replace(portPattern, (port) => String(this.#ports.get(port)));
  }
}
