/** Starts and stops the member processes of the temporary cluster that `metastore playground` runs. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { choosePorts, type MemberPorts } from "./member-ports.ts";
import { type ExitStatus, MemberProcess, type Program } from "./member-process.ts";

export interface LocalClusterOptions {
  readonly members: number;
  /**
   * Preferred client port for the first member of the local test cluster. It is used only if both it and the
   * next higher port are free.
   */
  readonly firstPort: number;
  readonly program: Program;
  /**
   * Called when a member process of the local test cluster exits. `isExpected` is true if the process was
   * stopped or killed on purpose.
   */
  readonly onExit: (name: string, status: ExitStatus, isExpected: boolean) => void;
}

/**
 * A cluster of child processes on this host, with its data in a temporary directory.
 *
 * `stop()` shuts the members down and removes the data. An exit without `stop()` kills them and removes the
 * data immediately. If this process is killed with SIGKILL, the members that are not paused stop and remove
 * their own data (see lifeline.ts).
 */
export class LocalCluster {
  readonly folder: string;
  readonly members: readonly MemberProcess[];
  readonly #expectedExits = new Set<string>();
  readonly #onProcessExit = (): void => this.#removeNow();

  private constructor(options: LocalClusterOptions, ports: readonly MemberPorts[]) {
    this.folder = mkdtempSync(join(tmpdir(), "metastore-playground-"));
    const names = ports.map((_, i) => `n${i + 1}`);
    const initialCluster = ports.map(({ peer }, i) => `${names[i]}=http://127.0.0.1:${peer}`).join(",");
    this.members = ports.map(
      (pair, i) =>
        new MemberProcess(
          {
            name: names[i]!,
            ports: pair,
            dataDir: join(this.folder, names[i]!),
            initialCluster,
            // A unique token makes members reject those of another playground that uses the same ports.
            token: basename(this.folder),
          },
          options.program,
          (status) => options.onExit(names[i]!, status, this.#expectedExits.delete(names[i]!)),
        ),
    );
    process.on("exit", this.#onProcessExit);
  }

  /**
   * Prepares a local cluster by choosing its ports and creating its temporary directory. No member is started
   * yet.
   */
  static async create(options: LocalClusterOptions): Promise<LocalCluster> {
    return new LocalCluster(options, await choosePorts(options.members, options.firstPort));
  }

  /**
   * Starts all members and waits until they are serving.
   * @throws Error if a member exits during start-up.
   */
  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => member.start()));
  }

  /** The client address (host:port) of every member. */
  get endpoints(): string[] {
    return this.members.map(({ spec }) => `127.0.0.1:${spec.ports.client}`);
  }

  /** Returns the member with the given name, if there is one. */
  member(name: string): MemberProcess | undefined {
    return this.members.find((member) => member.name === name);
  }

  /** Kills a running or paused member with SIGKILL. */
  async kill(member: MemberProcess): Promise<void> {
    this.#expectedExits.add(member.name);
    await member.kill();
  }

  /**
   * Stops all members and removes their data. A member that does not shut down gracefully within five seconds
   * is killed.
   */
  async stop(): Promise<void> {
    for (const { name } of this.members) this.#expectedExits.add(name);
    await Promise.all(this.members.map((member) => member.stop()));
    process.off("exit", this.#onProcessExit);
    this.#removeFolder();
  }

  #removeNow(): void {
    for (const member of this.members) member.killNow();
    this.#removeFolder();
  }

  #removeFolder(): void {
    // Retry, because a process that is being killed may still create a file.
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 20 });
  }
}
