/**
 * A disk-engine state machine that crashes at random while it applies a log.
 * test/simulation/scenarios/random-log.test.ts compares it with an in-memory member that never crashes.
 */

import assert from "node:assert/strict";
import type { RangeRequest, RangeResponse } from "../../../src/codec/index.ts";
import { RequestError } from "../../../src/lib/errors.ts";
import type { CommandId } from "../../../src/server/state/index.ts";
import { SimDiskDatabase } from "../environment/disk-database.ts";
import type { Random } from "../random.ts";
import type { RandomLog } from "../workload/random-log.ts";
import {
  LogMember,
  type LogMemberSizes,
  type LogResult,
  type LogSnapshot,
  yieldControl,
} from "./log-member.ts";

/** Maximum number of disk operations before a scheduled crash. */
const CRASH_OPERATIONS_MAX = 60;
const PROPOSER = 1n;

/** A read made while the log was being applied, with the store's revision at that time. */
export interface LogRead {
  readonly request: RangeRequest;
  readonly revision: number;
  readonly response: RangeResponse;
}

/**
 * A disk-engine member that applies the log in batches of random size, crashes, and recovers from what its
 * disk kept.
 */
export class CrashingMember {
  readonly #random: Random;
  readonly #sizes: LogMemberSizes;
  readonly #log: RandomLog;
  #database: SimDiskDatabase;
  #member: LogMember | undefined;
  #snapshot: LogSnapshot | undefined;
  #failure: Error | undefined;
  #incarnationId = 1;
  #reads: LogRead[] = [];
  /** Snapshots taken while the log was being applied. */
  #snapshots: LogSnapshot[] = [];

  constructor(random: Random, log: RandomLog, sizes: LogMemberSizes) {
    this.#random = random;
    this.#log = log;
    this.#sizes = sizes;
    this.#database = new SimDiskDatabase({ seed: random.below(1_000_000) });
  }

  get run(): Omit<CommandId, "sequence"> {
    return { proposer: PROPOSER, incarnationId: this.#incarnationId };
  }

  get #running(): LogMember {
    assert.ok(this.#member !== undefined);
    return this.#member;
  }

  /**
   * Recovers the member from its database. As in the server, installs the latest snapshot if the database is
   * behind it.
   */
  async start(): Promise<void> {
    for (;;) {
      const isDone = await this.#unlessCrashed(async () => {
        this.#member = await LogMember.onDisk(this.#database, this.run, this.#sizes, (error) => {
          this.#failure ??= error;
        });
        const snapshot = this.#snapshot;
        if (snapshot !== undefined && snapshot.place.index > this.#running.state.appliedIndex)
          await this.#running.install(snapshot);
      });
      if (isDone) return;
      this.#reboot();
    }
  }

  #reboot(): void {
    const random = this.#random;
    this.#member?.stop();
    this.#incarnationId++;
    const crashAt = random.between(1, CRASH_OPERATIONS_MAX);
    const seed = random.below(1_000_000);
    const options = random.chance(0.5) ? { seed, crashAt } : { seed };
    this.#database = this.#database.reboot(random.pick(["clean", "dropped", "torn"]), options);
  }

  async restart(): Promise<void> {
    this.#database.crash();
    this.#reboot();
    await this.start();
  }

  async install(snapshot: LogSnapshot): Promise<void> {
    this.#snapshot = snapshot;
    if (await this.#unlessCrashed(() => this.#running.install(snapshot))) return;
    this.#reboot();
    await this.start();
  }

  /**
   * Applies the rest of the log, restarting after each crash. Returns the apply results up to the first
   * crash.
   */
  async catchUp(): Promise<{ readonly results: readonly LogResult[]; readonly hasCrashed: boolean }> {
    let results: readonly LogResult[] | undefined;
    for (;;) {
      const isDone = await this.#unlessCrashed(() => this.#applyRest(this.#running, this.#database));
      const given = this.#running.takeResults();
      if (isDone) return { results: results ?? given, hasCrashed: results !== undefined };
      results ??= given;
      this.#reboot();
      await this.start();
    }
  }

  async #applyRest(member: LogMember, database: SimDiskDatabase): Promise<void> {
    const random = this.#random;
    const { entries } = this.#log;
    const { state } = member;
    while (state.appliedIndex < entries.length && !database.isCrashed) {
      const from = state.appliedIndex;
      const applied = member.apply(entries.slice(from, from + random.between(1, random.pick([3, 30, 300]))));
      const concurrent = random.chance(0.2) ? this.#readConcurrently(member) : undefined;
      await Promise.all([applied, concurrent]);
    }
  }

  /** Performs a read, and sometimes takes a snapshot, at a random moment while commands are being applied. */
  async #readConcurrently(member: LogMember): Promise<void> {
    const random = this.#random;
    const request = this.#log.range();
    const isSnapshot = random.chance(0.1);
    for (let iterations = random.below(10); iterations > 0; iterations--) await yieldControl();
    if (isSnapshot) this.#snapshots.push(await member.snapshot());
    const { store } = member.state;
    const revision = store.currentRevision;
    try {
      this.#reads.push({ request, revision, response: await store.range(request) });
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
    }
  }

  /** Returns and clears the reads and snapshots collected while commands were being applied. */
  takeSeen(): { readonly reads: readonly LogRead[]; readonly snapshots: readonly LogSnapshot[] } {
    const seen = { reads: this.#reads, snapshots: this.#snapshots };
    this.#reads = [];
    this.#snapshots = [];
    return seen;
  }

  /**
   * Runs a query against the member. If the disk crashes, restarts the member, applies the whole log and
   * tries again.
   */
  async query<T>(question: (member: LogMember) => Promise<T>): Promise<T> {
    for (;;) {
      const results: T[] = [];
      const isDone = await this.#unlessCrashed(async () => {
        results.push(await question(this.#running));
      });
      if (isDone) return results[0] as T;
      this.#reboot();
      await this.start();
      await this.catchUp();
    }
  }

  /** Runs `work`, and returns false if the disk crashed before it finished. */
  async #unlessCrashed(work: () => Promise<void>): Promise<boolean> {
    const { crashed } = this.#database;
    const isDone = await Promise.race([work().then(() => true), crashed.then(() => false)]);
    if (this.#failure !== undefined) throw this.#failure;
    return isDone;
  }
}
