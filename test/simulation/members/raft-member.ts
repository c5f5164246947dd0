/** A member of the Raft-only simulation (see raft-simulation.ts). */

import { silentLogger } from "../../../src/lib/logger.ts";
import type { PeerHandler, PeerNetwork } from "../../../src/server/node/peer-network.ts";
import {
  type ConfState,
  confChangeOf,
  confChangeType,
  type Entry,
  emptyConfState,
  emptyHardState,
  entryType,
  type HardState,
  MemoryLog,
  type Message,
  messageType,
  NONE,
  type RaftConfig,
  RawNode,
  type Snapshot,
} from "../../../src/server/raft/index.ts";
import type { SimProcess } from "../environment/process.ts";
import type { RaftInvariants } from "../invariants/raft-invariants.ts";
import { hashText, type Random } from "../random.ts";

/** The durable state of a member. */
export interface RaftDisk {
  hardState: HardState;
  /** The entries after the snapshot. */
  entries: Entry[];
  snapshot: Snapshot | undefined;
}

export interface RaftMemberSettings {
  readonly raft: Pick<
    RaftConfig,
    | "electionTicks"
    | "preVote"
    | "checkQuorum"
    | "maxSizePerMessage"
    | "inflightMessagesMax"
    | "coalesceAppends"
    | "stepDownOnRemoval"
    | "applyBytesMax"
    | "uncommittedBytesMax"
  >;
  readonly tickMs: number;
  /** Mean latency of a write, in milliseconds. */
  readonly writeMs: number;
  readonly applyMs: number;
  readonly snapshotEntries: number;
  readonly keepEntries: number;
  /** Returns whether the simulation has healed, in which case disks are fast. */
  readonly isHealed: () => boolean;
  /** The initial voters. */
  readonly voters: readonly bigint[];
}

export interface RaftMemberEvents {
  /** Called when a member applies one of its own proposals. */
  acknowledged(id: bigint, data: string, index: number): void;
  read(id: bigint, context: string, index: number): void;
  /** Called when a member is no longer in the configuration. */
  removed(id: bigint): void;
}

const MEMBER_IDS_MAX = 100;

export function emptyDisk(): RaftDisk {
  return { hardState: emptyHardState, entries: [], snapshot: undefined };
}

/**
 * The smallest correct driver of `RawNode`, with a slow disk and a network. Its state machine is a running
 * hash of the applied strings.
 */
export class RaftMember implements PeerHandler {
  readonly id: bigint;
  readonly process: SimProcess;
  readonly raw: RawNode;
  readonly #network: PeerNetwork;
  readonly #disk: RaftDisk;
  readonly #random: Random;
  readonly #settings: RaftMemberSettings;
  readonly #invariants: RaftInvariants;
  readonly #events: RaftMemberEvents;
  readonly #log: MemoryLog;
  readonly #proposed = new Set<string>();
  #writes: Message[] = [];
  #writing: readonly Message[] = [];
  #applies: Message[] = [];
  #isApplying = false;
  #applied: { index: number; term: number; hash: number; confState: ConfState };

  constructor(options: {
    readonly id: bigint;
    readonly process: SimProcess;
    readonly network: PeerNetwork;
    readonly disk: RaftDisk;
    readonly random: Random;
    readonly settings: RaftMemberSettings;
    readonly invariants: RaftInvariants;
    readonly events: RaftMemberEvents;
  }) {
    const { id, disk, settings, random } = options;
    this.id = id;
    this.process = options.process;
    this.#network = options.network;
    this.#disk = disk;
    this.#random = random;
    this.#settings = settings;
    this.#invariants = options.invariants;
    this.#events = options.events;
    const metadata = disk.snapshot?.metadata;
    const found = { hardState: disk.hardState, entries: disk.entries, snapshot: metadata };
    this.#invariants.started(id, found, metadata?.index ?? 0, {
      voters: () => {
        const { voters, votersOutgoing } = this.raw.confState;
        return [{ incoming: voters, outgoing: votersOutgoing }];
      },
      leaderTerm: () => (this.isLeader ? this.raw.term : undefined),
    });
    this.#log = new MemoryLog(() => this.#snapshot());
    if (metadata !== undefined) this.#log.reset(metadata.index, metadata.term);
    this.#log.append(disk.entries);
    this.#applied = {
      index: metadata?.index ?? 0,
      term: metadata?.term ?? 0,
      hash: disk.snapshot === undefined ? 0 : hashOf(disk.snapshot),
      confState: metadata?.confState ?? emptyConfState,
    };
    this.raw = new RawNode({
      ...settings.raft,
      id,
      stableLog: this.#log,
      hardState: disk.hardState,
      confState: this.#applied.confState,
      prng: random,
      log: silentLogger,
    });
    // Like the server, a founding member bootstraps again if it crashed before its first write.
    if (settings.voters.includes(id) && disk.hardState.term === 0 && disk.entries.length === 0) {
      const context = new Uint8Array(0);
      this.raw.bootstrap(
        settings.voters.map((nodeId) => ({ type: confChangeType.addNode, nodeId, context })),
      );
    }
    // Register every possible id as a peer, so that only Raft decides which members communicate.
    const ids = Array.from({ length: MEMBER_IDS_MAX }, (_, i) => BigInt(i + 1));
    this.#network.setPeers(ids.filter((other) => other !== id).map((other) => ({ id: other, peerUrls: [] })));
    this.#network.start(this);
    this.process.clock.every(settings.tickMs, () => {
      this.raw.tick();
      this.pump();
    });
    this.pump();
  }

  get isLeader(): boolean {
    return this.raw.isLeader;
  }

  get appliedIndex(): number {
    return this.#applied.index;
  }

  get stateHash(): number {
    return this.#applied.hash;
  }

  get confState(): ConfState {
    return this.raw.confState;
  }

  propose(text: string): boolean {
    const isTaken = this.raw.propose(Buffer.from(text));
    if (isTaken) this.#proposed.add(text);
    this.pump();
    return isTaken;
  }

  proposeChange(type: number, nodeId: bigint): boolean {
    const change = { type: type as 0, nodeId, context: new Uint8Array(0) };
    const isTaken = this.raw.proposeConfChange(change);
    this.pump();
    return isTaken;
  }

  read(context: string): boolean {
    const isTaken = this.raw.readIndex(Buffer.from(context));
    this.pump();
    return isTaken;
  }

  transferLeader(target: bigint): void {
    this.raw.transferLeader(target);
    this.pump();
  }

  receive(messages: readonly Message[]): void {
    for (const message of messages) this.raw.receive(message);
    this.pump();
  }

  async receiveSnapshot(message: Message, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    // The state travels in the message itself. The chunks only simulate the transfer time.
    for await (const _ of chunks);
    this.process.run(() => this.receive([message]));
  }

  unreachable(peer: bigint): void {
    this.raw.reportUnreachable(peer);
    this.pump();
  }

  peerExited(peer: bigint): void {
    if (this.raw.leader !== peer) return;
    this.raw.forgetLeader();
    this.pump();
  }

  snapshotSent(peer: bigint, succeeded: boolean): void {
    this.raw.reportSnapshot(peer, succeeded);
    this.pump();
  }

  handleCall(): Promise<Uint8Array> {
    return Promise.reject(new Error("the Raft-only simulation does not support peer calls"));
  }

  /** Reports that the member was removed, so that the simulation stops it. */
  mustStop(): void {
    this.#events.removed(this.id);
  }

  pump(): void {
    while (this.raw.hasReady()) {
      const ready = this.raw.ready();
      const outgoing: Message[] = [];
      // A candidate requests votes only after its own vote is durable.
      const votes = ready.messages.filter(({ type }) => type === messageType.vote);
      for (const message of ready.messages) {
        if (message.type === messageType.vote) continue;
        if (message.type === messageType.storageAppend) {
          this.#queueWrite({ ...message, responses: [...message.responses, ...votes] });
        } else if (message.type === messageType.storageApply) this.#queueApply(message);
        else outgoing.push(message);
      }
      this.#send(outgoing);
      for (const { index, context } of ready.readStates) {
        this.#events.read(this.id, Buffer.from(context).toString(), index);
      }
      this.#observe();
    }
  }

  #observe(): void {
    const { raw } = this;
    this.#invariants.knowsCommit(this.id, raw.committed);
    if (!this.isLeader) return;
    this.#invariants.leads(this.id, raw.term);
    this.#invariants.leaderCommits(this.id, raw.committed);
  }

  #send(messages: readonly Message[]): void {
    if (messages.length === 0) return;
    for (const message of messages) this.#invariants.sent(this.id, message);
    this.#network.send(messages.filter(({ type }) => type !== messageType.snap));
    for (const message of messages) {
      if (message.type !== messageType.snap) continue;
      this.#network.sendSnapshot(message, { chunks: [Buffer.from("state")], close: () => {} });
    }
  }

  #queueWrite(message: Message): void {
    if (message.snapshot !== undefined) this.#invariants.installs(this.id, message.snapshot.metadata);
    this.#invariants.writes(this.id, message);
    this.#writes.push(message);
    if (this.#writing.length === 0) this.#writeNext();
  }

  #delayMs(meanMs: number): number {
    return this.#random.around(this.#settings.isHealed() ? Math.min(meanMs, 0.1) : meanMs);
  }

  /** Writes all queued messages as one batch. */
  #writeNext(): void {
    if (this.#writes.length === 0) return;
    const batch = this.#writes;
    this.#writing = batch;
    this.#writes = [];
    this.process.post(this.#delayMs(this.#settings.writeMs), "written", () => {
      this.#writing = [];
      for (const message of batch) this.#store(message);
      for (const message of batch) this.#respond(message.responses);
      this.#writeNext();
      this.pump();
    });
  }

  /** Kills the member. A random prefix of the write in progress survives. */
  crash(): void {
    const kept = this.#random.below(this.#writing.length + 1);
    for (const message of this.#writing.slice(0, kept)) this.#store(message);
    this.process.kill();
  }

  #store({ entries, hardState, snapshot }: Message): void {
    const disk = this.#disk;
    if (snapshot !== undefined) {
      disk.snapshot = snapshot;
      disk.entries = disk.entries.filter((entry) => entry.index > snapshot.metadata.index);
      // Entries after the snapshot may belong to a conflicting history.
      if (disk.entries[0] !== undefined) disk.entries = [];
      this.#log.reset(snapshot.metadata.index, snapshot.metadata.term);
      const { index, term, confState } = snapshot.metadata;
      this.#applied = { index, term, hash: hashOf(snapshot), confState };
      this.#invariants.installed(this.id, snapshot.metadata);
    }
    const first = entries[0];
    if (first !== undefined) {
      disk.entries = [...disk.entries.filter((entry) => entry.index < first.index), ...entries];
      this.#log.append(entries);
    }
    if (hardState !== undefined) disk.hardState = hardState;
    this.#invariants.durable(this.id, { hardState, entries });
  }

  #respond(responses: readonly Message[]): void {
    const others: Message[] = [];
    for (const response of responses) {
      if (response.to === this.id) this.raw.step(response);
      else others.push(response);
    }
    this.#send(others);
  }

  #queueApply(message: Message): void {
    this.#applies.push(message);
    if (!this.#isApplying) this.#applyNext();
  }

  #applyNext(): void {
    const batch = this.#applies;
    this.#applies = [];
    this.#isApplying = batch.length > 0;
    if (!this.#isApplying) return;
    this.process.post(this.#delayMs(this.#settings.applyMs), "applied", () => {
      for (const { entries, responses } of batch) {
        for (const entry of entries) this.#apply(entry);
        this.#respond(responses);
      }
      this.#takeSnapshot();
      this.#applyNext();
      this.pump();
    });
  }

  #apply(entry: Entry): void {
    // A snapshot installed in the meantime already covers this entry.
    if (entry.index <= this.#applied.index) return;
    let { hash, confState } = this.#applied;
    if (entry.type === entryType.normal) {
      const text = Buffer.from(entry.data).toString();
      if (text !== "") hash = hashText(text, hash);
      if (this.#proposed.delete(text)) this.#events.acknowledged(this.id, text, entry.index);
    } else {
      confState = this.raw.applyConfChange(confChangeOf(entry));
      const isMember = ({ voters, learners, votersOutgoing, learnersNext }: ConfState): boolean =>
        [...voters, ...learners, ...votersOutgoing, ...learnersNext].includes(this.id);
      if (isMember(this.#applied.confState) && !isMember(confState)) this.#events.removed(this.id);
    }
    this.#applied = { index: entry.index, term: entry.term, hash, confState };
    this.#invariants.applies(this.id, entry.index, hash);
  }

  #snapshot(): Snapshot {
    const { index, term, hash, confState } = this.#applied;
    return { metadata: { index, term, confState }, data: Buffer.from(String(hash)) };
  }

  #takeSnapshot(): void {
    const { snapshotEntries, keepEntries } = this.#settings;
    const { index } = this.#applied;
    if (index - (this.#disk.snapshot?.metadata.index ?? 0) < snapshotEntries) return;
    // A snapshot must not be ahead of the durable log that it compacts.
    if (index > this.#log.lastIndex()) return;
    this.#disk.snapshot = this.#snapshot();
    this.#disk.entries = this.#disk.entries.filter((entry) => entry.index > index);
    const cut = index - keepEntries;
    if (cut > 0) this.#log.compact(cut);
  }

  get leader(): bigint {
    return this.raw.leader;
  }

  get hasLeader(): boolean {
    return this.raw.leader !== NONE;
  }
}

function hashOf(snapshot: Snapshot): number {
  return Number(Buffer.from(snapshot.data).toString());
}
