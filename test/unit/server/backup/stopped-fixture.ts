import { SystemClock } from "../../../../src/lib/clock.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import type { MemberState, MemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import {
  type ConfChange,
  confChangeType,
  type Entry,
  encodeConfChange,
  entryType,
} from "../../../../src/server/raft/index.ts";
import { type Command, encodeCommand, encodePeerUrls } from "../../../../src/server/state/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { memberStateOver } from "../../../simulation/members/state-member.ts";
import { putRequest } from "../node/node-fixture.ts";

export const self = 0x51n;
export const others = [0x52n, 0x53n];

/** Builds the data directory of a stopped member on a simulated disk. Add log entries, then call write(). */
export class StoppedMemberFixture {
  fs = new SimFs({ seed: 1 });
  database: SimDiskDatabase | undefined;
  readonly clock = new SystemClock();
  /** Resolves when the storage reports a disk failure. */
  readonly failure = Promise.withResolvers<Error>();
  #entries: Entry[] = [];

  constructor(isOnDisk = false) {
    this.database = isOnDisk ? new SimDiskDatabase({ seed: 1 }) : undefined;
  }

  /** Opens the state as a restarted process would find it. */
  openState(): Promise<MemberState> {
    this.database = this.database?.reboot("clean", { seed: 1 });
    return memberStateOver(this.database, this.clock, (error) => {
      throw error;
    });
  }

  open(): Promise<MemberStorage> {
    return openMemberStorage({
      fs: this.fs,
      path: "/data",
      identify: async () => ({ clusterId: 0xc1n, memberId: self }),
      engine: this.database === undefined ? "memory" : "rocksdb",
      openState: () => this.openState(),
      clock: this.clock,
      log: silentLogger,
      segmentBytes: 16_384,
      onFailure: this.failure.resolve,
    });
  }

  change(change: Omit<ConfChange, "context">, peerUrl = ""): this {
    const context = encodePeerUrls(peerUrl === "" ? [] : [peerUrl]);
    return this.#add(entryType.confChange, encodeConfChange({ ...change, context }));
  }

  put(key: string, value = "v"): this {
    return this.command({ kind: "put", request: putRequest(key, value) });
  }

  command(command: Command): this {
    const id = { proposer: self, incarnationId: 1, sequence: this.#entries.length + 1 };
    return this.#add(entryType.normal, encodeCommand(id, command));
  }

  #add(type: Entry["type"], data: Uint8Array): this {
    this.#entries.push({ term: 2, index: this.#entries.length + 1, type, data });
    return this;
  }

  /** Adds the entries that create a three-member cluster, followed by one put. */
  ofThree(selfType: 0 | 3 = confChangeType.addNode): this {
    this.change({ type: selfType, nodeId: self }, "http://h:1");
    for (const [i, nodeId] of others.entries())
      this.change({ type: confChangeType.addNode, nodeId }, `http://h:${i + 2}`);
    return this.put("sure");
  }

  /** Writes all entries to the WAL. The last `uncommitted` entries are beyond the commit index. */
  async write(uncommitted: number): Promise<this> {
    const storage = await this.open();
    const hardState = { term: 2, vote: 0x52n, commit: this.#entries.length - uncommitted };
    await new Promise<void>((resolve) =>
      storage.opened.wal.append({ hardState, entries: this.#entries, isCommitAwaited: true }, resolve),
    );
    await storage.close();
    return this;
  }
}
