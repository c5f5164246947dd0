import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createDeferred } from "../../../../src/lib/async/deferred.ts";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { reservePort } from "./member.ts";

export interface Ran {
  readonly exitCode: number | null;
  /** stdout, then stderr. */
  readonly output: string;
}

const program = join(repositoryRoot, "bin", "run.js");
/** Some wait for others that are started later. */
const readyMsMax = 80_000;
/** A member that was started just now counts as healthy after five seconds. */
const healthyMsMax = 10_000;

/**
 * The hosts 10.0.0.N of a page for operators, on this computer: its commands are run as they stand there, with the addresses
 * that the hosts have here. A line that serves goes on in the background, and so does one that waits for a server.
 */
export class Hosts {
  readonly folder: string;
  readonly #ports = new Map<string, number>();
  readonly #servers = new Map<string, ChildProcess>();
  readonly #variables: Record<string, string>;

  private constructor(folder: string, storage: string) {
    this.folder = folder;
    this.#variables = { METASTORE_STORAGE: storage };
  }

  static async prepare(folder: string, storage: string): Promise<Hosts> {
    const hosts = new Hosts(folder, storage);
    for (const host of [1, 2, 3, 4, 5, 6]) {
      for (const port of [2379, 2380]) hosts.#ports.set(`10.0.0.${host}:${port}`, await reservePort());
    }
    return hosts;
  }

  /** Runs the lines of a block one after the other; each must succeed, but health may tell of members that are down. */
  async runBlock(block: string): Promise<string> {
    const waiting: { readonly line: string; readonly ran: Promise<Ran> }[] = [];
    let output = "";
    const check = (line: string, ran: Ran): void => {
      output += ran.output;
      const isReport = /^metastore cluster (status|health)/.test(line) && ran.exitCode === 9;
      if (ran.exitCode !== 0 && !isReport)
        throw new Error(`${line}\nended with ${ran.exitCode}: ${ran.output.slice(-1_000)}`);
    };
    for (const line of block.trim().split("\n")) {
      const [, from, to] = /^mv (\S+) (\S+)$/.exec(line) ?? [];
      if (from !== undefined && to !== undefined) renameSync(join(this.folder, from), join(this.folder, to));
      else if (line.startsWith("export ")) this.#export(this.onThisHost(line.slice(7)));
      else if (line.startsWith("metastore serve ")) waiting.push({ line, ran: this.serve(line) });
      else if (line.startsWith("metastore member replace ")) {
        const guided = createDeferred<void>();
        const ran = this.run(line, (output) => {
          if (output.includes("Start it with:")) guided.resolve();
        });
        waiting.push({ line, ran });
        // The next line is what it tells to type.
        await Promise.race([guided.promise, ran]);
      } else {
        for (const each of waiting.splice(0)) check(each.line, await each.ran);
        check(line, await this.run(line));
      }
    }
    for (const each of waiting) check(each.line, await each.ran);
    return output;
  }

  /** One command to its end. `onOutput` gets all that it has said so far. */
  async run(line: string, onOutput: (output: string) => void = () => {}): Promise<Ran> {
    const endMs = performance.now() + healthyMsMax;
    for (;;) {
      const child = this.#spawn(line);
      const output: string[] = [];
      for (const stream of [child.stdout, child.stderr])
        stream?.on("data", (text) => {
          output.push(String(text));
          onOutput(output.join(""));
        });
      await once(child, "close");
      const ran = { exitCode: child.exitCode, output: output.join("") };
      const isTooEarly = /has been connected for 5 seconds/.test(ran.output) && performance.now() < endMs;
      if (!isTooEarly) return ran;
      await sleep(500);
    }
  }

  /** Starts a server. Answers once it serves, with exit code 0, has ended, or does neither for long, with none. */
  async serve(line: string): Promise<Ran> {
    const name = /--name (\S+)/.exec(line)?.[1] ?? "alone";
    const child = this.#spawn(line);
    this.#servers.set(name, child);
    let output = "";
    const log = createWriteStream(this.logOf(name), { flags: "a" });
    child.stderr?.pipe(log);
    return await new Promise((resolve) => {
      const end = (exitCode: number | null): void => {
        clearTimeout(timer);
        resolve({ exitCode, output });
      };
      const timer = setTimeout(() => end(null), readyMsMax);
      child.stderr?.on("data", (text) => {
        output += String(text);
        if (output.includes("serving the etcd API")) end(0);
      });
      child.once("close", end);
    });
  }

  logOf(name: string): string {
    return join(this.folder, `${name}.log`);
  }

  logged(name: string): string {
    return readFileSync(this.logOf(name), "utf8");
  }

  async kill(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.#end(name, "SIGKILL");
  }

  async stop(name: string): Promise<void> {
    await this.#end(name, "SIGTERM");
  }

  /** The disk is gone. */
  async lose(...names: readonly string[]): Promise<void> {
    await this.kill(...names);
    for (const name of names)
      rmSync(join(this.folder, `${name}.metastore`), { recursive: true, force: true });
  }

  async close(): Promise<void> {
    await this.kill(...this.#servers.keys());
  }

  async #end(name: string, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const child = this.#servers.get(name);
    this.#servers.delete(name);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    child.kill(signal);
    await once(child, "exit");
  }

  #spawn(line: string): ChildProcess {
    const [, ...words] = this.onThisHost(line).split(/\s+/);
    return spawn(process.execPath, [program, ...words], {
      cwd: this.folder,
      env: { PATH: process.env["PATH"], ...this.#variables },
      stdio: ["ignore", "pipe", "pipe"],
    });
  }

  #export(assignment: string): void {
    const [name = "", value = ""] = assignment.split("=");
    this.#variables[name] = value;
  }

  /** The line with the addresses that the hosts have here. */
  onThisHost(line: string): string {
    return line.replace(/\s+#.*$/, "").replace(/10\.0\.0\.\d+:\d+/g, (address) => {
      const port = this.#ports.get(address);
      if (port === undefined) throw new Error(`${address} is none of the hosts`);
      return `127.0.0.1:${port}`;
    });
  }
}
