/**
 * Tracks this member's proposals from the moment they are made until they are applied, rejected or time out.
 * `Proposer.submitCommand` calls `register`, and the applier calls `resolve` or `reject`.
 */

import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import { noMetrics, type Series } from "../../../lib/metrics/metrics.ts";
import type { ProposedCommand } from "../../state/index.ts";
import { Pending } from "../../util/pending.ts";
import type { ClientCall } from "../types.ts";

/** A proposal and the result that its caller waits for. */
class PendingProposal extends Pending<unknown> {
  readonly deadlineMs: number;
  /** The encoded proposal, as it appears in the log entry. */
  readonly data: Uint8Array;
  readonly proposed: ProposedCommand | undefined;
  /**
   * The log entry data to send again if this Raft proposal is lost. Undefined if the proposal is not safe to
   * repeat.
   */
  readonly retryData: Uint8Array | undefined;
  readonly call: ClientCall | undefined;
  /**
   * The Raft term in which the proposal was last sent to a leader. It is 0 while the proposal is waiting to
   * be sent.
   */
  term: number;
  /** Position of this proposal in the order in which this member sent its proposals to the leader. */
  sendOrder = 0;

  constructor(deadlineMs: number, data: Uint8Array, options: RegisterOptions) {
    super();
    this.deadlineMs = deadlineMs;
    this.data = data;
    this.proposed = options.proposed;
    this.retryData = options.retryData;
    this.call = options.call;
    this.term = options.term;
  }
}

export interface RegisterOptions {
  /** The decoded command, cached so that the applier need not decode the entry. It must not be modified. */
  readonly proposed?: ProposedCommand | undefined;
  /**
   * The log entry data to propose again if the proposal is lost on its way to the leader. It has the same
   * command id, so it is applied only once.
   */
  readonly retryData?: Uint8Array | undefined;
  /**
   * The client call that caused this proposal. If set, the proposal is dropped when the client gives up while
   * the proposal is still waiting to be sent.
   */
  readonly call?: ClientCall | undefined;
  /**
   * The term of the leader to which the proposal was sent, or 0 if the proposal is still waiting for a
   * leader.
   */
  readonly term: number;
}

export interface ProposalLimits {
  readonly timeoutMs: number;
  /**
   * Time that a follower waits for a forwarded proposal to be applied before it may resend the proposal to
   * the leader.
   */
  readonly retryAfterMs: number;
  readonly countMax: number;
  readonly sizeBytesMax: number;
}

/**
 * The proposals that await a result, by sequence number. All have the same timeout, so they expire in the
 * order of registration. Proposals made while there is no leader are queued until there is one.
 */
export class PendingProposals {
  readonly #clock: Clock;
  readonly #limits: ProposalLimits;
  readonly #bySequence = new IntMap<PendingProposal>();
  /** Proposals that wait to be passed to Raft, for the first time or again, in order. */
  #queued: { readonly sequence: number; readonly data: Uint8Array }[] = [];
  #sequenceLast = 0;
  #sizeBytes = 0;
  #sendCount = 0;
  /**
   * This member numbers its proposals in the order in which it sends them. This field holds the highest
   * number applied so far. A pending proposal with a lower number may have been lost.
   */
  #completedSendOrder = 0;
  /**
   * The overdue proposal that this follower last resent to the leader as a test. If it is applied while older
   * proposals are still pending, those were probably lost and are resent too.
   */
  #probe = { sequence: 0, term: 0, sinceMs: Number.NEGATIVE_INFINITY };
  /**
   * A promise that resolves when the last pending proposal finishes. It is created only when a caller waits
   * for that.
   */
  #idle: PromiseWithResolvers<void> | undefined;
  /**
   * Counts the proposals that timed out while pending, were rejected with
   * `tooManyRequests`, or were dropped from the queue because the client had given up.
   */
  readonly failedTotal: Series;

  constructor(clock: Clock, limits: ProposalLimits, metrics = noMetrics) {
    this.#clock = clock;
    this.#limits = limits;
    this.failedTotal = metrics.counter(
      "etcd_server_proposals_failed_total",
      "Number of proposals that failed.",
    );
    metrics.gaugeFrom(
      "etcd_server_proposals_pending",
      "Number of this member's proposals that are waiting for a result.",
      () => this.pending,
    );
  }

  get pending(): number {
    return this.#bySequence.size;
  }

  /** Total encoded size of the pending proposals. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get hasQueued(): boolean {
    return this.#queued.length > 0;
  }

  /**
   * The sequence number that this member's next Raft proposal will get. Reading this value does not increment it;
   * registering a proposal does.
   */
  get nextSequence(): number {
    return this.#sequenceLast + 1;
  }

  /**
   * Throws `tooManyRequests` if a proposal of this size would exceed the limits on pending proposals. The
   * size limit does not apply while no proposal is pending. `aheadCount` further proposals, with `aheadBytes` in
   * total, count as pending.
   */
  assertCapacity(sizeBytes: number, aheadCount = 0, aheadBytes = 0): void {
    const pendingBytes = this.#sizeBytes + aheadBytes;
    if (
      this.#bySequence.size + aheadCount >= this.#limits.countMax ||
      (pendingBytes > 0 && pendingBytes + sizeBytes > this.#limits.sizeBytesMax)
    ) {
      this.failedTotal.value++;
      throw new RequestError("tooManyRequests");
    }
  }

  /**
   * Starts tracking a Raft proposal. Returns a pending result that completes when the proposal is applied,
   * fails or times out.
   */
  register(sequence: number, data: Uint8Array, options: RegisterOptions): Pending<unknown> {
    const proposal = new PendingProposal(this.#clock.nowMs() + this.#limits.timeoutMs, data, options);
    proposal.sendOrder = ++this.#sendCount;
    this.#sequenceLast = Math.max(this.#sequenceLast, sequence);
    this.#sizeBytes += data.length;
    this.#bySequence.set(sequence, proposal);
    return proposal;
  }

  /** Returns whether the proposal still awaits its result. */
  isPending(sequence: number): boolean {
    return this.#bySequence.get(sequence) !== undefined;
  }

  /**
   * Returns whether the bytes of a log entry are identical to this member's pending proposal with the given
   * sequence number.
   */
  matches(sequence: number, data: Uint8Array): boolean {
    const proposal = this.#bySequence.get(sequence);
    if (proposal === undefined) return false;
    return (
      areEqual(proposal.data, data) ||
      (proposal.retryData !== undefined && areEqual(proposal.retryData, data))
    );
  }

  /** Returns the decoded command that was cached for a pending proposal, or undefined if none was cached. */
  cachedCommand(sequence: number): ProposedCommand | undefined {
    return this.#bySequence.get(sequence)?.proposed;
  }

  /** Queues a pending proposal until there is a leader. */
  queueUntilLeader(sequence: number, data: Uint8Array): void {
    this.#queued.push({ sequence, data });
  }

  /**
   * Passes the proposals that were waiting for a leader to the `propose` callback, in order, until it returns
   * false.
   *
   * Proposals that have timed out are skipped. If a proposal's client has given up, the proposal fails with a
   * timeout, because sending it could overwrite a newer write by that client.
   */
  flushQueued(term: number, propose: (data: Uint8Array) => boolean): void {
    let taken = 0;
    for (const { sequence, data } of this.#queued) {
      if (this.#bySequence.get(sequence)?.call?.isAbandoned) {
        this.failedTotal.value++;
        this.#remove(sequence)?.reject(new RequestError("timeout"));
      }
      const proposal = this.#bySequence.get(sequence);
      if (proposal !== undefined && !propose(data)) break;
      if (proposal !== undefined) {
        proposal.term = term;
        proposal.sendOrder = ++this.#sendCount;
      }
      taken++;
    }
    if (taken > 0) this.#queued = this.#queued.slice(taken);
  }

  /**
   * After a leader change, queues the proposals that were sent to earlier leaders and are still pending, so
   * that they are sent again. Proposals that are unsafe to repeat are left out.
   *
   * Call this once the first entry of the new term is applied. By then, proposals that survived the leader
   * change have normally completed.
   */
  requeueFromEarlierTerms(term: number): void {
    const lost = this.#bySequence
      .entries()
      .filter(
        ([, proposal]) => proposal.retryData !== undefined && proposal.term > 0 && proposal.term < term,
      );
    for (const [sequence, proposal] of lost) this.#requeue(sequence, proposal);
  }

  /**
   * Lets a follower resend proposals that it forwarded long ago and that the leader may never have received.
   *
   * An overdue proposal is resent if one that was sent after it has already been applied. If there is no such
   * proposal, the leader may just be slow, so only the newest overdue proposal is resent.
   */
  requeueLost(term: number): void {
    if (this.#requeueOvertaken(term)) return;
    const last = this.#overdue(term).pop();
    const nowMs = this.#clock.nowMs();
    if (last === undefined || nowMs < this.#probe.sinceMs + this.#limits.retryAfterMs) return;
    const [sequence, proposal] = last;
    this.#probe = { sequence, term, sinceMs: nowMs };
    this.#requeue(sequence, proposal);
  }

  /**
   * Queues overdue proposals to be sent again if a later proposal has already been applied. The leader
   * normally receives proposals in order, so the earlier ones were probably lost. Returns whether any were
   * queued.
   */
  #requeueOvertaken(term: number): boolean {
    const lost = this.#overdue(term).filter(([, { sendOrder }]) => sendOrder < this.#completedSendOrder);
    for (const [sequence, proposal] of lost) this.#requeue(sequence, proposal);
    return lost.length > 0;
  }

  /**
   * Returns the proposals that were sent in the given Raft term, have been pending for at least the retry
   * delay, and are safe to send again.
   */
  #overdue(term: number): [sequence: number, waiter: PendingProposal][] {
    const { timeoutMs, retryAfterMs } = this.#limits;
    const sinceMs = this.#clock.nowMs() - retryAfterMs;
    return this.#bySequence
      .entries()
      .filter(
        ([, proposal]) =>
          proposal.retryData !== undefined &&
          proposal.term === term &&
          proposal.deadlineMs - timeoutMs <= sinceMs,
      );
  }

  #requeue(sequence: number, proposal: PendingProposal): void {
    proposal.term = 0;
    this.queueUntilLeader(sequence, proposal.retryData as Uint8Array);
  }

  /** Completes a proposal with the result of applying it. */
  resolve(sequence: number, result: unknown): void {
    this.#takeCompleted(sequence)?.resolve(result);
  }

  /** Fails a proposal whose entry was committed but had no effect. */
  reject(sequence: number, error: Error): void {
    this.#takeCompleted(sequence)?.reject(error);
  }

  /**
   * Fails the proposals whose timeout has passed. Their outcome is unknown.
   * @param reason - Chooses the error, given the time (`Clock.nowMs`) at which the proposal was registered.
   */
  expire(reason: (sinceMs: number) => ErrorName): void {
    const now = this.#clock.nowMs();
    for (const [sequence, proposal] of this.#bySequence.entries()) {
      if (proposal.deadlineMs > now) break;
      this.failedTotal.value++;
      this.#remove(sequence)?.reject(new RequestError(reason(proposal.deadlineMs - this.#limits.timeoutMs)));
    }
    // Drop expired proposals from the queue, because there may be no leader for days.
    if (this.hasQueued) this.#queued = this.#queued.filter((queued) => this.isPending(queued.sequence));
  }

  /** Waits until all pending Raft proposals have finished, but for at most `msMax` milliseconds. */
  async drain(msMax: number): Promise<void> {
    if (this.pending === 0) return;
    this.#idle ??= Promise.withResolvers<void>();
    const isOver = Promise.withResolvers<void>();
    const timer = this.#clock.after(msMax, isOver.resolve);
    await Promise.race([this.#idle.promise, isOver.promise]);
    timer.cancel();
  }

  /** Fails all pending proposals with `error`. */
  rejectAll(error: Error): void {
    this.#queued = [];
    for (const [sequence] of this.#bySequence.entries()) this.#remove(sequence)?.reject(error);
  }

  #takeCompleted(sequence: number): PendingProposal | undefined {
    const proposal = this.#remove(sequence);
    if (proposal === undefined) return undefined;
    this.#completedSendOrder = Math.max(this.#completedSendOrder, proposal.sendOrder);
    if (sequence === this.#probe.sequence) this.#requeueOvertaken(this.#probe.term);
    return proposal;
  }

  #remove(sequence: number): PendingProposal | undefined {
    const proposal = this.#bySequence.get(sequence);
    if (proposal === undefined) return undefined;
    this.#bySequence.delete(sequence);
    this.#sizeBytes -= proposal.data.length;
    if (this.#idle !== undefined && this.pending === 0) {
      this.#idle.resolve();
      this.#idle = undefined;
    }
    return proposal;
  }
}

function areEqual(left: Uint8Array, right: Uint8Array): boolean {
  return left === right || Buffer.compare(left, right) === 0;
}
