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

/** What an engine on disk keeps in memory, and how much a turn does: small, so that everything takes many loads. */
export interface LogMemberSizes {
  readonly cacheSizeBytes: number;
  readonly readBytesMax: number;
  readonly partBytesMax: number;
  readonly deletesPerSliceMax: number;
}

/** What one proposal of the run was answered. */
export type LogAnswer = readonly [sequence: number, answer: unknown];

export interface LogSnapshot {
  readonly chunks: readonly Uint8Array[];
  readonly place: SnapshotMetadata;
}

export const yieldControl = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** The part of a member that applies the log, with the production applier, and nothing of raft. */
export class LogMember {
  readonly state: StateMachine;
  readonly durable: DurableState | undefined;
  readonly #applier: Applier;
  /** Since they were last taken. */
  #answers: LogAnswer[] = [];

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
        resolve: (sequence, answer) => this.#answers.push([sequence, answer]),
        reject: (sequence, error) => this.#answers.push([sequence, error.message]),
        confChange: none,
        membersChanged: none,
        emptyEntry: none,
        leaseGranted: none,
        leaseRevoked: none,
        outdated: none,
        applied: () => durable?.applied(),
      },
    });
  }

  static inMemory(run: Run): LogMember {
    return new LogMember(createState({ yieldControl }), run);
  }

  /** With what the database holds. */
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

  beginRun(run: Run): void {
    this.#applier.beginIncarnation(run);
  }

  /** The process has ended: nothing is applied any more. */
  stop(): void {
    this.#applier.stop();
  }

  takeAnswers(): LogAnswer[] {
    const answers = this.#answers;
    this.#answers = [];
    return answers;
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

  /** All that the log determines. */
  async told() {
    const { store, lessor, position } = this.state;
    const { finishedCompactRevision: _, ...meta } = this.state.meta();
    const { liveKeys, sizeInUseBytes } = store.stats();
    const view = lessor.openSnapshot();
    const leases = new Map(
      Array.from(view.leases, (lease) => [lease.id, { ...lease, keys: new Set(lessor.keysOf(lease.id)) }]),
    );
    view.close();
    const { hash } = await store.hashKv(0);
    return { ...meta, position, liveKeys, sizeInUseBytes, leases, hash };
  }
}
