/**
 * One member of the model checker: production Raft and its loop, with a disk, network and clock that the
 * explorer controls.
 */

import { TimeSlices } from "../../../src/lib/async/time-slices.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { type LogWriter, RaftLoop } from "../../../src/server/node/raft-loop.ts";
import {
  type ConfState,
  confChangeOf,
  confChangeType,
  type Entry,
  entryType,
  type HardState,
  MemoryLog,
  type Message,
  messageType,
  RawNode,
  type ReadState,
  type Ready,
  type Snapshot,
  type SnapshotMetadata,
} from "../../../src/server/raft/index.ts";
import { partialNode } from "../../support/partial-node.ts";
import type { RaftInvariants } from "../invariants/raft-invariants.ts";
import { InvariantViolation } from "../invariants/violation.ts";
import { hashText } from "../random.ts";

const ELECTION_TICKS = 3;

/** The durable state that a member recovers after a crash. */
export interface ModelDisk {
  hardState: HardState;
  /** The entries after the snapshot. */
  entries: readonly Entry[];
  snapshot: Snapshot;
}

export interface MemberSettings {
  readonly isPreVote: boolean;
  /**
   * Enables Raft's CheckQuorum: a leader without a quorum steps down, and a member with a live leader ignores
   * vote requests.
   */
  readonly isQuorumChecked: boolean;
  /** Whether applying entries is a separate event, so that other events can occur in between. */
  readonly isApplySlow: boolean;
}

type Batch = Parameters<LogWriter["append"]>[0];

/** The position of a pending operation in the order in which all operations started. */
export interface StartOrder {
  readonly number: number;
  /** Whether a later operation has overtaken this one. If so, it may complete at any time. */
  isLate: boolean;
}

/** A pending write. Writes complete in order, each when the explorer chooses. */
interface Write {
  readonly batch: Batch;
  readonly snapshot: Snapshot | undefined;
  /** The responses that wait for this write, as text. They are part of the state's identity. */
  readonly waiting: string;
  readonly order: StartOrder;
  readonly done: () => void;
}

/**
 * A `RawNode` that records which responses wait for the next write, because the Raft loop passes only an
 * opaque callback.
 */
class WatchedRaw extends RawNode {
  waiting = "";

  override ready(): Ready {
    const ready = super.ready();
    const write = ready.messages.find(({ type }) => type === messageType.storageAppend);
    this.waiting = write === undefined ? "" : write.responses.map(messageText).join();
    return ready;
  }
}

/**
 * Production Raft and its loop. Time, the disk and the network advance only when the explorer performs an
 * event.
 */
export class ExploredMember {
  readonly id: bigint;
  readonly disk: ModelDisk;
  readonly raw: WatchedRaw;
  readonly #consensus: RaftLoop;
  readonly #invariants: RaftInvariants;
  readonly #send: (messages: readonly Message[]) => void;
  readonly #nextOrder: () => StartOrder;
  readonly #deferred: (() => void)[] = [];
  readonly #writes: Write[] = [];
  readonly #isApplySlow: boolean;
  #applying:
    | { readonly entries: readonly Entry[]; readonly order: StartOrder; readonly done: () => void }
    | undefined;
  /** The most recently received snapshot. */
  #received: Snapshot | undefined;
  #applied: { index: number; term: number; hash: number; confState: ConfState };
  /** The events that have changed the pending reads, which Raft keeps private. They are part of the state's identity. */
  readonly #readEvents: string[] = [];
  failure: Error | undefined;

  constructor(options: {
    readonly id: bigint;
    readonly disk: ModelDisk;
    readonly settings: MemberSettings;
    readonly invariants: RaftInvariants;
    readonly send: (messages: readonly Message[]) => void;
    readonly nextOrder: () => StartOrder;
  }) {
    const { id, disk, settings, invariants } = options;
    this.id = id;
    this.disk = disk;
    this.#invariants = invariants;
    this.#send = options.send;
    this.#nextOrder = options.nextOrder;
    this.#isApplySlow = settings.isApplySlow;
    const { metadata } = disk.snapshot;
    this.#applied = { ...metadata, hash: stateIn(disk.snapshot) };
    const stable = new MemoryLog(() => this.#snapshot());
    stable.reset(metadata.index, metadata.term);
    stable.append(disk.entries);
    this.raw = new WatchedRaw({
      id,
      electionTicks: ELECTION_TICKS,
      stableLog: stable,
      hardState: disk.hardState,
      confState: this.#applied.confState,
      applied: this.#applied.index,
      applyBytesMax: Number.POSITIVE_INFINITY,
      uncommittedBytesMax: Number.POSITIVE_INFINITY,
      preVote: settings.isPreVote,
      checkQuorum: settings.isQuorumChecked,
      prng: { below: () => 0 },
      log: silentLogger,
    });
    this.#consensus = this.#createConsensus(stable);
    invariants.started(id, { ...disk, snapshot: metadata }, this.#applied.index, {
      voters: () => {
        const { voters, votersOutgoing } = this.raw.confState;
        return [{ incoming: voters, outgoing: votersOutgoing }];
      },
      leaderTerm: () => (this.raw.isLeader ? this.raw.term : undefined),
    });
    this.#consensus.wake();
  }

  #createConsensus(stable: MemoryLog): RaftLoop {
    const never = (): never => {
      throw new Error("the consensus loop has no timers");
    };
    const clock: Clock = {
      nowMs: () => 0,
      wallMs: () => 0,
      after: never,
      every: never,
      defer: (fn) => this.#deferred.push(fn),
      timeSlices: new TimeSlices({ nowMs: () => 0, defer: never }),
    };
    const none = (): void => {};
    const node = partialNode({
      memberId: this.id,
      clock,
      raft: this.raw,
      stableLog: stable,
      // Like a cluster of one, the loop keeps no applied entries for followers that lag.
      state: { membership: { size: 1 } },
      wal: { append: (batch, done) => this.#write(batch, done) },
      network: { send: (messages) => this.#checkAndSend(messages) },
      snapshotTransfer: {
        send: (message) => this.#checkAndSend([message]),
        install: (metadata) => this.#install(metadata),
      },
      proposer: { proposeQueued: none },
      reads: { startNextRound: none, onReadIndexConfirmed: (states) => this.#checkReads(states) },
      commitTimeProposer: { beforeWrite: none },
      applyCommitted: (entries) => this.#begin(entries),
      leaderChanged: none,
      fail: (error) => {
        this.failure ??= error;
      },
    });
    return new RaftLoop(node, this.disk);
  }

  /** Whether promises may be pending in addition to the loop's deferred callbacks. */
  get hasPromises(): boolean {
    return this.#isApplySlow || this.#received !== undefined;
  }

  /** The start order of the batch that is being applied, if any. */
  get applyOrder(): StartOrder | undefined {
    return this.#applying?.order;
  }

  get writeOrders(): readonly StartOrder[] {
    return this.#writes.map(({ order }) => order);
  }

  /** Runs the loop's deferred callbacks. Returns false if there were none. */
  work(): boolean {
    if (this.#deferred.length === 0) return false;
    for (const fn of this.#deferred.splice(0)) fn();
    this.#invariants.knowsCommit(this.id, this.raw.committed);
    if (this.raw.isLeader) {
      this.#invariants.leads(this.id, this.raw.term);
      this.#invariants.leaderCommits(this.id, this.raw.committed);
    }
    return true;
  }

  receive(message: Message): void {
    if (message.snapshot !== undefined) this.#received = message.snapshot;
    if (message.type === messageType.readIndex || message.context.length > 0)
      this.#readEvents.push(`${messageText(message)}@${this.raw.committed}`);
    const queuedCount = this.raw.state.messages.length;
    this.#consensus.receive([message]);
    if (message.type === messageType.readIndex) this.#checkConfirmation(message, queuedCount);
  }

  /**
   * Checks that only a request of the leader's own term gets an immediate response. This rule of the design is stricter
   * than linearizability, so a violation need not cause a stale read.
   */
  #checkConfirmation({ from, readTerm }: Message, queuedCount: number): void {
    const { messages, term, tracker } = this.raw.state;
    const hasResponded = messages.slice(queuedCount).some(({ type }) => type === messageType.readIndexResp);
    if (!hasResponded || readTerm === term || tracker.isSingleton) return;
    const detail = `${this.id} in term ${term} confirmed a read of ${from} with the term ${readTerm}`;
    this.failure ??= new InvariantViolation("only a request of the leader's term confirms a read", detail);
  }

  /** Advances time by an election timeout or, on a leader, by a heartbeat interval. */
  timeOut(): void {
    const isLeader = this.raw.isLeader;
    for (let tick = 0; tick < (isLeader ? 1 : ELECTION_TICKS); tick++) this.#consensus.tick();
  }

  propose(text: string): void {
    this.raw.propose(Buffer.from(text));
    this.#consensus.wake();
  }

  /** Begins a read. Its context is the highest index that any member has committed, which the result must reach. */
  read(): void {
    const { committedMax } = this.#invariants;
    this.#readEvents.push(`${committedMax}@${this.raw.committed}`);
    this.raw.readIndex(Buffer.from(String(committedMax)));
    this.#consensus.wake();
  }

  #checkReads(states: readonly ReadState[]): void {
    for (const { index, context } of states) {
      const committed = Number(Buffer.from(context).toString());
      if (index >= committed) continue;
      const detail = `${this.id} may read at index ${index}, but ${committed} was committed before the read began`;
      this.failure ??= new InvariantViolation("a read is not stale", detail);
    }
  }

  transferTo(successor: bigint): void {
    this.raw.transferLeader(successor);
    this.#consensus.wake();
  }

  remove(nodeId: bigint): void {
    this.raw.proposeConfChange({ type: confChangeType.removeNode, nodeId, context: new Uint8Array(0) });
    this.#consensus.wake();
  }

  /** Completes the oldest pending write. */
  finishWrite(): void {
    do {
      const write = this.#writes.shift()!;
      this.#store(write);
      write.done();
    } while (this.#writes.length > 0 && isSkippable(this.#writes[0]!));
  }

  /** Completes the batch that is being applied. */
  finishApply(): void {
    const { entries, done } = this.#applying!;
    this.#applying = undefined;
    for (const entry of entries) this.#apply(entry);
    done();
  }

  /** Crashes the member and returns its disk. `isWritten` decides whether the pending writes survive. */
  crash(isWritten: boolean): ModelDisk {
    if (isWritten) for (const write of this.#writes) this.#store(write);
    this.#consensus.stop();
    return this.disk;
  }

  /** Takes a snapshot at the applied index and drops the entries that it covers from the disk. */
  takeSnapshot(): void {
    const { index } = this.#applied;
    this.disk.snapshot = this.#snapshot();
    this.disk.entries = this.disk.entries.filter((entry) => entry.index > index);
  }

  get canTakeSnapshot(): boolean {
    const { index } = this.#applied;
    return index > this.disk.snapshot.metadata.index && this.#writes.length === 0;
  }

  #checkAndSend(messages: readonly Message[]): void {
    for (const message of messages) this.#invariants.sent(this.id, message);
    this.#send(messages);
  }

  #write(batch: Batch, done: () => void, snapshot?: Snapshot): void {
    this.#invariants.writes(this.id, batch);
    const write = { batch, done, snapshot, waiting: this.raw.waiting, order: this.#nextOrder() };
    // Like the real WAL, skip a write that only advances the commit index if nothing waits for it.
    if (this.#writes.length === 0 && isSkippable(write)) this.#deferred.push(done);
    else this.#writes.push(write);
  }

  #store({ batch, snapshot }: Write): void {
    const { disk } = this;
    if (snapshot !== undefined) {
      disk.snapshot = snapshot;
      disk.entries = [];
    }
    const first = batch.entries[0];
    if (first !== undefined) {
      disk.entries = [...disk.entries.filter(({ index }) => index < first.index), ...batch.entries];
    }
    if (batch.hardState !== undefined) disk.hardState = batch.hardState;
    this.#invariants.durable(this.id, batch);
  }

  #install(metadata: SnapshotMetadata): Promise<void> {
    const snapshot = this.#received;
    if (snapshot?.metadata.index !== metadata.index)
      throw new Error("the snapshot being installed is not the one that was received");
    this.#invariants.installs(this.id, metadata);
    return new Promise((resolve) => {
      const done = (): void => {
        this.#applied = { ...metadata, hash: stateIn(snapshot) };
        this.#invariants.installed(this.id, metadata);
        resolve();
      };
      this.#write({ hardState: undefined, entries: [] }, done, snapshot);
    });
  }

  #begin(entries: readonly Entry[]): Promise<void> | undefined {
    if (this.#isApplySlow) {
      return new Promise((done) => {
        this.#applying = { entries, done, order: this.#nextOrder() };
      });
    }
    for (const entry of entries) this.#apply(entry);
    return undefined;
  }

  #apply(entry: Entry): void {
    let { hash, confState } = this.#applied;
    if (entry.type === entryType.normal) {
      if (entry.data.length > 0) hash = hashText(Buffer.from(entry.data).toString(), hash);
    } else confState = this.raw.applyConfChange(confChangeOf(entry));
    this.#applied = { index: entry.index, term: entry.term, hash, confState };
    this.#invariants.applies(this.id, entry.index, hash);
  }

  #snapshot(): Snapshot {
    const { index, term, hash, confState } = this.#applied;
    return { metadata: { index, term, confState }, data: Buffer.from(String(hash)) };
  }

  /** Serializes all the state that determines the member's future behaviour. */
  describe(): string {
    const { log, term, vote, leader, role, tracker, pendingConfIndex, reads, pendingReads, leadTransferee } =
      this.raw.state;
    const first = log.firstIndex();
    const entries = log.entriesFrom(first, Number.POSITIVE_INFINITY);
    const { granted, rejected } = tracker.tallyVotes();
    const peers = this.raw.isLeader ? this.raw.status().peers : [];
    const { hardState, snapshot } = this.disk;
    return [
      term,
      vote,
      leader,
      role,
      granted,
      rejected,
      log.committed,
      log.applied,
      log.applying,
      log.unstable.offset,
      log.unstable.offsetInProgress,
      first,
      entriesText(entries),
      this.raw.confState.voters,
      ...peers.map(
        (peer) => `${peer.match}.${peer.next}.${peer.state}.${peer.isPaused}.${peer.pendingSnapshot}`,
      ),
      ...(this.raw.isLeader
        ? [
            pendingConfIndex,
            leadTransferee,
            pendingReads.map(messageText),
            [...reads.responders],
            this.#readEvents,
          ]
        : []),
      hardState.term,
      hardState.vote,
      hardState.commit,
      snapshot.metadata.index,
      entriesText(this.disk.entries),
      this.#applied.index,
      this.#applying?.entries.length,
      ...this.#writes.map(({ batch, waiting }) => `${entriesText(batch.entries)}/${waiting}`),
    ].join(" ");
  }
}

function isSkippable({ batch, snapshot, waiting }: Write): boolean {
  return (
    batch.entries.length === 0 && batch.isCommitAwaited !== true && waiting === "" && snapshot === undefined
  );
}

function stateIn({ data }: Snapshot): number {
  return Number(Buffer.from(data).toString());
}

const entriesText = (entries: readonly Entry[]): string =>
  entries.map(({ index, term, data }) => `${index}:${term}:${hashText(String(data))}`).join();

/** Serializes a message compactly. */
export function messageText(message: Message): string {
  const {
    type,
    from,
    to,
    term,
    index,
    logTerm,
    commit,
    reject,
    rejectHint,
    readTerm,
    context,
    entries,
    snapshot,
  } = message;
  const parts = [
    type,
    from,
    to,
    term,
    index,
    logTerm,
    commit,
    reject,
    rejectHint,
    readTerm,
    context[0],
    snapshot?.metadata.index,
  ];
  return `${parts.join(".")}[${entriesText(entries)}]`;
}
