/**
 * The loop that drives Raft. The Raft core (`RawNode`) does no I/O and returns its pending work as Ready
 * values. For each Ready, this loop sends the messages, appends the new entries to the write-ahead log (WAL),
 * and hands the committed entries over to be applied to the state machine.
 */

import {
  type Entry,
  entryType,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type Message,
  messageType,
  type RawNode,
  type SnapshotMetadata,
} from "../raft/index.ts";
import { WriteWaits } from "./disk/write-waits.ts";
import type { MemberNode } from "./node.ts";
import { LogRetention } from "./snapshots/log-retention.ts";
import type { RecoveredState } from "./types.ts";

/**
 * The interface through which the Raft loop appends to the write-ahead log. Each append's `done` callback
 * runs, in order, once the data is on disk. An append that changes only the commit index does not wait for
 * the disk, unless it sets `isCommitAwaited`.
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

/** Time after which a cycle of the Raft loop yields to the event loop, so that pending I/O is handled. */
const CYCLE_BUDGET_MS = 8;

/**
 * Processes Raft's Ready values in cycles. Incoming messages and proposals only schedule a cycle, which runs
 * after the pending I/O. Everything that arrived together can therefore share one WAL write and one message
 * per peer.
 */
export class RaftLoop {
  readonly writeWaits = new WriteWaits();
  readonly #node: MemberNode;
  readonly #raft: RawNode;
  readonly #retention: LogRetention;
  #isWoken = false;
  #isInCycle = false;
  #isStopped = false;
  /**
   * Tracks the test hook that can pause the Raft loop before it processes a Ready. The hook has not run yet
   * ("ahead"), is pausing the loop ("holding"), or has finished ("passed").
   */
  #failpoint: "ahead" | "holding" | "passed" = "ahead";
  /**
   * A Raft hard state that has not been written yet, because no outgoing message depends on it. It is
   * persisted with the next WAL write.
   */
  #hardStateWaiting: HardState | undefined;
  /**
   * WAL writes that Raft requested during the installation of a snapshot, in order. Undefined if no snapshot
   * is being installed.
   */
  #writesAfterSnapshot: Message[] | undefined;
  /** The newest hard state that Raft has produced, whether or not it is durable. */
  #lastHardState: HardState | undefined;
  /** The highest commit index that is known to be durable. */
  #durableCommit: number;
  /** The highest log index at which a membership change has been appended, or 0. */
  #changeIndex: number;
  /** True while a WAL write is in flight that records on disk that a membership change is committed. */
  #isCommitAwaited = false;
  /**
   * Outgoing messages that would tell peers that a membership change is committed. They are held, in order,
   * until that commit index is durable on this member.
   */
  #messagesHeld: Message[] = [];
  #appliesHeld: Message[] = [];
  /**
   * A promise for the batch of committed entries that the state machine is applying asynchronously, if any.
   * Later batches wait until it settles.
   */
  #applying: Promise<void> | undefined;
  #appliesWaiting: Message[] = [];
  /** The last index that this process has reported to Raft as applied. */
  #appliedIndex = 0;

  constructor(node: MemberNode, { hardState, entries }: Pick<RecoveredState, "hardState" | "entries">) {
    this.#node = node;
    this.#raft = node.raft;
    this.#retention = new LogRetention(node);
    this.#durableCommit = hardState.commit;
    this.#changeIndex = entries.findLast(({ type }) => type !== entryType.normal)?.index ?? 0;
    const { metrics } = node;
    metrics.gaugeFrom("etcd_server_has_leader", "1 if this member knows a leader, otherwise 0.", () =>
      Number(node.leaderId !== 0n),
    );
    metrics.gaugeFrom("etcd_server_is_leader", "1 if this member is the leader, otherwise 0.", () =>
      Number(node.leaderId === node.memberId),
    );
    metrics.gaugeFrom(
      "etcd_server_proposals_committed_total",
      "Index of the last Raft log entry that this member knows to be committed.",
      () => this.#raft.committed,
    );
    metrics.gaugeFrom(
      "etcd_server_snapshot_apply_in_progress_total",
      "1 while this member is installing a snapshot from the leader, otherwise 0.",
      () => Number(this.isInstalling),
    );
  }

  /** Whether entries are being applied asynchronously, or a snapshot is being installed. */
  get isApplying(): boolean {
    return this.#applying !== undefined || this.isInstalling;
  }

  /** Whether a snapshot from the leader is being installed. */
  get isInstalling(): boolean {
    return this.#writesAfterSnapshot !== undefined;
  }

  tick(): void {
    if (this.#isStopped || this.#failpoint === "holding") return;
    this.writeWaits.tick();
    this.#raft.tick();
    if (this.#raft.hasReady()) this.wake();
  }

  /** Passes a peer's messages to Raft. */
  receive(messages: readonly Message[]): void {
    if (this.#isStopped) return;
    try {
      for (const message of messages) {
        if (message.type === messageType.prop) this.#node.commitTimeProposer.beforeWrite();
        this.#raft.receive(message);
      }
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.wake();
  }

  /** Schedules a cycle of the Raft loop to run after the I/O that is already pending. */
  wake(): void {
    if (this.#isWoken || this.#isStopped) return;
    this.#isWoken = true;
    this.#node.clock.defer(() => this.runCycle());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Runs one cycle of the Raft loop: processes Raft's Ready values until none are left or a time limit of a
   * few milliseconds is reached.
   */
  runCycle(): void {
    this.#isWoken = false;
    if (this.#isStopped || this.#isInCycle) return;
    this.#isInCycle = true;
    try {
      // The proposals and reads that have accumulated are passed to Raft together.
      this.#node.proposer.proposeQueued();
      this.#node.reads.startNextRound();
      const endMs = this.#node.clock.nowMs() + CYCLE_BUDGET_MS;
      while (this.#raft.hasReady() && !this.#isPausedByFailpoint()) {
        const ready = this.#raft.ready();
        if (ready.softState !== undefined) this.#node.leaderChanged();
        this.#handleReadyMessages(ready.messages);
        if (ready.readStates.length > 0) this.#node.reads.onReadIndexConfirmed(ready.readStates);
        if (this.#node.clock.nowMs() >= endMs) {
          if (this.#raft.hasReady()) this.wake();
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
    const held = this.#failpoint === "ahead" ? this.#node.failpoints?.beforeReady?.() : undefined;
    this.#failpoint = held === undefined ? "ahead" : "holding";
    void held?.then(() => {
      this.#failpoint = "passed";
      this.runCycle();
    });
    return held !== undefined;
  }

  #fail(error: unknown): void {
    this.#isStopped = true;
    this.#node.fail(error instanceof Error ? error : new Error(String(error)));
  }

  /**
   * Dispatches the messages of one Raft Ready to peers, to the write-ahead log (WAL) and to the state
   * machine.
   *
   * Most messages to peers are sent before the local WAL write starts, so that all disks work in parallel
   * (Raft dissertation, section 10.2.1). Votes and acknowledgements of entries wait for the write. Vote
   * requests wait until the candidate's own vote is on disk, so that it cannot lead the same term twice after
   * a crash. Messages that announce a committed membership change wait until that commit index is on disk.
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
    if (outgoing !== undefined) this.#node.network.send(this.#raft.outgoing(outgoing));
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
    this.#node.snapshotTransfer.send(message);
  }

  #trackAppend({ hardState, entries }: Message): void {
    if (hardState !== undefined) this.#lastHardState = hardState;
    for (const { type, index } of entries) {
      if (type !== entryType.normal && index > this.#changeIndex) this.#changeIndex = index;
    }
  }

  /**
   * Returns true if a membership change is committed, but the commit index saved on disk is still below the
   * change's index. In that state, this member must neither apply the change nor tell peers that it is
   * committed. Otherwise a crash could make this member restart with the old membership.
   */
  #isChangeCommitVolatile(): boolean {
    const committed = this.#lastHardState?.commit ?? 0;
    return this.#changeIndex > this.#durableCommit && committed >= this.#changeIndex;
  }

  #persistCommitIndex(): void {
    // A snapshot that is being installed contains the change, and its WAL record provides the commit index.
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
    if (messages.length > 0) this.#node.network.send(this.#raft.outgoing(messages));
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
    const applying = this.#node.applyCommitted(message.entries);
    if (applying instanceof Promise) this.#applying = this.#whenApplied(applying, message);
    else this.#finishApply(message);
  }

  #finishApply(message: Message): void {
    for (const response of message.responses) this.#raft.step(response);
    this.#appliedIndex = message.entries[message.entries.length - 1]!.index;
    this.#compactLog(this.#appliedIndex);
  }

  /**
   * Waits until a batch of entries has been applied asynchronously, then continues with the queued batches.
   * Never rejects.
   */
  async #whenApplied(applying: Promise<void>, message: Message): Promise<void> {
    try {
      await applying;
      this.#applying = undefined;
      if (this.#isStopped) return;
      this.#finishApply(message);
      while (this.#applying === undefined && this.#appliesWaiting.length > 0) {
        this.#applyOrQueue(this.#appliesWaiting.shift() as Message);
      }
      this.runCycle();
    } catch (error) {
      this.#applying = undefined;
      this.#fail(error);
    }
  }

  /**
   * Resolves once no committed entries are being applied asynchronously. Entries that are queued behind them
   * are applied first, unless the Raft loop has stopped.
   */
  async settled(): Promise<void> {
    while (this.#applying !== undefined) await this.#applying;
  }

  /**
   * Handles Raft's request to persist entries and hard state. Writes them to the WAL, then delivers the Raft
   * responses that had to wait for that write.
   */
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
      // No response depends on this hard state, so it can wait. A commit index is learned again after a crash
      // (Raft dissertation, section 3.8), and a vote or acknowledgement in a new term always comes with a
      // response.
      this.#hardStateWaiting = hardState;
      return;
    }
    this.#hardStateWaiting = undefined;
    this.#appendToWal({ hardState, entries: message.entries }, () => {
      this.#node.stableLog.append(message.entries);
      this.#deliverResponses(message.responses);
    });
  }

  /**
   * Appends a batch of entries and hard state to the WAL. When the append completes, calls `done` and runs a
   * cycle of the Raft loop, unless the loop has stopped.
   */
  #appendToWal(batch: Parameters<LogWriter["append"]>[0], done: () => void): void {
    this.writeWaits.started();
    this.#node.wal.append(batch, () => {
      this.writeWaits.completed(batch.entries.length > 0);
      if (this.#isStopped) return;
      try {
        // A batch with only a commit index is not durable yet unless it was awaited (see LogWriter).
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
   * Installs a snapshot from the leader. Afterwards, writes the entries and hard state that came with the
   * snapshot or arrived during the installation to the write-ahead log.
   *
   * Committed entries that were waiting to be applied are skipped and reported to Raft as applied, because
   * the snapshot includes them.
   */
  #install(message: Message, metadata: SnapshotMetadata): void {
    this.#writesAfterSnapshot = [];
    const replaced = [...this.#appliesWaiting, ...this.#appliesHeld];
    this.#appliesWaiting = [];
    this.#appliesHeld = [];
    const installing =
      this.#applying === undefined
        ? this.#node.snapshotTransfer.install(metadata)
        : this.#installLater(metadata);
    installing.then(
      () => {
        if (this.#isStopped) return;
        try {
          this.#node.stableLog.reset(metadata.index, metadata.term);
          this.#durableCommit = Math.max(this.#durableCommit, metadata.index);
          const behind = this.#writesAfterSnapshot ?? [];
          this.#writesAfterSnapshot = undefined;
          for (const { responses } of replaced) for (const response of responses) this.#raft.step(response);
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

  /**
   * Waits until the log entries currently being applied are done, then installs a snapshot. Those entries
   * must not be applied on top of the snapshot.
   */
  async #installLater(metadata: SnapshotMetadata): Promise<void> {
    await this.settled();
    if (!this.#isStopped) await this.#node.snapshotTransfer.install(metadata);
  }

  /**
   * Delivers the responses that waited for a WAL write, either to this member's Raft instance or to peers.
   */
  #deliverResponses(responses: readonly Message[]): void {
    let outgoing: Message[] | undefined;
    for (const response of responses) {
      if (response.to === this.#node.memberId) this.#raft.step(response);
      else if (outgoing === undefined) outgoing = [response];
      else outgoing.push(response);
    }
    if (outgoing !== undefined) this.#node.network.send(outgoing);
  }

  /**
   * Drops the applied entries up to `index` from the in-memory log, so that no member receives them later. The entries that a
   * connected follower or archiver still needs stay.
   */
  dropEntries(index: number): void {
    const { stableLog, peerRpc, network } = this.#node;
    if (this.isInstalling || index < stableLog.firstIndex()) return;
    const connected = peerRpc.ids().filter((id) => network.connectedSinceMs(id) !== undefined);
    const matched = connected.map((id) => this.#raft.matchIndexOf(id) ?? index);
    stableLog.compact(this.#retention.droppable(Math.min(index, this.#appliedIndex, ...matched)));
  }

  /**
   * Drops applied entries from the in-memory log. For efficiency it waits until many can be dropped at once,
   * unless the log exceeds its size limit.
   */
  #compactLog(applied: number): void {
    const { stableLog, state, settings } = this.#node;
    const kept = state.membership.size > 1 ? settings.snapshotCatchUpEntries : 0;
    const held = applied - stableLog.firstIndex();
    if (kept > 0 ? held >= 2 * kept : held > COMPACT_ENTRIES_MIN) {
      stableLog.compact(this.#retention.droppable(applied - kept));
    }
    const { appliedLogBytes } = settings.memory;
    if (stableLog.sizeBytes > appliedLogBytes)
      stableLog.trim(appliedLogBytes, this.#retention.droppable(applied));
  }
}

/**
 * Applied entries are dropped from the in-memory Raft log once more than this many have accumulated. This
 * threshold is used only if the member keeps no entries for lagging followers. It is low because short-lived
 * objects are cheap to garbage-collect.
 */
const COMPACT_ENTRIES_MIN = 100;
