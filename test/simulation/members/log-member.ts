/** The apply path of a member without Raft or a WAL, for tests that feed it log entries directly. */

import { Lessor } from "../../../src/server/lease/index.ts";
import { Store } from "../../../src/server/mvcc/index.ts";
import { Applier } from "../../../src/server/node/applier.ts";
import { DurableState, type MemberNode } from "../../../src/server/node/index.ts";
import { Proposer } from "../../../src/server/node/proposals/proposer.ts";
import type { Entry, SnapshotMetadata } from "../../../src/server/raft/index.ts";
import { type CommandId, StateMachine } from "../../../src/server/state/index.ts";
import { DiskEngine } from "../../../src/server/storage/index.ts";
import { type NodeParts, partialNode } from "../../support/partial-node.ts";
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

/**
 * Returns the context of an `Applier` for which every command of the incarnation `run` is pending. `onResult` gets
 * each command's result, or the message of its error.
 */
export function applyingNode(
  state: StateMachine,
  run: Run,
  onResult: (result: LogResult) => void,
  parts: NodeParts = {},
): MemberNode {
  const none = (): void => {};
  return partialNode({
    state,
    proposer: proposerOf(run),
    forwarded: { take: () => undefined },
    raft: { applyConfChange: () => state.position.confState },
    reads: { completeRoundIfApplied: none },
    leases: { grantApplied: none, revokeApplied: none },
    watchHub: { revisionBumped: none, compacted: none },
    membersChanged: none,
    emptyEntryApplied: none,
    ...parts,
    proposals: {
      matches: () => true,
      cachedCommand: () => undefined,
      resolve: (sequence, result) => onResult([sequence, result]),
      reject: (sequence, error) => onResult([sequence, error.message]),
      ...parts.proposals,
    },
  });
}

/** Returns a proposer that stays in the incarnation `run`. */
function proposerOf(run: Run): Proposer {
  const proposer = new Proposer(partialNode({ memberId: run.proposer }), run.incarnationId);
  proposer.beginIncarnation = () => {};
  return proposer;
}

/** Applies log entries to a state machine through the production `Applier`, and collects the results. */
export class LogMember {
  readonly state: StateMachine;
  readonly durable: DurableState | undefined;
  readonly #node: MemberNode;
  readonly #applier: Applier;
  /** Results collected since the last `takeResults()`. */
  #results: LogResult[] = [];

  private constructor(state: StateMachine, run: Run, durable?: DurableState) {
    this.state = state;
    this.durable = durable;
    this.#node = applyingNode(state, run, (result) => this.#results.push(result), { durable });
    this.#applier = new Applier(this.#node);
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
    Object.assign(this.#node, { proposer: proposerOf(run) });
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
    // Each member removes compacted versions at its own pace.
    const { finishedCompactRevision: _, intactRevision: __, ...meta } = this.state.meta();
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
