/**
 * Starts and controls the child process for one member of the local test cluster (`metastore playground`).
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { finished } from "node:stream/promises";
import { standaloneUrl } from "../../lib/standalone-url.ts";
import type { MemberPorts } from "./member-ports.ts";

/** The executable and arguments that start this same program in a child process. */
export interface Program {
  readonly execPath: string;
  /** The arguments for the Node executable: its options, followed by the path of this program's script. */
  readonly args: readonly string[];
}

export interface MemberSpec {
  readonly name: string;
  readonly ports: MemberPorts;
  readonly dataDir: string;
  /** The value of --initial-cluster: NAME=URL,... for all members. */
  readonly initialCluster: string;
  readonly token: string;
}

export type MemberProcessState = "running" | "paused" | "ended";

/** The exit code of a process, or the signal that killed it. */
export type ExitStatus = number | NodeJS.Signals;

/** The text that the server prints once it is serving (see commands/serve.ts). */
const readyText = "serving the etcd API on";
const stopMs = 5_000;
const logTailCharacters = 4_096;

/** The module that stops a member when the playground dies. --import does not accept a Windows path. */
const lifelineUrl = standaloneUrl("cli/playground/lifeline").href;

/**
 * A member of the local test cluster. It runs as a `metastore serve` child process that can be killed, paused
 * and restarted.
 */
export class MemberProcess {
  readonly spec: MemberSpec;
  readonly #program: Program;
  readonly #onExit: (end: ExitStatus) => void;
  #child: ChildProcess | undefined;
  #isPaused = false;
  #logTail = "";

  /**
   * Creates the object that controls a member's child process, without starting the process.
   *
   * @param onExit - Called whenever the process exits, expectedly or not.
   */
  constructor(spec: MemberSpec, program: Program, onExit: (end: ExitStatus) => void) {
    this.spec = spec;
    this.#program = program;
    this.#onExit = onExit;
  }

  get name(): string {
    return this.spec.name;
  }

  get clientUrl(): string {
    return `http://127.0.0.1:${this.spec.ports.client}`;
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.spec.ports.peer}`;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get state(): MemberProcessState {
    if (this.#child === undefined) return "ended";
    return this.#isPaused ? "paused" : "running";
  }

  /** The last part of the member's log output. */
  get logTail(): string {
    return this.#logTail.trim();
  }

  /**
   * Starts the process and waits until it is serving.
   * @throws Error with the end of the member's log if it exits first.
   */
  async start(): Promise<void> {
    if (this.#child !== undefined) return;
    const { execPath, args } = this.#program;
    const child = spawn(execPath, ["--import", lifelineUrl, ...args, "serve", ...this.#flags()], {
      // Use a separate session, so that Ctrl-C reaches only the playground, which then stops its members
      // gracefully.
      detached: true,
      windowsHide: true,
      env: environmentOf(process.env),
      stdio: ["pipe", "ignore", "pipe"],
    });
    this.#child = child;
    this.#isPaused = false;
    this.#logTail = "";
    const ended = this.#waitForExit(child);
    const ready = this.#followLog(child);
    const end = await Promise.race([ready, ended]);
    if (end === undefined) return;
    // The exit can be reported before the last output has been read.
    await finished(child.stderr!).catch(() => {});
    throw new Error(`${this.name} exited with ${end} during start-up:\n${this.logTail}`);
  }

  /** Kills the process with SIGKILL and waits for it to exit. */
  async kill(): Promise<void> {
    await this.#end("SIGKILL");
  }

  /**
   * Pauses the process with SIGSTOP. It keeps its connections open but does not respond, like a hung host.
   * Windows does not have this signal.
   */
  pause(): void {
    if (this.state === "running" && this.#child?.kill("SIGSTOP")) this.#isPaused = true;
  }

  /** Resumes a paused process with SIGCONT. */
  resume(): void {
    if (this.#isPaused && this.#child?.kill("SIGCONT")) this.#isPaused = false;
  }

  /** Stops the process with SIGTERM, and with SIGKILL if it is still running after five seconds. */
  async stop(): Promise<void> {
    this.resume();
    const timer = setTimeout(() => this.#child?.kill("SIGKILL"), stopMs);
    await this.#end("SIGTERM").finally(() => clearTimeout(timer));
  }

  /** Kills the process without waiting, for use in an exit handler. */
  killNow(): void {
    this.#child?.kill("SIGKILL");
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === undefined) return;
    const exited = once(child, "exit");
    child.kill(signal);
    await exited;
  }

  #flags(): string[] {
    const { name, dataDir, initialCluster, token } = this.spec;
    return [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${this.clientUrl}`,
      `--advertise-client-urls=${this.clientUrl}`,
      `--listen-peer-urls=${this.peerUrl}`,
      `--initial-advertise-peer-urls=${this.peerUrl}`,
      `--initial-cluster=${initialCluster}`,
      `--initial-cluster-token=${token}`,
      "--initial-cluster-state=new",
      "--log-level=warn",
    ];
  }

  #waitForExit(child: ChildProcess): Promise<ExitStatus> {
    return new Promise((resolve, reject) => {
      child.once("error", (error) => {
        this.#child = undefined;
        reject(error);
      });
      child.once("exit", (code, signal) => {
        this.#child = undefined;
        this.#isPaused = false;
        const end = signal ?? code ?? 0;
        this.#onExit(end);
        resolve(end);
      });
    });
  }

  #followLog(child: ChildProcess): Promise<undefined> {
    return new Promise((resolve) => {
      child.stderr!.setEncoding("utf8");
      child.stderr!.on("data", (text: string) => {
        this.#logTail = (this.#logTail + text).slice(-logTailCharacters);
        if (this.#logTail.includes(readyText)) resolve(undefined);
      });
      // Ignore errors on the lifeline pipe. The process's exit event already reports that it is gone.
      child.stdin!.on("error", () => {});
    });
  }
}

/**
 * Removes the METASTORE_ and ETCD_ variables, so that the user's own server settings do not affect playground
 * members.
 */
function environmentOf(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !/^(METASTORE|ETCD)_/.test(name)));
}
