import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";
import { Pending } from "../../../lib/async/pending.ts";
import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import type { ProposedCommand } from "../../state/index.ts";
import type { ClientCall } from "../types.ts";

class PendingProposal extends Pending<unknown> {
  readonly deadlineMs: number;
  /** The bytes of the log entry. */
  readonly data: Uint8Array;
  readonly proposed: ProposedCommand | undefined;
  /** Set where it may come into the log twice. */
  readonly retryData: Uint8Array | undefined;
  readonly call: ClientCall | undefined;
  /** Of the leader that it was last given to; 0: it is kept until there is one. */
  term: number;
  /** Its place among all that leaders were given. */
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
  /** What the log will bring back, kept at hand until then; it must not change. */
  readonly proposed?: ProposedCommand | undefined;
  /** The bytes that the next leader may be given in its place, under the same id. */
  readonly retryData?: Uint8Array | undefined;
  /** Undefined for the member's own commands. */
  readonly call?: ClientCall | undefined;
  /** Of the leader that it was given to. */
  readonly term: number;
}

export interface ProposalLimits {
  readonly timeoutMs: number;
  /** After so long without an answer a follower looks whether its leader has what it was given. */
  readonly retryAfterMs: number;
  readonly countMax: number;
  readonly sizeBytesMax: number;
}

/**
 * The commands this member has proposed and not yet answered, by sequence number. All wait equally long, so they
 * expire in the order they came in. Those that found no leader are kept until there is one.
 */
export class PendingProposals {
  readonly #clock: Clock;
  readonly #limits: ProposalLimits;
  readonly #bySequence = new IntMap<PendingProposal>();
  /** Not given to raft yet, in order. */
  #queued: { readonly sequence: number; readonly data: Uint8Array }[] = [];
  #sequenceLast = 0;
  #sizeBytes = 0;
  #sendCount = 0;
  /** The latest that was answered. */
  #completedSendOrder = 0;
  /** The command that was last given again to learn of the others. */
  #probe = { sequence: 0, term: 0, sinceMs: Number.NEGATIVE_INFINITY };
  /** Settled when nobody waits any more; there while somebody asks for that. */
  #idle: Deferred<void> | undefined;
  /** For metrics. */
  failedTotal = 0;

  constructor(clock: Clock, limits: ProposalLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get pending(): number {
    return this.#bySequence.size;
  }

  get hasQueued(): boolean {
    return this.#queued.length > 0;
  }

  /** The number of the next command that is waited for: one that is refused before leaves no gap. */
  get nextSequence(): number {
    return this.#sequenceLast + 1;
  }

  /** Throws tooManyRequests when the window is full. */
  assertCapacity(sizeBytes: number): void {
    if (
      this.#bySequence.size >= this.#limits.countMax ||
      (this.#sizeBytes > 0 && this.#sizeBytes + sizeBytes > this.#limits.sizeBytesMax)
    ) {
      this.failedTotal++;
      throw new RequestError("tooManyRequests");
    }
  }

  /** Waits for the answer to command `sequence`. */
  register(sequence: number, data: Uint8Array, options: RegisterOptions): Pending<unknown> {
    const proposal = new PendingProposal(this.#clock.nowMs() + this.#limits.timeoutMs, data, options);
    proposal.sendOrder = ++this.#sendCount;
    this.#sequenceLast = Math.max(this.#sequenceLast, sequence);
    this.#sizeBytes += data.length;
    this.#bySequence.set(sequence, proposal);
    return proposal;
  }

  /** Whether the command is still waited for. */
  isPending(sequence: number): boolean {
    return this.#bySequence.get(sequence) !== undefined;
  }

  /** Returns whether `data`, the bytes of a log entry, is exactly the command that is pending under `sequence`. */
  matches(sequence: number, data: Uint8Array): boolean {
    const proposal = this.#bySequence.get(sequence);
    if (proposal === undefined) return false;
    return (
      areEqual(proposal.data, data) ||
      (proposal.retryData !== undefined && areEqual(proposal.retryData, data))
    );
  }

  /** What is waited for, where it was given to `wait`. */
  cachedCommand(sequence: number): ProposedCommand | undefined {
    return this.#bySequence.get(sequence)?.proposed;
  }

  /** Keeps a command that is waited for until there is a leader. */
  queueUntilLeader(sequence: number, data: Uint8Array): void {
    this.#queued.push({ sequence, data });
  }

  /**
   * Offers what is kept to `propose`, which gives it to the leader of `term`, in order, until it says no. What has expired is
   * skipped, because its caller has already received a timeout. A command whose client has cancelled or timed out is
   * dropped and fails with a timeout, because it could overwrite what the client has written through another member since.
   */
  flushQueued(term: number, propose: (data: Uint8Array) => boolean): void {
    let taken = 0;
    for (const { sequence, data } of this.#queued) {
      if (this.#bySequence.get(sequence)?.call?.isAbandoned) {
        this.failedTotal++;
        this.#take(sequence)?.reject(new RequestError("timeout"));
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

  /** The leader of `term` has begun, and what is in its log from before is applied: what still waits it never had. */
  requeueFromEarlierTerms(term: number): void {
    const lost = this.#bySequence
      .entries()
      .filter(
        ([, proposal]) => proposal.retryData !== undefined && proposal.term > 0 && proposal.term < term,
      );
    for (const [sequence, proposal] of lost) this.#requeue(sequence, proposal);
  }

  /**
   * Looks for what the leader of `term`, another member, was given long ago and may never have got: it was lost with a connection,
   * or dropped because a hand-over was under way. Where nothing is answered, the last command alone is given again and tells of
   * the others: a leader that is only slow must not have more to do.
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

  /** A leader gets commands in order: one that is answered shows that those given before it are lost. */
  #requeueOvertaken(term: number): boolean {
    const lost = this.#overdue(term).filter(([, { sendOrder }]) => sendOrder < this.#completedSendOrder);
    for (const [sequence, proposal] of lost) this.#requeue(sequence, proposal);
    return lost.length > 0;
  }

  /** What the leader of `term` could be given again, and has not answered for long. */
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

  /** The command was applied. */
  resolve(sequence: number, result: unknown): void {
    this.#takeCompleted(sequence)?.resolve(result);
  }

  /** The command has come back in the log, and changed nothing. */
  reject(sequence: number, error: Error): void {
    this.#takeCompleted(sequence)?.reject(error);
  }

  /**
   * Gives up on those whose time has passed: their outcome is unknown. `reason`: what their error says, by the time
   * (Clock.nowMs) they began to wait.
   */
  expire(reason: (sinceMs: number) => ErrorName): void {
    const now = this.#clock.nowMs();
    for (const [sequence, proposal] of this.#bySequence.entries()) {
      if (proposal.deadlineMs > now) break;
      this.failedTotal++;
      this.#take(sequence)?.reject(new RequestError(reason(proposal.deadlineMs - this.#limits.timeoutMs)));
    }
    // There may be no leader for days.
    if (this.hasQueued) this.#queued = this.#queued.filter((queued) => this.isPending(queued.sequence));
  }

  /** Resolves when nobody waits for an answer, or after `msMax`. */
  async drain(msMax: number): Promise<void> {
    if (this.pending === 0) return;
    this.#idle ??= createDeferred<void>();
    const isOver = createDeferred<void>();
    const timer = this.#clock.after(msMax, isOver.resolve);
    await Promise.race([this.#idle.promise, isOver.promise]);
    timer.cancel();
  }

  /** Gives up on all that waits. */
  rejectAll(error: Error): void {
    this.#queued = [];
    for (const [sequence] of this.#bySequence.entries()) this.#take(sequence)?.reject(error);
  }

  #takeCompleted(sequence: number): PendingProposal | undefined {
    const proposal = this.#take(sequence);
    if (proposal === undefined) return undefined;
    this.#completedSendOrder = Math.max(this.#completedSendOrder, proposal.sendOrder);
    if (sequence === this.#probe.sequence) this.#requeueOvertaken(this.#probe.term);
    return proposal;
  }

  #take(sequence: number): PendingProposal | undefined {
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
