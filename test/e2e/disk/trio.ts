/** A cluster of three members, of which one has the disk under test. */

import { untilSucceeds } from "../../support/harness/polling.ts";
import { freePorts } from "../../support/harness/ports.ts";
import type { Disk, DiskOptions, FaultFs } from "./fault-fs.ts";
import { Member, WAIT_LIMIT_MS } from "./program.ts";
import { type Setup, setups, storageFlags } from "./setup.ts";
import { Workload } from "./workload.ts";

export const ELECTION_TIMEOUT_MS = 1_000;

export class Trio {
  readonly setup: Setup;
  readonly workload = new Workload();
  /** The disk of the member under test. */
  readonly disk: Disk;
  /** The member under test. */
  subject: Member;
  /** The members with healthy disks. They use the memory engine, which needs the least CPU time. */
  readonly healthy: readonly [Member, Member];
  readonly #disks: readonly Disk[];
  readonly #peerUrls: readonly string[];

  private constructor(setup: Setup, disks: readonly Disk[], ports: readonly number[]) {
    this.setup = setup;
    this.#disks = disks;
    this.disk = disks[0]!;
    this.#peerUrls = ports.map((port) => `http://127.0.0.1:${port}`);
    this.subject = this.#start(0);
    this.healthy = [this.#start(1), this.#start(2)];
  }

  static async start(fs: FaultFs, setup: Setup, options: DiskOptions): Promise<Trio> {
    const disks = await Promise.all([options, {}, {}].map((each) => fs.createDisk(each)));
    const trio = new Trio(setup, disks, await freePorts(3));
    try {
      await Promise.all(trio.#members.map((member) => member.ready()));
      return trio;
    } catch (error) {
      await trio.close();
      throw error;
    }
  }

  /** Starts the member under test, which must have exited. */
  restartSubject(): Member {
    this.subject = this.#start(0);
    return this.subject;
  }

  /** Transfers the leadership until `target` has it. */
  async elect(target: Member): Promise<void> {
    await untilSucceeds(async () => {
      const { header, leader } = await target.client.maintenance.status();
      if (header === undefined || leader === header.memberId) return;
      // Only the leader accepts the request.
      await Promise.allSettled(
        this.#members.map(async ({ client }) => client.maintenance.moveLeader(header.memberId)),
      );
      throw new Error(`the leader is ${leader.toString(16)}, not ${header.memberId.toString(16)}`);
    }, WAIT_LIMIT_MS);
  }

  /** Kills the members, and removes the disks other than `kept`. */
  async close(kept?: Disk): Promise<void> {
    await this.disk.heal();
    await Promise.all(this.#members.map((member) => member.kill()));
    for (const disk of this.#disks) if (disk !== kept) await disk.remove();
  }

  get #members(): Member[] {
    return [this.subject, ...this.healthy];
  }

  #start(index: number): Member {
    return new Member([
      ...storageFlags(index === 0 ? this.setup : setups[0]!, this.#disks[index]!.path),
      `--name=m${index}`,
      `--initial-advertise-peer-urls=${this.#peerUrls[index]}`,
      `--initial-cluster=${this.#peerUrls.map((url, i) => `m${i}=${url}`).join(",")}`,
      `--election-timeout=${ELECTION_TIMEOUT_MS}`,
    ]);
  }
}
