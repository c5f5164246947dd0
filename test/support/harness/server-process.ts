/** Runs a single MetaStore or etcd server as a child process, for tests and benchmarks. */

import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { watchForConnectionExceptions } from "./connection-exceptions.ts";
import { freePorts } from "./ports.ts";
import { Program } from "./program.ts";
import { findProgram, repositoryRoot } from "./programs.ts";
import { RawClient } from "./raw-client.ts";

/** The program to run. A `bare` server has a custom command line and must serve at least Range requests. */
export type ServerKind = "metastore" | "etcd" | "bare";

export interface ServerOptions {
  readonly kind: ServerKind;
  /** Folder for the data directory and the server's output. It is created if it does not exist. */
  readonly folder: string;
  /** Additional command-line flags. */
  readonly flags?: readonly string[];
  /** Path of the etcd binary. Defaults to the etcd on the PATH. */
  readonly program?: string;
  /** Flags for the Node runtime. Used only for MetaStore. */
  readonly nodeFlags?: readonly string[];
  /** Returns the command line of a `bare` server that listens for clients on `port`. */
  readonly bareCommand?: (port: number) => readonly string[];
}

/** CPU time and resident memory of a process, read from /proc. The CPU time has a resolution of 10 ms. */
export interface ProcessUsage {
  readonly cpuMs: number;
  readonly residentBytes: number;
}

/** Interval between readiness checks of a starting server, in milliseconds. */
const POLL_MS = 5;
const CLOCK_TICK_MS = 10;

/**
 * A MetaStore or etcd server that runs as a child process. It keeps the same loopback ports across restarts,
 * and its output is appended to `server.log` in its folder.
 */
export class ServerProcess {
  readonly kind: ServerKind;
  readonly folder: string;
  readonly clientPort: number;
  /**
   * Command and arguments to put in front of the server's command line at the next spawn. The wrapper must
   * `exec` the server.
   */
  wrapper: readonly string[] = [];
  #command: readonly string[];
  #program: Program | undefined;
  #startedAt = 0;

  private constructor(options: ServerOptions, clientPort: number, command: readonly string[]) {
    this.kind = options.kind;
    this.folder = options.folder;
    this.clientPort = clientPort;
    this.#command = command;
  }

  /** Starts a server and waits until it serves a linearizable read. */
  static async start(options: ServerOptions): Promise<ServerProcess> {
    const server = await ServerProcess.prepare(options);
    server.spawn();
    try {
      await server.ready(60_000);
    } catch (error) {
      await server.kill();
      throw error;
    }
    return server;
  }

  /** Chooses the ports and builds the command line without starting the process. */
  static async prepare(options: ServerOptions): Promise<ServerProcess> {
    mkdirSync(options.folder, { recursive: true });
    const [client, peer] = (await freePorts(2)) as [number, number];
    return new ServerProcess(options, client, commandLine(options, client, peer));
  }

  get endpoint(): string {
    return `127.0.0.1:${this.clientPort}`;
  }

  get isRunning(): boolean {
    const child = this.#program?.process;
    return child?.exitCode === null && child.signalCode === null;
  }

  get pid(): number {
    const pid = this.#program?.process.pid;
    if (pid === undefined) throw new Error(`${this.kind} is not running`);
    return pid;
  }

  /** Replaces the command line for later spawns. The new command must listen on the same client port. */
  setCommand(command: readonly string[]): void {
    this.#command = command;
  }

  spawn(): void {
    const logPath = join(this.folder, "server.log");
    this.#program = new Program([...this.wrapper, ...this.#command], { cwd: this.folder, logPath });
    const { stdout, stderr } = this.#program.process;
    for (const output of [stdout, stderr]) watchForConnectionExceptions(output);
    this.#startedAt = performance.now();
  }

  /**
   * Waits until the server is ready and returns the time since the spawn, in milliseconds. The server is
   * ready once it serves a linearizable read, or rejects the read as unauthenticated.
   *
   * @throws Error if the process exits, or is not ready within `limitMs` of the spawn.
   */
  async ready(limitMs: number): Promise<number> {
    const deadline = this.#startedAt + limitMs;
    let reason: unknown = "the client port is not accepting connections";
    while (performance.now() < deadline) {
      if (!this.isRunning) {
        // The last lines of output may not have reached the log file yet.
        const status = await this.#program?.exited;
        throw new Error(`${this.kind} exited with ${status} before it was ready:\n${this.logTail()}`);
      }
      if (await acceptsConnections(this.clientPort)) {
        const client = new RawClient(this.endpoint);
        try {
          await client.range("ready", { timeoutMs: 1_000 });
          return performance.now() - this.#startedAt;
        } catch (error) {
          // If authentication is enabled, rejecting an anonymous request shows that the server is ready.
          if (String(error).includes("user name is empty")) return performance.now() - this.#startedAt;
          reason = error;
        } finally {
          client.close();
        }
      }
      await sleep(POLL_MS);
    }
    throw new Error(`${this.kind} was not ready within ${limitMs} ms (${reason}):\n${this.logTail()}`);
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    await this.#program?.kill();
  }

  /**
   * Sends SIGTERM, followed by SIGKILL if the process is still running after ten seconds. Returns the exit
   * code.
   */
  async stop(): Promise<number | null> {
    const program = this.#program;
    if (program === undefined) return null;
    const timer = setTimeout(() => program.kill(), 10_000);
    await program.kill("SIGTERM");
    clearTimeout(timer);
    return program.process.exitCode;
  }

  get exited(): Promise<void> {
    return Promise.resolve(this.#program?.exited).then(() => undefined);
  }

  usage(): ProcessUsage {
    return usageOf(this.pid);
  }

  /** Returns the body of the server's /metrics page. */
  async metrics(): Promise<string> {
    const response = await fetch(`http://${this.endpoint}/metrics`);
    if (!response.ok) throw new Error(`GET /metrics returned status ${response.status}`);
    return await response.text();
  }

  logTail(): string {
    const path = join(this.folder, "server.log");
    return existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(-20).join("\n") : "(no output)";
  }
}

/** Returns the usage of a process, and its peak resident memory. */
export function usageOf(pid: number): ProcessUsage & { readonly residentBytesMax: number } {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The process name in parentheses may contain spaces. utime and stime are fields 14 and 15 of the line.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const bytesOf = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) * 1024;
  return {
    cpuMs: (Number(fields[11]) + Number(fields[12])) * CLOCK_TICK_MS,
    residentBytes: bytesOf("VmRSS"),
    residentBytesMax: bytesOf("VmHWM"),
  };
}

function commandLine(options: ServerOptions, client: number, peer: number): string[] {
  if (options.kind === "bare") {
    if (options.bareCommand === undefined)
      throw new Error('a server of kind "bare" requires the bareCommand option');
    return [...options.bareCommand(client)];
  }
  const url = `http://127.0.0.1:${client}`;
  const flags = [
    "--data-dir",
    join(options.folder, "data"),
    "--listen-client-urls",
    url,
    "--advertise-client-urls",
    url,
  ];
  const peerUrl = `http://127.0.0.1:${peer}`;
  const cluster = ["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl];
  flags.push(...cluster, "--initial-cluster", `default=${peerUrl}`, ...(options.flags ?? []));
  if (options.kind === "metastore") {
    const program = join(repositoryRoot, "bin", "run.js");
    return [process.execPath, ...(options.nodeFlags ?? []), program, "serve", ...flags];
  }
  const program = options.program ?? findProgram("etcd");
  if (program === undefined) throw new Error("etcd is not on the PATH");
  return [program, ...flags];
}

function acceptsConnections(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
