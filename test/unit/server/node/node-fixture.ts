/** Fixtures for tests that run a whole member on a simulated disk and clock. */

import assert from "node:assert/strict";
import type { PutRequest } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { type CrashMode, SimFs } from "../../../simulation/environment/disk.ts";
import type { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { type NodeChanges, type SimMember, startMember } from "../../../simulation/members/state-member.ts";

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * A simulated clock that advances by `stepMs` on every read, so that synchronous work appears to take time.
 */
export class SlowClock extends SimClock {
  stepMs = 0;
  #gainedMs = 0;
  readonly #bootedAtMs: number;

  /**
   * Creates a clock whose wall time is offset by `bootedAtMs`, so that it continues after that of earlier
   * clocks.
   */
  constructor(bootedAtMs = 0) {
    super();
    this.#bootedAtMs = bootedAtMs;
  }

  override wallMs(): number {
    return super.wallMs() + this.#bootedAtMs;
  }

  override nowMs(): number {
    this.#gainedMs += this.stepMs;
    return super.nowMs() + this.#gainedMs;
  }
}

/** A member on a simulated disk and clock. Each restart gets a new clock, as a new process would. */
export class NodeFixture {
  fs: SimFs;
  clock: SlowClock;
  #member: SimMember | undefined;
  #starts = 0;
  #passedMs = 0;

  database: SimDiskDatabase | undefined;
  /** Creates the fixture. If `database` is given, the member uses the disk engine with that database. */
  constructor(fs = new SimFs({ seed: 1 }), database?: SimDiskDatabase) {
    this.fs = fs;
    this.database = database;
    this.clock = new SlowClock();
  }

  get member(): SimMember {
    if (this.#member === undefined) throw new Error("the member has not been started");
    return this.#member;
  }

  get node(): SimMember["node"] {
    return this.member.node;
  }

  async start(changed: NodeChanges = {}): Promise<void> {
    this.#passedMs += this.clock.nowMs();
    this.clock = new SlowClock(this.#passedMs);
    this.#member = await this.settle(
      startMember(this.fs, this.clock, ++this.#starts, changed, this.database),
    );
  }

  async restart(changed: NodeChanges = {}): Promise<void> {
    await this.settle(this.member.close());
    this.database = this.database?.reboot("clean", { seed: this.#starts });
    await this.start(changed);
  }

  /**
   * Kills and restarts the member. Files keep everything that was written, and `mode` decides what the
   * database keeps.
   */
  async crash(mode: CrashMode = "clean"): Promise<void> {
    this.fs = this.fs.reboot("clean", { seed: 2 });
    this.database = this.database?.reboot(mode, { seed: this.#starts });
    await this.start();
  }

  /** Advances the clock and the disk until `work` settles. */
  async settle<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = (): void => {
      isSettled = true;
    };
    work.then(settled, settled);
    while (!isSettled) {
      this.clock.advance(1);
      await nextIteration();
    }
    return work;
  }

  /** Advances the clock, and lets the resulting disk writes complete. */
  async pass(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 50) {
      this.clock.advance(50);
      for (let iteration = 0; iteration < 5; iteration++) await nextIteration();
    }
  }

  put(key: string, value = "v", lease = 0n) {
    return this.node.proposer.propose({ kind: "put", request: putRequest(key, value, lease) });
  }

  /** Returns a lease's remaining time in seconds, or -1 if it does not exist. */
  async ttl(id: bigint): Promise<number> {
    return (await this.settle(this.node.leases.timeToLive(id, false))).ttl;
  }

  value(key: string): string | undefined {
    const read = this.node.kv.range({
      key: fromUtf8(key),
      rangeEnd: EMPTY,
      limit: 0,
      revision: 0,
      sortOrder: 0,
      sortTarget: 0,
      serializable: true,
      keysOnly: false,
      countOnly: false,
      minModRevision: 0,
      maxModRevision: 0,
      minCreateRevision: 0,
      maxCreateRevision: 0,
    });
    assert.ok(!(read instanceof Promise));
    return read.kvs[0]?.value;
  }
}

export function putRequest(key: string, value: string, lease = 0n): PutRequest {
  return {
    key: fromUtf8(key),
    value: fromUtf8(value),
    lease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
}
