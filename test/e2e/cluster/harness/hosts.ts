import { createWriteStream, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import { metastoreCommand, Program } from "../../../support/harness/program.ts";

export interface CommandResult {
  readonly exitCode: number | null;
  /** Combined stdout and stderr. */
  readonly output: string;
}

/**
 * Maximum time to wait for a member to serve. It is long because some members wait for others that start
 * later.
 */
const readyMsMax = 80_000;
/**
 * Maximum time to retry a command that is rejected because a member has been connected for less than five
 * seconds.
 */
const healthyMsMax = 10_000;

/**
 * Runs the commands of the operations documentation on this host, mapping the example addresses 10.0.0.N:PORT
 * to free loopback ports.
 *
 * `metastore serve` runs in the background. So does `metastore member replace`, which waits for the new
 * member to start.
 */
export class Hosts {
  readonly folder: string;
  readonly #ports = new Map<string, number>();
  readonly #servers = new Map<string, Program>();
  readonly #variables: Record<string, string>;

  private constructor(folder: string, storage: string) {
    this.folder = folder;
    this.#variables = { METASTORE_STORAGE: storage };
  }

  static async prepare(folder: string, storage: string): Promise<Hosts> {
    const hosts = new Hosts(folder, storage);
    for (const host of [1, 2, 3, 4, 5, 6]) {
      for (const port of [2379, 2380]) hosts.#ports.set(`10.0.0.${host}:${port}`, await freePort());
    }
    return hosts;
  }

  /**
   * Runs the lines of a command block in order and returns their output. Every line must succeed, except that
   * `cluster status` and `cluster health` may report unhealthy members, and `doctor --data-dir` a lost quorum.
   */
  async runBlock(block: string): Promise<string> {
    const waiting: { readonly line: string; readonly result: Promise<CommandResult> }[] = [];
    let output = "";
    const check = (line: string, result: CommandResult): void => {
      output += result.output;
      const isReport = /^metastore (doctor|cluster (status|health))/.test(line) && result.exitCode === 9;
      const isRecovery = line.startsWith("metastore doctor --data-dir ") && result.exitCode === 4;
      if (result.exitCode !== 0 && !isReport && !isRecovery)
        throw new Error(`${line}\nexited with code ${result.exitCode}: ${result.output.slice(-1_000)}`);
    };
    for (const line of block.trim().split("\n")) {
      const [, from, to] = /^mv (\S+) (\S+)$/.exec(line) ?? [];
      if (from !== undefined && to !== undefined) renameSync(join(this.folder, from), join(this.folder, to));
      else if (line.startsWith("export ")) this.#export(this.localize(line.slice(7)));
      else if (line.startsWith("metastore serve ")) waiting.push({ line, result: this.serve(line) });
      else if (line.startsWith("metastore member replace ")) {
        const instructionsPrinted = Promise.withResolvers<void>();
        const result = this.run(line, (output) => {
          if (output.includes("Start it with:")) instructionsPrinted.resolve();
        });
        waiting.push({ line, result });
        // The block's next line is the `serve` command that this command prints, so wait until it has been
        // printed.
        await Promise.race([instructionsPrinted.promise, result]);
      } else {
        for (const each of waiting.splice(0)) check(each.line, await each.result);
        check(line, await this.run(line));
      }
    }
    for (const each of waiting) check(each.line, await each.result);
    return output;
  }

  /**
   * Runs one command until it exits. `onOutput` is called with all of the output so far whenever there is
   * more.
   */
  async run(line: string, onOutput: (output: string) => void = () => {}): Promise<CommandResult> {
    const endMs = performance.now() + healthyMsMax;
    for (;;) {
      const command = this.#spawn(line);
      for (const stream of [command.process.stdout, command.process.stderr])
        stream.on("data", () => onOutput(command.output));
      await command.exited;
      const result = { exitCode: command.process.exitCode, output: command.output };
      const isTooEarly = /has been connected for 5 seconds/.test(result.output) && performance.now() < endMs;
      if (!isTooEarly) return result;
      await sleep(500);
    }
  }

  /**
   * Starts a member. Resolves with exit code 0 once it serves, with its exit code if it exits first, or with
   * null after `readyMsMax`.
   */
  async serve(line: string): Promise<CommandResult> {
    const name = /--name (\S+)/.exec(line)?.[1] ?? "alone";
    const server = this.#spawn(line);
    this.#servers.set(name, server);
    server.process.stderr.pipe(createWriteStream(this.logPath(name), { flags: "a" }));
    const isServing = (): boolean => server.stderr.includes("serving the etcd API");
    await until(() => isServing() || !server.isRunning, "", readyMsMax).catch(() => undefined);
    return { exitCode: isServing() ? 0 : server.process.exitCode, output: server.stderr };
  }

  logPath(name: string): string {
    return join(this.folder, `${name}.log`);
  }

  readLog(name: string): string {
    return readFileSync(this.logPath(name), "utf8");
  }

  async kill(...names: readonly string[]): Promise<void> {
    for (const name of names) await this.#terminate(name, "SIGKILL");
  }

  async stop(name: string): Promise<void> {
    await this.#terminate(name, "SIGTERM");
  }

  /** Simulates a lost disk by killing the members and deleting their data directories. */
  async loseDisk(...names: readonly string[]): Promise<void> {
    await this.kill(...names);
    for (const name of names)
      rmSync(join(this.folder, `${name}.metastore`), { recursive: true, force: true });
  }

  async close(): Promise<void> {
    await this.kill(...this.#servers.keys());
  }

  async #terminate(name: string, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const server = this.#servers.get(name);
    this.#servers.delete(name);
    await server?.kill(signal);
  }

  #spawn(line: string): Program {
    const [, ...args] = this.localize(line).split(/\s+/);
    return new Program(metastoreCommand(args), {
      cwd: this.folder,
      env: { PATH: process.env["PATH"], ...this.#variables },
    });
  }

  #export(assignment: string): void {
    const [name = "", value = ""] = assignment.split("=");
    this.#variables[name] = value;
  }

  /**
   * Returns `line` without its trailing comment and with the example addresses replaced by loopback
   * addresses.
   */
  localize(line: string): string {
    return line.replace(/\s+#.*$/, "").replace(/10\.0\.0\.\d+:\d+/g, (address) => {
      const port = this.#ports.get(address);
      if (port === undefined) throw new Error(`${address} is not one of the example addresses`);
      return `127.0.0.1:${port}`;
    });
  }
}
