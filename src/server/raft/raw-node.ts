/**
 * The boundary between the Raft algorithm and the rest of the server. The algorithm is kept free of disk and
 * network access, so that it can be tested deterministically.
 */

import { assert } from "../../lib/assert.ts";
import {
  type ConfChange,
  type ConfChangeV2,
  encodeConfChange,
  encodeConfChangeV2,
  isV2,
} from "./confchange/conf-change.ts";
import type { RaftConfig } from "./config.ts";
import { detectLogLoss, validateMessage, withCommitTerm } from "./message-validation.ts";
import { isLocalMessage, isResponseMessage, makeMessage, messageTypeName } from "./messages.ts";
import { hasPendingConfChange } from "./protocol/proposals.ts";
import { flushAppends } from "./protocol/replication.ts";
import { Raft } from "./raft.ts";
import type { RaftState } from "./state.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import {
  type ConfState,
  type Entry,
  emptyHardState,
  entryType,
  type HardState,
  LOCAL_APPEND,
  LOCAL_APPLY,
  type Message,
  messageType,
  type Ready,
  type Role,
  type Snapshot,
  type SoftState,
} from "./types.ts";

/** The reason why the Raft core did not process a message. See `RawNode.tryStep`. */
export type StepError = "localMessage" | "peerNotFound" | "proposalDropped";

/**
 * The public interface of the Raft core, like `RawNode` in etcd-io/raft. It does no I/O. The caller feeds in
 * ticks, proposals and messages, and carries out the work that `ready()` returns.
 *
 * With asynchronous storage writes (the default), the caller must:
 *
 * 1. After any input, call `ready()` while `hasReady()` is true, and process the messages in order.
 * 2. Send the messages addressed to peers. They may be lost, delayed, duplicated or reordered. Report losses
 *    with `reportUnreachable`, and the outcome of snapshot transfers with `reportSnapshot`.
 * 3. For each storageAppend, in order, persist the snapshot, then the entries and the hard state. Then step
 *    or send each response, depending on its addressee. A write without responses need not be synced
 *    immediately.
 * 4. For each storageApply, apply the entries in order, then step the responses. Pass configuration changes
 *    to `applyConfChange` as well, with node id 0 if the state machine rejected them.
 * 5. Stop the member if a write fails, without stepping that write's responses.
 * 6. For each ReadState, serve the reads that its context identifies once its index is applied.
 *
 * With synchronous writes, the caller persists, sends and applies, then calls `advance()` before the next
 * `ready()`.
 */
export class RawNode {
  readonly #raft: Raft;
  /** The internal Raft state, exposed for inspection by tests and simulators. */
  readonly state: RaftState;
  readonly #isAsync: boolean;
  #lastSoft: SoftState;
  #lastHard: HardState;
  /** Number of peer messages rejected as invalid. */
  #rejectedCount = 0;
  /**
   * The messages that this member delivers to itself when `advance()` is called. Used only with synchronous
   * storage writes. Undefined if no Ready is being processed.
   */
  #stepsOnAdvance: Message[] | undefined;

  constructor(config: RaftConfig) {
    this.#raft = new Raft(config);
    this.state = this.#raft.state;
    this.#isAsync = this.state.settings.asyncStorageWrites;
    this.#lastSoft = this.#softState();
    this.#lastHard = this.state.hardState();
  }

  get term(): number {
    return this.state.term;
  }

  /** Id of the current leader, or 0 if none is known. */
  get leader(): bigint {
    return this.state.leader;
  }

  get role(): Role {
    return this.state.role;
  }

  get isLeader(): boolean {
    return this.state.leader === this.state.id;
  }

  /**
   * Whether this member is the leader, or has heard from its leader within the election timeout. Always false
   * if `checkQuorum` is off.
   */
  get isInLease(): boolean {
    return this.#raft.isInLease();
  }

  get committed(): number {
    return this.state.log.committed;
  }

  /** Index of the last entry that the application has reported as applied. */
  get applied(): number {
    return this.state.log.applied;
  }

  get lastIndex(): number {
    return this.state.log.lastIndex();
  }

  get lastTerm(): number {
    return this.state.log.lastTerm();
  }

  /** Returns the entries after `index` that the log still holds, whether or not they are durable or committed. */
  entriesAfter(index: number): Entry[] {
    const { log } = this.state;
    return log.entriesFrom(Math.max(index + 1, log.firstIndex()), Number.POSITIVE_INFINITY);
  }

  get confState(): ConfState {
    return this.state.tracker.confState();
  }

  /**
   * True if this member is the leader and would ignore a new configuration change, because an earlier change
   * may still be unapplied.
   */
  get hasPendingConfChange(): boolean {
    return this.isLeader && hasPendingConfChange(this.state);
  }

  /**
   * True if this member is a new leader that has not yet applied all entries from earlier terms. Until then,
   * Raft refuses membership changes, because those entries might contain one.
   */
  get isApplyingEarlierTerms(): boolean {
    const { log, pendingConfIndex, term } = this.state;
    return this.hasPendingConfChange && log.term(pendingConfIndex) !== term;
  }

  /** Returns the last index that the peer is known to have, or undefined if this member is not its leader. */
  matchIndexOf(peer: bigint): number | undefined {
    return this.isLeader ? this.state.tracker.get(peer)?.match : undefined;
  }

  status(): RaftStatus {
    return statusOf(this.state);
  }

  /** Advances the logical clock by one tick, the unit of `electionTicks` and `heartbeatTicks`. */
  tick(): void {
    this.#raft.tick();
  }

  /** Keeps this member from starting elections while true, even if the leader asks it to. It still votes. */
  set isCampaignBlocked(isBlocked: boolean) {
    this.state.isCampaignBlocked = isBlocked;
  }

  campaign(): void {
    this.#raft.campaign();
  }

  /**
   * Proposes appending `data` to the log. Returns false if the proposal was dropped, for example because
   * there is no leader or too much data is uncommitted.
   */
  propose(data: Uint8Array): boolean {
    return this.#raft.propose(data);
  }

  /**
   * Proposes a Raft configuration change, and returns false if the proposal was dropped. A result of true is
   * no guarantee: if another change is still pending, the leader appends an empty entry instead. To exit
   * joint consensus, propose an empty ConfChangeV2.
   */
  proposeConfChange(change: ConfChange | ConfChangeV2): boolean {
    if (isV2(change)) {
      return this.#raft.proposeConfChange(entryType.confChangeV2, encodeConfChangeV2(change));
    }
    return this.#raft.proposeConfChange(entryType.confChange, encodeConfChange(change));
  }

  /**
   * Requests a read index for a linearizable read, and returns false if no leader is known. The request can
   * be lost silently through a leader change or a lost message, so the caller should retry after a timeout
   * with a new context. A leader asks only a quorum, so the caller should call `heartbeat` if that takes long.
   */
  readIndex(context: Uint8Array): boolean {
    return this.#raft.readIndex(context);
  }

  /** Makes a leader send a heartbeat to all peers now, whose responses also confirm the pending reads. */
  heartbeat(): void {
    this.#raft.step(makeMessage({ type: messageType.beat }));
  }

  /**
   * Validates an untrusted message from another member and passes it to Raft. An invalid message is counted
   * and dropped.
   * @throws StorageFailure if the message shows that this member has lost log entries.
   */
  receive(message: Message): void {
    const reason = this.validateMessage(message);
    const loss = reason === undefined ? detectLogLoss(this.state, message) : undefined;
    if (loss !== undefined) throw loss;
    if (reason === undefined) this.tryStep(message);
    else this.#reject(message, reason);
  }

  /**
   * Prepares Raft messages for sending to peers. A heartbeat carries a commit index; this adds the term of
   * the log entry at that index.
   */
  outgoing(messages: readonly Message[]): readonly Message[] {
    const hasHeartbeat = messages.some(({ type }) => type === messageType.heartbeat);
    return hasHeartbeat ? messages.map((message) => withCommitTerm(this.state, message)) : messages;
  }

  /**
   * Returns the reason why `receive()` would reject the message as invalid right now, or undefined if the
   * message is valid.
   */
  validateMessage(message: Message): string | undefined {
    return validateMessage(this.state, message);
  }

  /**
   * Counts a rejected message. To keep a peer from flooding the log, only the 1st, 2nd, 4th, 8th, ...
   * rejection is logged.
   */
  #reject({ type, from }: Message, reason: string): void {
    this.#rejectedCount++;
    if (!Number.isInteger(Math.log2(this.#rejectedCount))) return;
    this.state.logger.error("rejected an invalid Raft message; check the peer that sent it", {
      peer: from,
      messageType: messageTypeName(type),
      reason,
      rejectedCount: this.#rejectedCount,
    });
  }

  /**
   * Passes a trusted message, such as a response from local storage, to Raft. If Raft cannot process the
   * message, it is silently ignored. Use `tryStep` to get the error instead.
   */
  step(message: Message): void {
    this.tryStep(message);
  }

  /**
   * Passes a message to Raft. Returns undefined, even if Raft ignores the message, except in these cases,
   * which return an error:
   *
   * - The message type is for internal use within a member, and the sender is not this member's storage.
   * - The message is a response from an unknown member.
   * - The message is a proposal, and Raft drops it.
   */
  tryStep(message: Message): StepError | undefined {
    const { type, from } = message;
    const isFromStorage = from === LOCAL_APPEND || from === LOCAL_APPLY;
    if (isLocalMessage(type) && !isFromStorage) return "localMessage";
    if (isResponseMessage(type) && !isFromStorage && this.state.tracker.get(from) === undefined) {
      return "peerNotFound";
    }
    return this.#raft.step(message) ? undefined : "proposalDropped";
  }

  /**
   * Applies a committed membership change to Raft, and returns the resulting configuration.
   *
   * The change is ignored while a snapshot is being installed, because Raft already uses the snapshot's newer
   * membership. Applying an older change on top of that would produce a configuration that never existed.
   * @throws AssertionError if the change is invalid for the current configuration.
   */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    if (this.state.log.unstable.snapshot !== undefined) return this.confState;
    return this.#raft.applyConfChange(change);
  }

  /**
   * Bootstraps a new cluster by adding one committed entry per member to the empty log. All members must use
   * the same changes.
   */
  bootstrap(changes: readonly ConfChange[]): void {
    // Reset the previous hard state so that the first Ready persists the new one.
    this.#lastHard = emptyHardState;
    this.#raft.bootstrap(changes);
  }

  /** Reports that recent messages to the peer were probably lost. */
  reportUnreachable(id: bigint): void {
    this.#raft.step(makeMessage({ type: messageType.unreachable, from: id }));
  }

  /** Reports whether a snapshot was delivered to the peer. */
  reportSnapshot(id: bigint, succeeded: boolean): void {
    this.#raft.step(makeMessage({ type: messageType.snapStatus, from: id, reject: !succeeded }));
  }

  /**
   * Requests a leadership transfer to `target`. Failure is not reported; the leader simply stays the same.
   */
  transferLeader(target: bigint): void {
    this.#raft.step(makeMessage({ type: messageType.transferLeader, from: target }));
  }

  /**
   * Makes a follower forget its leader, so that it can grant votes immediately. Call this when the leader is
   * known to be down. It has no effect with lease-based reads.
   */
  forgetLeader(): void {
    this.#raft.step(makeMessage({ type: messageType.forgetLeader }));
  }

  hasReady(): boolean {
    const { log, messages, messagesAfterAppend, readStates, isBroadcastDue } = this.state;
    return (
      messages.length > 0 ||
      messagesAfterAppend.length > 0 ||
      readStates.length > 0 ||
      log.unstable.hasNextEntries() ||
      log.unstable.nextSnapshot() !== undefined ||
      log.hasNextCommitted(!this.#isAsync) ||
      isBroadcastDue ||
      this.#isHardStateChanged() ||
      this.#isSoftStateChanged()
    );
  }

  /**
   * Returns the next Ready: the entries to persist, messages to send and entries to apply that have
   * accumulated since the last call. Marks this work as in progress.
   */
  ready(): Ready {
    assert(
      this.#stepsOnAdvance === undefined,
      "Raft was asked for its next batch of work (ready) before the previous batch was reported as done (advance)",
    );
    const state = this.state;
    const { log } = state;
    const { unstable } = log;
    flushAppends(state);
    const softState = this.#isSoftStateChanged() ? this.#softState() : undefined;
    const hardState = this.#isHardStateChanged() ? state.hardState() : undefined;
    const entries = unstable.nextEntries();
    const snapshot = unstable.nextSnapshot();
    const committedEntries = log.nextCommitted(!this.#isAsync);
    const { messages, messagesAfterAppend, readStates } = state;
    const mustSync =
      entries.length > 0 || this.#lastHard.term !== state.term || this.#lastHard.vote !== state.vote;

    if (this.#isAsync) {
      const isAppend =
        entries.length > 0 ||
        hardState !== undefined ||
        snapshot !== undefined ||
        messagesAfterAppend.length > 0;
      if (isAppend) messages.push(this.#storageAppend(entries, hardState, snapshot));
      if (committedEntries.length > 0) messages.push(this.#storageApply(committedEntries));
    } else {
      this.#stepsOnAdvance = this.#collectStepsOnAdvance(messages, snapshot, committedEntries);
    }

    state.messages = [];
    state.messagesAfterAppend = [];
    state.readStates = [];
    unstable.acceptInProgress();
    log.acceptApplying(committedEntries, !this.#isAsync);
    if (softState !== undefined) this.#lastSoft = softState;
    if (hardState !== undefined) this.#lastHard = hardState;
    return { softState, readStates, messages, hardState, entries, snapshot, committedEntries, mustSync };
  }

  /** Reports that the caller has finished processing the last Ready. Only for synchronous storage writes. */
  advance(): void {
    assert(
      !this.#isAsync,
      "advance() must not be called on a Raft node that is configured for asynchronous storage writes",
    );
    const steps = this.#stepsOnAdvance ?? [];
    this.#stepsOnAdvance = undefined;
    for (const message of steps) this.#raft.step(message);
  }

  /**
   * Returns the Raft messages that this member must deliver to itself after the current Ready has been
   * processed. Used only with synchronous storage writes.
   *
   * Responses addressed to peers are appended to the `messages` array instead. They cannot be sent too early,
   * because in this mode the caller writes to disk before it sends anything.
   */
  #collectStepsOnAdvance(
    messages: Message[],
    snapshot: Snapshot | undefined,
    committedEntries: readonly Entry[],
  ): Message[] {
    const { id, messagesAfterAppend } = this.state;
    const steps: Message[] = [];
    for (const message of messagesAfterAppend) {
      if (message.to === id) steps.push(message);
      else messages.push(message);
    }
    const appended = this.#storageAppendResp(snapshot);
    if (appended !== undefined) steps.push(appended);
    if (committedEntries.length > 0) steps.push(this.#storageApplyResp(committedEntries));
    return steps;
  }

  #storageAppend(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    snapshot: Snapshot | undefined,
  ): Message {
    const { id, messagesAfterAppend } = this.state;
    const responses = messagesAfterAppend;
    // This response goes last, so that the member's own acknowledgement is stepped while the entries are
    // still in the unstable log.
    const appended = this.#storageAppendResp(snapshot);
    if (appended !== undefined) responses.push(appended);
    return makeMessage({
      type: messageType.storageAppend,
      to: LOCAL_APPEND,
      from: id,
      entries,
      hardState,
      snapshot,
      responses,
    });
  }

  /**
   * Builds the message that tells Raft that a log write has reached the disk. Returns undefined if no entries
   * and no snapshot are waiting to be written.
   *
   * The message names the last entry of the log even if this write adds no entries. Raft ignores
   * confirmations from earlier terms, so it may still be waiting for one for entries that were written
   * before.
   */
  #storageAppendResp(snapshot: Snapshot | undefined): Message | undefined {
    const { log, id, term } = this.state;
    const hasEntries = log.unstable.length > 0;
    if (!hasEntries && snapshot === undefined) return undefined;
    return makeMessage({
      type: messageType.storageAppendResp,
      to: id,
      from: LOCAL_APPEND,
      term,
      index: hasEntries ? log.lastIndex() : 0,
      logTerm: hasEntries ? log.lastTerm() : 0,
      snapshot,
    });
  }

  #storageApply(entries: readonly Entry[]): Message {
    return makeMessage({
      type: messageType.storageApply,
      to: LOCAL_APPLY,
      from: this.state.id,
      entries,
      responses: [this.#storageApplyResp(entries)],
    });
  }

  #storageApplyResp(entries: readonly Entry[]): Message {
    return makeMessage({
      type: messageType.storageApplyResp,
      to: this.state.id,
      from: LOCAL_APPLY,
      entries,
    });
  }

  #softState(): SoftState {
    return { leader: this.state.leader, role: this.state.role };
  }

  #isSoftStateChanged(): boolean {
    return this.#lastSoft.leader !== this.state.leader || this.#lastSoft.role !== this.state.role;
  }

  #isHardStateChanged(): boolean {
    const { term, vote, log } = this.state;
    const last = this.#lastHard;
    return last.term !== term || last.vote !== vote || last.commit !== log.committed;
  }
}
