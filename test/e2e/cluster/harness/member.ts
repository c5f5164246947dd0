/** Runs one member of a `Cluster` as a child process. */

import { join } from "node:path";
import type { User } from "../../../../src/client/index.ts";
import { findProgram, repositoryRoot, ServerProcess } from "../../../support/harness/index.ts";
import { Admin } from "./admin.ts";

/**
 * The server under test. "metastore" is this repository's build, unless the `program` option names another
 * build.
 */
export type ClusterKind = "metastore" | "etcd";

export interface MemberOptions {
  readonly kind: ClusterKind;
  readonly name: string;
  readonly folder: string;
  readonly peerPort: number;
  /** Port of an additional client listener that uses TLS. */
  readonly tlsPort: number | undefined;
  readonly adminUser: User | undefined;
  readonly advertisedPeerUrl: string;
  readonly initialCluster: string;
  readonly initialClusterState: "new" | "existing";
  readonly token: string;
  /** Additional server flags. */
  readonly flags: readonly string[];
  readonly nodeFlags: readonly string[];
  /** Path of the etcd binary or the `bin/run.js` to run instead of the default. */
  readonly program: string | undefined;
}

/** A member process that can be killed, stopped, paused and restarted. */
export class Member {
  readonly name: string;
  readonly advertisedPeerUrl: string;
  readonly folder: string;
  readonly #options: MemberOptions;
  readonly #process: ServerProcess;
  #admin: Admin | undefined;
  #spawnedMs = 0;
  #state: "running" | "paused" | "down" = "down";
  /** The member id, or undefined until the cluster has reported it. */
  id: bigint | undefined;

  private constructor(options: MemberOptions, process: ServerProcess) {
    this.#options = options;
    this.name = options.name;
    this.advertisedPeerUrl = options.advertisedPeerUrl;
    this.folder = options.folder;
    this.#process = process;
  }

  static async prepare(options: MemberOptions): Promise<Member> {
    const bareCommand = (port: number) => commandLine(options, port);
    return new Member(
      options,
      await ServerProcess.prepare({ kind: "bare", folder: options.folder, bareCommand }),
    );
  }

  get endpoint(): string {
    return this.#process.endpoint;
  }

  get tlsPort(): number {
    if (this.#options.tlsPort === undefined) throw new Error("the cluster was started without hasTlsPort");
    return this.#options.tlsPort;
  }

  get state(): "running" | "paused" | "down" {
    return this.#state;
  }

  get isUp(): boolean {
    return this.#state === "running";
  }

  get admin(): Admin {
    this.#admin ??= new Admin(this.endpoint, this.#options.adminUser);
    return this.#admin;
  }

  get process(): ServerProcess {
    return this.#process;
  }

  /** Switches to the `bin/run.js` or etcd binary at `program`, starting with the next `spawn()`. */
  setProgram(program: string): void {
    this.#process.setCommand(commandLine({ ...this.#options, program }, this.#process.clientPort));
  }

  spawn(): void {
    this.#process.spawn();
    this.#spawnedMs = performance.now();
    this.#state = "running";
  }

  /** Waits up to `limitMs` until the member serves a linearizable read. */
  async ready(limitMs = 30_000): Promise<void> {
    // `ServerProcess.ready()` measures its limit from the spawn, not from now.
    await this.#process.ready(performance.now() - this.#spawnedMs + limitMs);
  }

  async kill(): Promise<void> {
    this.#state = "down";
    await this.#process.kill();
  }

  /** Stops the member with SIGTERM. Returns its exit code and the time it took to exit. */
  async stop(): Promise<{ exitCode: number | null; tookMs: number }> {
    this.#state = "down";
    const beganMs = performance.now();
    const exitCode = await this.#process.stop();
    return { exitCode, tookMs: performance.now() - beganMs };
  }

  pause(): void {
    process.kill(this.#process.pid, "SIGSTOP");
    this.#state = "paused";
  }

  resume(): void {
    process.kill(this.#process.pid, "SIGCONT");
    this.#state = "running";
  }

  /** Resolves when the process exits, for example after the member has been removed from the cluster. */
  get exited(): Promise<void> {
    return this.#process.exited;
  }

  closeAdmin(): void {
    this.#admin?.close();
    this.#admin = undefined;
  }
}

function commandLine(options: MemberOptions, clientPort: number): string[] {
  const clientUrl = `http://127.0.0.1:${clientPort}`;
  const flags = [
    "--name",
    options.name,
    "--data-dir",
    join(options.folder, "data"),
    "--listen-client-urls",
    options.tlsPort === undefined ? clientUrl : `${clientUrl},https://127.0.0.1:${options.tlsPort}`,
    "--advertise-client-urls",
    clientUrl,
    "--listen-peer-urls",
    `${new URL(options.advertisedPeerUrl).protocol}//127.0.0.1:${options.peerPort}`,
    "--initial-advertise-peer-urls",
    options.advertisedPeerUrl,
    "--initial-cluster",
    options.initialCluster,
    "--initial-cluster-state",
    options.initialClusterState,
    "--initial-cluster-token",
    options.token,
    ...options.flags,
  ];
  if (options.kind === "metastore") {
    const program = options.program ?? join(repositoryRoot, "bin", "run.js");
    return [process.execPath, ...options.nodeFlags, program, "serve", ...flags];
  }
  const program = options.program ?? findProgram("etcd");
  if (program === undefined) throw new Error("etcd is not on the PATH");
  return [program, ...flags, "--logger", "zap", "--log-level", "warn"];
}
