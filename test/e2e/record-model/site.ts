/** Three etcd members and a recorder, with the faults that the trial applies to them. */

import { spawnSync } from "node:child_process";
import { appendFileSync, mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { freePorts } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { Program } from "../../support/harness/program.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import type { FaultFs } from "../disk/fault-fs.ts";

export const MEMBERS = [0, 1, 2];

export class Site {
  readonly client: MetaStoreClient;
  /** The recorder's directory. */
  readonly path: string;
  /** True if that directory is on a small file system of its own, which needs root. */
  readonly hasOwnDisk: boolean;
  /** The file system for crashes during thinning. If it is set, the size limit forces thinning. */
  readonly faultFs: FaultFs | undefined;
  readonly #folder: string;
  readonly #ports: readonly number[];
  readonly #members = new Map<number, Program>();
  #recorder: RecorderProcess | undefined;

  private constructor(folder: string, ports: readonly number[], faultFs: FaultFs | undefined) {
    this.faultFs = faultFs;
    this.#folder = folder;
    this.#ports = ports;
    this.path = join(folder, "disk", "changes");
    mkdirSync(join(folder, "disk"));
    const mount = ["-t", "tmpfs", "-o", "size=256m", "tmpfs", join(folder, "disk")];
    this.hasOwnDisk = spawnSync("mount", mount).status === 0;
    if (this.hasOwnDisk) process.once("exit", this.#unmount);
    this.client = connect({ endpoints: this.#endpoints, timeoutMs: 20_000 });
  }

  static async prepare(folder: string, faultFs: FaultFs | undefined): Promise<Site> {
    return new Site(folder, await freePorts(2 * MEMBERS.length), faultFs);
  }

  get recorder(): RecorderProcess {
    if (this.#recorder === undefined) throw new Error("the recorder is not running");
    return this.#recorder;
  }

  get #endpoints(): string {
    return MEMBERS.map((member) => this.#clientUrl(member)).join(",");
  }

  async startRecorder(): Promise<void> {
    // The default limit, a tenth of the small disk, would delete files without a fault.
    const flags = [
      "--endpoints",
      this.#endpoints,
      `--change-log-max-size=${this.faultFs ? "12MiB" : "1GiB"}`,
    ];
    this.#recorder ??= await RecorderProcess.start(this.path, flags);
  }

  async killRecorder(): Promise<void> {
    const program = this.#recorder?.program;
    this.#recorder = undefined;
    await program?.kill();
    appendFileSync(join(this.#folder, "recorder.log"), program?.output ?? "");
  }

  async startMembers(members = MEMBERS): Promise<void> {
    for (const member of members) {
      const url = this.#clientUrl(member);
      const urls = ["--listen-client-urls", url, "--advertise-client-urls", url];
      const command = [
        "etcd",
        ...this.#identity(member),
        ...urls,
        "--listen-peer-urls",
        this.#peerUrl(member),
      ];
      this.#members.set(member, new Program(command, { logPath: join(this.#folder, `m${member}.log`) }));
    }
    await untilSucceeds(() => this.client.kv.range("a"));
  }

  async killMembers(members = MEMBERS): Promise<void> {
    for (const member of members) await this.#members.get(member)?.kill();
  }

  signalMember(member: number, signal: NodeJS.Signals): void {
    this.#members.get(member)?.process.kill(signal);
  }

  async saveBackup(): Promise<void> {
    const save = ["snapshot", "save", join(this.#folder, "backup.db")];
    await untilSucceeds(() => new Program(["etcdctl", "--endpoints", this.#clientUrl(0), ...save]).succeed());
  }

  /** Restores the backup. Without another `--initial-cluster-token` in `flags`, the cluster keeps its ID. */
  async restore(flags: readonly string[]): Promise<void> {
    await this.killMembers();
    for (const member of MEMBERS) {
      rmSync(join(this.#folder, `m${member}`), { recursive: true });
      const restore = ["snapshot", "restore", join(this.#folder, "backup.db")];
      await new Program(["etcdutl", ...restore, ...this.#identity(member), ...flags]).succeed();
    }
    await this.startMembers();
  }

  /** Makes the recorder's writes fail after a few bytes, although the disk reports free space. */
  setWritesFailing(isFailing: boolean): void {
    const flags = [
      "--pid",
      String(this.recorder.program.process.pid),
      `--fsize=${isFailing ? 100 : "unlimited"}:`,
    ];
    if (spawnSync("prlimit", flags).status !== 0) throw new Error("prlimit has failed");
  }

  setDiskFull(isFull: boolean): void {
    const filler = join(this.#folder, "disk", "filler");
    rmSync(filler, { force: true });
    if (!isFull) return;
    const { bavail, bsize } = statfsSync(this.path);
    try {
      writeFileSync(filler, Buffer.alloc(bavail * bsize + 1_048_576));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
    }
  }

  async close(): Promise<void> {
    this.client.destroy();
    await this.killRecorder();
    await this.killMembers();
    if (!this.hasOwnDisk) return;
    spawnSync("cp", ["-a", this.path, this.#folder]);
    process.off("exit", this.#unmount);
    this.#unmount();
  }

  readonly #unmount = (): void => void spawnSync("umount", ["--lazy", join(this.#folder, "disk")]);

  #clientUrl(member: number): string {
    return `http://127.0.0.1:${this.#ports[2 * member]}`;
  }

  #peerUrl(member: number): string {
    return `http://127.0.0.1:${this.#ports[2 * member + 1]}`;
  }

  #identity(member: number): string[] {
    return [
      `--name=m${member}`,
      `--data-dir=${join(this.#folder, `m${member}`)}`,
      `--initial-advertise-peer-urls=${this.#peerUrl(member)}`,
      `--initial-cluster=${MEMBERS.map((each) => `m${each}=${this.#peerUrl(each)}`).join(",")}`,
    ];
  }
}
