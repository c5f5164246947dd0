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
  type Ready,
  type Snapshot,
  type SnapshotMetadata,
} from "../../../src/server/raft/index.ts";
import type { RaftInvariants } from "../invariants/raft-invariants.ts";
import { hashText } from "../random.ts";

const ELECTION_TICKS = 3;

/** What a member finds when it starts again. */
export interface SmallDisk {
  hardState: HardState;
  /** Behind the snapshot. */
  entries: readonly Entry[];
  snapshot: Snapshot;
}

export interface MemberSettings {
  readonly isPreVote: boolean;
  /** A leader without a quorum steps down, and who has one ignores elections. */
  readonly isQuorumChecked: boolean;
  /** Entries take time to be applied, and other things happen meanwhile. */
  readonly isApplySlow: boolean;
}

type Batch = Parameters<LogWriter["append"]>[0];

/** Where something that is under way stands in the order in which all of it began. */
export interface Turn {
  readonly number: number;
  /** Something that began later was done before it: from then on it may come at any time. */
  isLate: boolean;
}

/** A write under way: the disk does one after the other, each when the explorer says so. */
interface Write {
  readonly batch: Batch;
  readonly snapshot: Snapshot | undefined;
  /** What waits for it, as text: part of what tells one state from another. */
  readonly waiting: string;
  readonly turn: Turn;
  readonly done: () => void;
}

/** Remembers what waits for the write that comes next: the consensus loop hands out a closure. */
class WatchedRaw extends RawNode {
  waiting = "";

  override ready(): Ready {
    const ready = super.ready();
    const write = ready.messages.find(({ type }) => type === messageType.storageAppend);
    this.waiting = write === undefined ? "" : write.responses.map(messageText).join();
    return ready;
  }
}

/** Production raft and its consensus loop; time, disk and network do what the explorer says, and nothing by themselves. */
export class ExploredMember {
  readonly id: bigint;
  readonly disk: SmallDisk;
  readonly raw: WatchedRaw;
  readonly #consensus: RaftLoop;
  readonly #invariants: RaftInvariants;
  readonly #send: (messages: readonly Message[]) => void;
  readonly #nextTurn: () => Turn;
  readonly #deferred: (() => void)[] = [];
  readonly #writes: Write[] = [];
  readonly #isApplySlow: boolean;
  #applying:
    | { readonly entries: readonly Entry[]; readonly turn: Turn; readonly done: () => void }
    | undefined;
  /** The snapshot that came last, until it is installed. */
  #received: Snapshot | undefined;
  #applied: { index: number; term: number; hash: number; confState: ConfState };
  failure: Error | undefined;

  constructor(options: {
    readonly id: bigint;
    readonly disk: SmallDisk;
    readonly settings: MemberSettings;
    readonly invariants: RaftInvariants;
    readonly send: (messages: readonly Message[]) => void;
    readonly nextTurn: () => Turn;
  }) {
    const { id, disk, settings, invariants } = options;
    this.id = id;
    this.disk = disk;
    this.#invariants = invariants;
    this.#send = options.send;
    this.#nextTurn = options.nextTurn;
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
    };
    return new RaftLoop({
      raw: this.raw,
      stable,
      clock,
      memberId: this.id,
      writer: { append: (batch, done) => this.#write(batch, done) },
      durableCommit: this.disk.hardState.commit,
      changeIndex: this.disk.entries.findLast(({ type }) => type !== entryType.normal)?.index ?? 0,
      entriesKept: () => 0,
      appliedLogBytesMax: Number.POSITIVE_INFINITY,
      sink: {
        applyCommitted: (entries) => this.#begin(entries),
        readIndexConfirmed: () => {},
        leaderChanged: () => {},
        beforeCycle: () => {},
        send: (messages) => this.#tell(messages),
        sendSnapshot: (message) => this.#tell([message]),
        install: (metadata) => this.#install(metadata),
      },
      onFailure: (error) => {
        this.failure ??= error;
      },
    });
  }

  /** Promises may be at work, and not the loop alone. */
  get hasPromises(): boolean {
    return this.#isApplySlow || this.#received !== undefined;
  }

  /** Of the entries that are being applied. */
  get applyTurn(): Turn | undefined {
    return this.#applying?.turn;
  }

  get writeTurns(): readonly Turn[] {
    return this.#writes.map(({ turn }) => turn);
  }

  /** What the loop has set itself to do; true while there was something. */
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
    this.#consensus.receive([message]);
  }

  /** So much time passes that it wants to lead; on a leader, that it beats its heart. */
  timeOut(): void {
    const isLeader = this.raw.isLeader;
    for (let tick = 0; tick < (isLeader ? 1 : ELECTION_TICKS); tick++) this.#consensus.tick();
  }

  propose(text: string): void {
    this.raw.propose(Buffer.from(text));
    this.#consensus.wake();
  }

  remove(nodeId: bigint): void {
    this.raw.proposeConfChange({ type: confChangeType.removeNode, nodeId, context: new Uint8Array(0) });
    this.#consensus.wake();
  }

  /** The first write is durable. */
  finishWrite(): void {
    do {
      const write = this.#writes.shift()!;
      this.#store(write);
      write.done();
    } while (this.#writes.length > 0 && isOfNoUse(this.#writes[0]!));
  }

  /** What was being applied is. */
  finishApply(): void {
    const { entries, done } = this.#applying!;
    this.#applying = undefined;
    for (const entry of entries) this.#apply(entry);
    done();
  }

  /** The process ends; what it was writing is on the disk, or is not. */
  crash(isWritten: boolean): SmallDisk {
    if (isWritten) for (const write of this.#writes) this.#store(write);
    this.#consensus.stop();
    return this.disk;
  }

  /** The log begins behind what is applied from now on. */
  takeSnapshot(): void {
    const { index } = this.#applied;
    this.disk.snapshot = this.#snapshot();
    this.disk.entries = this.disk.entries.filter((entry) => entry.index > index);
  }

  get canTakeSnapshot(): boolean {
    const { index } = this.#applied;
    return index > this.disk.snapshot.metadata.index && this.#writes.length === 0;
  }

  #tell(messages: readonly Message[]): void {
    for (const message of messages) this.#invariants.sent(this.id, message);
    this.#send(messages);
  }

  #write(batch: Batch, done: () => void, snapshot?: Snapshot): void {
    this.#invariants.writes(this.id, batch);
    const write = { batch, done, snapshot, waiting: this.raw.waiting, turn: this.#nextTurn() };
    // As the log does it: a commit index that comes alone is not written, and nothing waits for the disk.
    if (this.#writes.length === 0 && isOfNoUse(write)) this.#deferred.push(done);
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
      throw new Error("another snapshot is installed than came");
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
        this.#applying = { entries, done, turn: this.#nextTurn() };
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

  /** All that decides what it does next. */
  describe(): string {
    const { log, term, vote, leader, role, tracker, pendingConfIndex } = this.raw.state;
    const first = log.firstIndex();
    const entries = log.entriesFrom(first, Number.POSITIVE_INFINITY);
    const { granted, rejected } = tracker.tallyVotes();
    const peers = this.raw.isLeader ? this.raw.status().peers : [];
    const { hardState, snapshot } = this.disk;
    return [
      ...[term, vote, leader, role, granted, rejected, log.committed, log.applied, log.applying],
      ...[
        log.unstable.offset,
        log.unstable.offsetInProgress,
        first,
        entriesText(entries),
        this.raw.confState.voters,
      ],
      ...peers.map(
        (peer) => `${peer.match}.${peer.next}.${peer.state}.${peer.isPaused}.${peer.pendingSnapshot}`,
      ),
      ...(this.raw.isLeader ? [pendingConfIndex] : []),
      ...[
        hardState.term,
        hardState.vote,
        hardState.commit,
        snapshot.metadata.index,
        entriesText(this.disk.entries),
      ],
      ...[this.#applied.index, this.#applying?.entries.length],
      ...this.#writes.map(({ batch, waiting }) => `${entriesText(batch.entries)}/${waiting}`),
    ].join(" ");
  }
}

function isOfNoUse({ batch, snapshot, waiting }: Write): boolean {
  return (
    batch.entries.length === 0 && batch.isCommitAwaited !== true && waiting === "" && snapshot === undefined
  );
}

function stateIn({ data }: Snapshot): number {
  return Number(Buffer.from(data).toString());
}

const entriesText = (entries: readonly Entry[]): string =>
  entries.map(({ index, term, data }) => `${index}:${term}:${hashText(String(data))}`).join();

/** What a message says, short. */
export function messageText(message: Message): string {
  const { type, to, term, index, logTerm, commit, reject, rejectHint, entries, snapshot } = message;
  const parts = [type, to, term, index, logTerm, commit, reject, rejectHint, snapshot?.metadata.index];
  return `${parts.join(".")}[${entriesText(entries)}]`;
}
