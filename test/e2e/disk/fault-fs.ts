/** Builds, mounts and controls the fault-injecting file system in `faultfs/`. */

import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { findProgram, repositoryRoot } from "../../support/harness/programs.ts";

export interface DiskOptions {
  /** Keeps every change in memory, so that the disk can be copied. */
  readonly keepsHistory?: boolean;
  /** Makes syncs succeed without making anything durable. */
  readonly ignoresSyncs?: boolean;
  readonly syncDelayMs?: number;
}

export interface Fault {
  /** An operation and a path, as they appear in a trace. */
  readonly site: string;
  /** EIO fails one operation. The other kinds affect every operation at the site until the disk is healed. */
  readonly kind: "EIO" | "ENOSPC" | "hang";
  /** Number of operations at the site that succeed first. */
  readonly skip: number;
  /** A prefix of a site. The operations before the first one at such a site are ignored. */
  readonly from: string;
}

export interface PowerFailure {
  /** Number of operations in the trace that completed before the power failed. */
  readonly position: number;
  /** Which of the changes that were not durable survive. `names` keeps those to directories. */
  readonly survivors: "none" | "names" | "random" | "all";
  readonly seed?: number;
}

/** Thrown if this host cannot run the file system. */
export class FuseUnavailable extends Error {}

export class FaultFs {
  /** A temporary folder on an ordinary file system. It is removed by `close`. */
  readonly folder: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #pending = new Map<number, (result: unknown) => void>();
  readonly #exited: Promise<unknown>;
  #lastId = 0;
  #errors = "";

  private constructor(folder: string) {
    this.folder = folder;
    this.#child = spawn(join(folder, "faultfs"), [join(folder, "mount")]);
    this.#exited = once(this.#child, "close");
    this.#child.stderr.on("data", (text) => (this.#errors += text));
    // A write fails if the program has exited, which `request` reports.
    this.#child.stdin.on("error", () => undefined);
    createInterface(this.#child.stdout).on("line", (line) => {
      const { id, result } = JSON.parse(line);
      this.#pending.get(id)?.(result);
      this.#pending.delete(id);
    });
    void this.#exited.then(() => {
      for (const resolve of this.#pending.values()) resolve(this.#exitError());
    });
  }

  /** @throws FuseUnavailable with the reason, if the host lacks something that the file system needs. */
  static async mount(): Promise<FaultFs> {
    if (process.platform !== "linux") throw new FuseUnavailable("requires Linux");
    if (process.getuid?.() !== 0) throw new FuseUnavailable("requires root, to mount a file system");
    if (!existsSync("/dev/fuse")) throw new FuseUnavailable("requires /dev/fuse");
    if (findProgram("go") === undefined) throw new FuseUnavailable("requires go on the PATH");
    const folder = mkdtempSync(join(tmpdir(), "metastore-disk-"));
    mkdirSync(join(folder, "mount"));
    const cwd = join(repositoryRoot, "test/e2e/disk/faultfs");
    execFileSync("go", ["build", "-o", join(folder, "faultfs"), "."], { cwd, stdio: "inherit" });
    const fs = new FaultFs(folder);
    try {
      await fs.#response(0);
      return fs;
    } catch (error) {
      await fs.close();
      // Root in a container may lack the capability to mount, or access to the device.
      const denial = /cannot mount .*(not permitted|permission denied|no such device)/.exec(fs.#errors);
      throw denial === null ? error : new FuseUnavailable(denial[0]);
    }
  }

  /** Creates an empty disk, or one with the contents that a power failure leaves on `source`. */
  async createDisk(options: DiskOptions, source?: Disk, powerFailure?: PowerFailure): Promise<Disk> {
    const disk = new Disk(this, `disk${++this.#lastId}`);
    await this.request("create", disk, { options, source: source?.name, powerFailure });
    return disk;
  }

  request<T>(command: string, disk: Disk, fields: object = {}): Promise<T> {
    const id = ++this.#lastId;
    this.#child.stdin.write(`${JSON.stringify({ id, command, disk: disk.name, ...fields })}\n`);
    return this.#response(id);
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    await this.#exited;
    rmSync(this.folder, { recursive: true, force: true });
  }

  async #response<T>(id: number): Promise<T> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) throw this.#exitError();
    const result = await new Promise((resolve) => this.#pending.set(id, resolve));
    if (result instanceof Error) throw result;
    return result as T;
  }

  #exitError(): Error {
    return new Error(`faultfs has exited: ${this.#errors}`);
  }
}

/** A directory of the file system, with its own trace and faults. */
export class Disk {
  readonly name: string;
  readonly path: string;
  readonly #fs: FaultFs;

  constructor(fs: FaultFs, name: string) {
    this.#fs = fs;
    this.name = name;
    this.path = join(fs.folder, "mount", name);
  }

  /** Returns the site of every operation that has completed, in order. */
  trace(): Promise<string[]> {
    return this.#fs.request("trace", this);
  }

  /** Returns the length of the trace. */
  position(): Promise<number> {
    return this.#fs.request("position", this);
  }

  /** Resolves with true when the fault first fires, or with false if the disk is healed before that. */
  inject(fault: Fault): Promise<boolean> {
    return this.#fs.request("inject", this, { fault });
  }

  /** Ends the fault. A process cannot exit while one of its operations hangs, even after SIGKILL. */
  heal(): Promise<void> {
    return this.#fs.request("heal", this);
  }

  remove(): Promise<void> {
    return this.#fs.request("remove", this);
  }
}
