/** The apply path of a member without Raft or a WAL, for tests that feed it log entries directly. */

import { silentLogger } from "../../../src/lib/logger.ts";
import { Lessor } from "../../../src/server/lease/index.ts";
import { Store } from "../../../src/server/mvcc/index.ts";
import { Applier } from "../../../src/server/node/applier.ts";
import { DurableState } from "../../../src/server/node/index.ts";
import type { Entry, SnapshotMetadata } from "../../../src/server/raft/index.ts";
import { type CommandId, StateMachine } from "../../../src/server/state/index.ts";
import { DiskEngine } from "../../../src/server/storage/index.ts";
import { SimClock } from "../environment/clock.ts";
import type { SimDiskDatabase } from "../environment/disk-database.ts";
import { createState } from "./state-member.ts";

type Run = Omit<CommandId, "sequence">;

/** Memory and batch limits of the disk engine. Tests keep them small so that operations need many loads. */
export interface LogMemberSizes {
  readonly cacheSizeBytes: number;
  readonly readBytesMax: number;
  readonly partBytesMax: number;
  readonly deletesPerSliceMax: number;
}

/** The result of one proposal of the current incarnation, with its sequence number. */
export type LogResult = readonly [sequence: number, result: unknown];

export interface LogSnapshot {
  readonly chunks: readonly Uint8Array[];
  readonly place: SnapshotMetadata;
}

export const yieldControl = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Applies log entries to a state machine through the production `Applier`, and collects the results. */
export class LogMember {
  readonly state: StateMachine;
  readonly durable: DurableState | undefined;
  readonly #applier: Applier;
  /** Results collected since the last `takeResults()`. */
  #results: LogResult[] = [];

  private constructor(state: StateMachine, run: Run, durable?: DurableState) {
    this.state = state;
    this.durable = durable;
    const none = (): void => {};
    this.#applier = new Applier({
      state,
      clock: new SimClock(),
      log: silentLogger,
      incarnation: run,
      slowMs: 1_000,
      observer: undefined,
      sink: {
        matches: () => true,
        cachedCommand: () => undefined,
        takeForwardedCommand: () => undefined,
        resolve: (sequence, result) => this.#results.push([sequence, result]),
        reject: (sequence, error) => this.#results.push([sequence, error.message]),
        confChange: none,
        membersChanged: none,
        emptyEntry: none,
        leaseGranted: none,
        leaseRevoked: none,
        outdated: none,
        onBatchApplied: () => durable?.scheduleWrite(),
      },
    });
  }

  static inMemory(run: Run): LogMember {
    return new LogMember(createState({ yieldControl }), run);
  }

  /** Creates a disk-engine member that recovers its state from `database`. */
  static async onDisk(
    database: SimDiskDatabase,
    run: Run,
    { deletesPerSliceMax, ...sizes }: LogMemberSizes,
    onFailure: (error: Error) => void,
  ): Promise<LogMember> {
    const engine = await DiskEngine.open({ database, yieldControl, onFailure, ...sizes });
    const lessor = new Lessor();
    const state = new StateMachine(
      new Store({ engine, leases: lessor, yieldControl, deletesPerSliceMax }),
      lessor,
    );
    const durable = new DurableState(state, engine);
    durable.recover();
    return new LogMember(state, run, durable);
  }

  async apply(entries: readonly Entry[]): Promise<void> {
    await this.#applier.applyEntries(entries);
  }

  beginIncarnation(run: Run): void {
    this.#applier.beginIncarnation(run);
  }

  /** Stops applying entries, as if the process had exited. */
  stop(): void {
    this.#applier.stop();
  }

  takeResults(): LogResult[] {
    const results = this.#results;
    this.#results = [];
    return results;
  }

  async snapshot(): Promise<LogSnapshot> {
    const place = this.state.position;
    const snapshot = this.state.openSnapshot();
    const chunks: Uint8Array[] = [];
    for await (const chunk of snapshot.chunks) chunks.push(chunk);
    snapshot.close();
    return { chunks, place };
  }

  async install({ chunks, place }: LogSnapshot): Promise<void> {
    const restore = this.state.beginRestore();
    for (const chunk of chunks) await restore.load(chunk);
    await restore.prepare();
    restore.finish(place);
    await this.durable?.sync();
  }

  /** Returns a summary of all the state that the log determines, for comparing members. */
  async summary() {
    const { store, lessor, position } = this.state;
    const { finishedCompactRevision: _, ...meta } = this.state.meta();
    const { liveKeys, sizeInUseBytes } = store.stats();
    const view = lessor.openSnapshot();
    const leases = new Map(
      Array.from(view.leases, (lease) => [lease.id, { ...lease, keys: new Set(lessor.keysOf(lease.id)) }]),
    );
    view.close();
    const commitTimes = this.state.commitTimes.encode();
    const { hash } = await store.hashKv(0);
    return { ...meta, commitTimes, position, liveKeys, sizeInUseBytes, leases, hash };
  }
}
