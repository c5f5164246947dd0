import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Clock } from "../../lib/clock.ts";
import {
  type Entry,
  entryType,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type MemoryLog,
  type Message,
  messageType,
  type RawNode,
  type ReadState,
  type SnapshotMetadata,
} from "../raft/index.ts";
import { LogRetention } from "./snapshots/log-retention.ts";

/**
 * What the loop needs of the write-ahead log. `done` runs once the batch is durable, in order; for a commit index that
 * comes alone only when it is awaited.
 */
export interface LogWriter {
  append(
    batch: {
      readonly hardState: HardState | undefined;
      readonly entries: readonly Entry[];
      readonly isCommitAwaited?: boolean;
    },
    done: () => void,
  ): void;
}

/** What the loop tells the member. Called synchronously from the loop. */
export interface RaftLoopSink {
  /** Committed entries in log order; each exactly once. Not called again before a promise it gave is settled. */
  applyCommitted(entries: readonly Entry[]): MaybePromise<void>;
  readIndexConfirmed(states: readonly ReadState[]): void;
  leaderChanged(): void;
  /** Called at the start of each turn, so that what has gathered since the last is asked in one go. */
  beforeCycle(): void;
  /** A failpoint before each Ready. Until its promise resolves the loop stands still, and its ticks too. */
  readonly beforeReady?: (() => Promise<void> | undefined) | undefined;
  /** Messages to other members. */
  send(messages: readonly Message[]): void;
  /** A member needs the state itself, for the entries before it are gone. */
  sendSnapshot(message: Message): void;
  /** Makes a received snapshot durable and its state this member's; resolves when both are done. */
  install(metadata: SnapshotMetadata): Promise<void>;
}

/** A turn that has worked this long lets waiting I/O in before it goes on. */
const CYCLE_BUDGET_MS = 8;

/**
 * The loop around raft: takes each Ready and does the duties that RawNode names. Inputs only mark that there is
 * work; one turn per pass of the event loop does it, so that all that came in together shares one log write and one
 * message to each peer.
 */
export class RaftLoop {
  readonly #raw: RawNode;
  readonly #stable: MemoryLog;
  readonly #writer: LogWriter;
  readonly #clock: Clock;
  readonly #sink: RaftLoopSink;
  readonly #memberId: bigint;
  readonly #entriesKept: () => number;
  readonly #appliedLogBytesMax: number;
  readonly #retention: LogRetention;
  readonly #onFailure: (error: Error) => void;
  #isWoken = false;
  #isInCycle = false;
  #isStopped = false;
  /** Where the next Ready is with RaftLoopSink.beforeReady. */
  #failpoint: "ahead" | "holding" | "passed" = "ahead";
  #writesInFlight = 0;
  #ticksWithoutWrite = 0;
  /** The newest hard state that nobody waits for: it rides with the next write. */
  #hardStateWaiting: HardState | undefined;
  /** Writes that came while a snapshot was being installed, in order; undefined while none is. */
  #writesAfterSnapshot: Message[] | undefined;
  /** The newest hard state of all; and the highest commit index that is durable. */
  #lastHardState: HardState | undefined;
  #durableCommit: number;
  /** The last membership change in the log. */
  #changeIndex: number;
  /** A write is under way after which the commit index of a membership change is durable. */
  #isCommitAwaited = false;
  /** What waits for that, in order: messages that tell of the commit, and entries to apply. */
  #messagesHeld: Message[] = [];
  #appliesHeld: Message[] = [];
  /** Entries are being applied, and what is to be applied after them, in order. */
  #applying: Promise<void> | undefined;
  #appliesWaiting: Message[] = [];

  constructor(options: {
    readonly raw: RawNode;
    readonly stable: MemoryLog;
    readonly writer: LogWriter;
    readonly clock: Clock;
    readonly sink: RaftLoopSink;
    readonly memberId: bigint;
    /** What was found on disk: the commit index, and where the last membership change is (0: nowhere). */
    readonly durableCommit: number;
    readonly changeIndex: number;
    /** Applied entries to keep in memory for members that are a little behind. */
    readonly entriesKept: () => number;
    /** As limits has it. */
    readonly appliedLogBytesMax: number;
    /** Maximum size of the log that is retained for followers that catch up from a snapshot. Unlimited by default. */
    readonly catchUpLogBytesMax?: number | undefined;
    /** A duty threw: this member's state can no longer be trusted. The loop has stopped. */
    readonly onFailure: (error: Error) => void;
  }) {
    this.#raw = options.raw;
    this.#stable = options.stable;
    this.#writer = options.writer;
    this.#clock = options.clock;
    this.#sink = options.sink;
    this.#memberId = options.memberId;
    this.#durableCommit = options.durableCommit;
    this.#changeIndex = options.changeIndex;
    this.#entriesKept = options.entriesKept;
    this.#appliedLogBytesMax = options.appliedLogBytesMax;
    this.#onFailure = options.onFailure;
    this.#retention = new LogRetention({
      clock: options.clock,
      log: options.stable,
      bytesMax: options.catchUpLogBytesMax ?? Number.POSITIVE_INFINITY,
      matchIndexOf: (peer) => this.#raw.matchIndexOf(peer),
    });
  }

  /** For so many ticks the log has been asked to write, and has finished nothing. */
  get ticksWithoutWrite(): number {
    return this.#ticksWithoutWrite;
  }

  /** A snapshot of another member is being made this one's state. */
  get isInstalling(): boolean {
    return this.#writesAfterSnapshot !== undefined;
  }

  tick(): void {
    if (this.#isStopped || this.#failpoint === "holding") return;
    if (this.#writesInFlight > 0) this.#ticksWithoutWrite++;
    this.#raw.tick();
    if (this.#raw.hasReady()) this.wake();
  }

  /** Messages of another member. */
  receive(messages: readonly Message[]): void {
    if (this.#isStopped) return;
    try {
      for (const message of messages) this.#raw.receive(message);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.wake();
  }

  /** There is work: a turn runs once the I/O that is already waiting has been taken in. */
  wake(): void {
    if (this.#isWoken || this.#isStopped) return;
    this.#isWoken = true;
    this.#clock.defer(() => this.runCycle());
  }

  stop(): void {
    this.#isStopped = true;
  }

  runCycle(): void {
    this.#isWoken = false;
    if (this.#isStopped || this.#isInCycle) return;
    this.#isInCycle = true;
    try {
      this.#sink.beforeCycle();
      const endMs = this.#clock.nowMs() + CYCLE_BUDGET_MS;
      while (this.#raw.hasReady() && !this.#isPausedByFailpoint()) {
        const ready = this.#raw.ready();
        if (ready.softState !== undefined) this.#sink.leaderChanged();
        this.#handleReadyMessages(ready.messages);
        if (ready.readStates.length > 0) this.#sink.readIndexConfirmed(ready.readStates);
        if (this.#clock.nowMs() >= endMs) {
          if (this.#raw.hasReady()) this.wake();
          break;
        }
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isInCycle = false;
    }
  }

  #isPausedByFailpoint(): boolean {
    if (this.#failpoint === "holding") return true;
    const held = this.#failpoint === "ahead" ? this.#sink.beforeReady?.() : undefined;
    this.#failpoint = held === undefined ? "ahead" : "holding";
    void held?.then(() => {
      this.#failpoint = "passed";
      this.runCycle();
    });
    return held !== undefined;
  }

  #fail(error: unknown): void {
    this.#isStopped = true;
    this.#onFailure(error instanceof Error ? error : new Error(String(error)));
  }

  /**
   * What goes to others goes before the own disk is asked: both work at the same time (Raft thesis 10.2.1). But a
   * candidate asks for votes when its own is durable: one that forgets it could lead the same term again.
   */
  #handleReadyMessages(messages: readonly Message[]): void {
    for (const message of messages) if (message.to === LOCAL_APPEND) this.#trackAppend(message);
    const isHeld = this.#isChangeCommitVolatile();
    let outgoing: Message[] | undefined;
    let voteRequests: Message[] | undefined;
    for (const message of messages) {
      if (message.to === LOCAL_APPEND || message.to === LOCAL_APPLY) continue;
      if (message.type === messageType.vote) {
        voteRequests ??= [];
        voteRequests.push(message);
        continue;
      }
      if (message.type === messageType.snap) this.#sendSnapshot(message);
      else if (isHeld && message.commit >= this.#changeIndex) this.#messagesHeld.push(message);
      else if (outgoing === undefined) outgoing = [message];
      else outgoing.push(message);
    }
    if (outgoing !== undefined) this.#sink.send(this.#raw.outgoing(outgoing));
    for (const message of messages) {
      if (message.to !== LOCAL_APPEND) continue;
      const responses =
        voteRequests === undefined ? message.responses : message.responses.concat(voteRequests);
      this.#persistEntries(voteRequests === undefined ? message : { ...message, responses });
    }
    if (isHeld) this.#persistCommitIndex();
    for (const message of messages) if (message.to === LOCAL_APPLY) this.#applyOrHold(message);
  }

  #sendSnapshot(message: Message): void {
    this.#retention.begin(message.to, message.snapshot?.metadata.index ?? 0);
    this.#sink.sendSnapshot(message);
  }

  #trackAppend({ hardState, entries }: Message): void {
    if (hardState !== undefined) this.#lastHardState = hardState;
    for (const { type, index } of entries) {
      if (type !== entryType.normal && index > this.#changeIndex) this.#changeIndex = index;
    }
  }

  /**
   * A membership change is committed, and only memory knows. It is neither told nor applied before the disk knows too:
   * a member that crashed then would come back with the members of before, and ask one that has gone for its vote.
   */
  #isChangeCommitVolatile(): boolean {
    const committed = this.#lastHardState?.commit ?? 0;
    return this.#changeIndex > this.#durableCommit && committed >= this.#changeIndex;
  }

  #persistCommitIndex(): void {
    // A snapshot that is being installed stands for the change, and its mark for the commit index.
    if (this.#isCommitAwaited || this.#writesAfterSnapshot !== undefined) return;
    this.#isCommitAwaited = true;
    this.#hardStateWaiting = undefined;
    this.#appendToWal({ hardState: this.#lastHardState, entries: [], isCommitAwaited: true }, () => {
      this.#isCommitAwaited = false;
      this.#releaseHeld();
    });
  }

  #releaseHeld(): void {
    const messages = this.#messagesHeld;
    const applies = this.#appliesHeld;
    this.#messagesHeld = [];
    this.#appliesHeld = [];
    if (messages.length > 0) this.#sink.send(this.#raw.outgoing(messages));
    for (const message of applies) this.#applyOrHold(message);
  }

  #applyOrHold(message: Message): void {
    const change = message.entries.findLast(({ type }) => type !== entryType.normal);
    const isCommitVolatile = change !== undefined && change.index > this.#durableCommit;
    if (!isCommitVolatile && this.#appliesHeld.length === 0) {
      this.#applyOrQueue(message);
      return;
    }
    this.#appliesHeld.push(message);
    this.#persistCommitIndex();
  }

  #applyOrQueue(message: Message): void {
    if (this.#applying !== undefined) {
      this.#appliesWaiting.push(message);
      return;
    }
    const applying = this.#sink.applyCommitted(message.entries);
    if (applying instanceof Promise) this.#applying = this.#whenApplied(applying, message);
    else this.#applied(message);
  }

  #applied(message: Message): void {
    for (const response of message.responses) this.#raw.step(response);
    this.#compactLog(message.entries[message.entries.length - 1]!.index);
  }

  /** Never rejects. */
  async #whenApplied(applying: Promise<void>, message: Message): Promise<void> {
    try {
      await applying;
      this.#applying = undefined;
      if (this.#isStopped) return;
      this.#applied(message);
      while (this.#applying === undefined && this.#appliesWaiting.length > 0) {
        this.#applyOrQueue(this.#appliesWaiting.shift() as Message);
      }
      this.runCycle();
    } catch (error) {
      this.#applying = undefined;
      this.#fail(error);
    }
  }

  /** Resolves when nothing is being applied, nor waits for it. */
  async settled(): Promise<void> {
    while (this.#applying !== undefined) await this.#applying;
  }

  #persistEntries(message: Message): void {
    if (this.#writesAfterSnapshot !== undefined) {
      this.#writesAfterSnapshot.push(message);
      return;
    }
    if (message.snapshot !== undefined) {
      this.#install(message, message.snapshot.metadata);
      return;
    }
    const hardState = message.hardState ?? this.#hardStateWaiting;
    if (message.entries.length === 0 && message.responses.length === 0) {
      // Nobody waits for it: a commit index is found again after a crash (Raft section 5.4.2), and what a new term
      // promises comes with a response.
      this.#hardStateWaiting = hardState;
      return;
    }
    this.#hardStateWaiting = undefined;
    this.#appendToWal({ hardState, entries: message.entries }, () => {
      this.#stable.append(message.entries);
      this.#deliverResponses(message.responses);
    });
  }

  /** Runs `done`, then a turn, once the batch is durable. */
  #appendToWal(batch: Parameters<LogWriter["append"]>[0], done: () => void): void {
    this.#writesInFlight++;
    this.#writer.append(batch, () => {
      this.#writesInFlight--;
      this.#ticksWithoutWrite = 0;
      if (this.#isStopped) return;
      try {
        // A commit index that comes alone, and for which nobody waits, is not written yet (LogWriter).
        const isWritten = batch.entries.length > 0 || batch.isCommitAwaited === true;
        if (isWritten) this.#durableCommit = Math.max(this.#durableCommit, batch.hardState?.commit ?? 0);
        done();
      } catch (error) {
        this.#fail(error);
        return;
      }
      this.runCycle();
    });
  }

  /**
   * The snapshot first, then what the same message asks to be written, then what has come since. It holds all that waited
   * to be applied: raft hears that this is over, and hands out no more until the snapshot is in place.
   */
  #install(message: Message, metadata: SnapshotMetadata): void {
    this.#writesAfterSnapshot = [];
    const replaced = [...this.#appliesWaiting, ...this.#appliesHeld];
    this.#appliesWaiting = [];
    this.#appliesHeld = [];
    const installing =
      this.#applying === undefined ? this.#sink.install(metadata) : this.#installLater(metadata);
    installing.then(
      () => {
        if (this.#isStopped) return;
        try {
          this.#stable.reset(metadata.index, metadata.term);
          this.#durableCommit = Math.max(this.#durableCommit, metadata.index);
          const behind = this.#writesAfterSnapshot ?? [];
          this.#writesAfterSnapshot = undefined;
          for (const { responses } of replaced) for (const response of responses) this.#raw.step(response);
          this.#persistEntries({ ...message, snapshot: undefined });
          for (const next of behind) this.#persistEntries(next);
          if (this.#isChangeCommitVolatile()) this.#persistCommitIndex();
          else this.#releaseHeld();
          this.runCycle();
        } catch (error) {
          this.#fail(error);
        }
      },
      (error: unknown) => this.#fail(error),
    );
  }

  /** What was handed out to be applied belongs to the state before the snapshot. */
  async #installLater(metadata: SnapshotMetadata): Promise<void> {
    await this.settled();
    if (!this.#isStopped) await this.#sink.install(metadata);
  }

  /** What waited for the write: answers to this member itself, and to others. */
  #deliverResponses(responses: readonly Message[]): void {
    let outgoing: Message[] | undefined;
    for (const response of responses) {
      if (response.to === this.#memberId) this.#raw.step(response);
      else if (outgoing === undefined) outgoing = [response];
      else outgoing.push(response);
    }
    if (outgoing !== undefined) this.#sink.send(outgoing);
  }

  /** In strides of what is kept, so that cutting costs little per entry; large entries go one by one. */
  #compactLog(applied: number): void {
    const kept = this.#entriesKept();
    const held = applied - this.#stable.firstIndex();
    if (kept > 0 ? held >= 2 * kept : held > COMPACT_ENTRIES_MIN) {
      this.#stable.compact(this.#retention.droppable(applied - kept));
    }
    if (this.#stable.sizeBytes > this.#appliedLogBytesMax) {
      this.#stable.trim(this.#appliedLogBytesMax, this.#retention.droppable(applied));
    }
  }
}

/** The stride where none are kept. Few, so that entries of a lone member die before the garbage collector has copied them twice. */
const COMPACT_ENTRIES_MIN = 100;
