import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";
import { Pending } from "../../../lib/async/pending.ts";
import type { Clock } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import type { ProposedCommand } from "../../state/index.ts";
import type { ClientCall } from "../types.ts";

class Waiter extends Pending<unknown> {
  readonly deadlineMs: number;
  /** The bytes of the log entry. */
  readonly data: Uint8Array;
  readonly proposed: ProposedCommand | undefined;
  /** Set where it may come into the log twice. */
  readonly repeatable: Uint8Array | undefined;
  readonly call: ClientCall | undefined;
  /** Of the leader that it was last given to; 0: it is kept until there is one. */
  term: number;
  /** Its place among all that leaders were given. */
  turn = 0;

  constructor(deadlineMs: number, data: Uint8Array, options: WaitOptions) {
    super();
    this.deadlineMs = deadlineMs;
    this.data = data;
    this.proposed = options.proposed;
    this.repeatable = options.repeatable;
    this.call = options.call;
    this.term = options.term;
  }
}

export interface WaitOptions {
  /** What the log will bring back, kept at hand until then; it must not change. */
  readonly proposed?: ProposedCommand | undefined;
  /** The bytes that the next leader may be given in its place, under the same id. */
  readonly repeatable?: Uint8Array | undefined;
  /** Undefined for the member's own commands. */
  readonly call?: ClientCall | undefined;
  /** Of the leader that it was given to. */
  readonly term: number;
}

export interface ProposalLimits {
  readonly timeoutMs: number;
  /** After so long without an answer a follower looks whether its leader has what it was given. */
  readonly patienceMs: number;
  readonly countMax: number;
  readonly sizeBytesMax: number;
}

/**
 * The commands this member has proposed and not yet answered, by sequence number. All wait equally long, so they
 * expire in the order they came in. Those that found no leader are kept until there is one.
 */
export class Proposals {
  readonly #clock: Clock;
  readonly #limits: ProposalLimits;
  readonly #waiters = new IntMap<Waiter>();
  /** Not given to raft yet, in order. */
  #leaderless: { readonly sequence: number; readonly data: Uint8Array }[] = [];
  #sequenceLast = 0;
  #sizeBytes = 0;
  #turns = 0;
  /** The latest that was answered. */
  #turnAnswered = 0;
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
    return this.#waiters.size;
  }

  get hasLeaderless(): boolean {
    return this.#leaderless.length > 0;
  }

  /** The number of the next command that is waited for: one that is refused before leaves no gap. */
  get nextSequence(): number {
    return this.#sequenceLast + 1;
  }

  /** Throws tooManyRequests when the window is full. */
  admit(sizeBytes: number): void {
    if (
      this.#waiters.size >= this.#limits.countMax ||
      (this.#sizeBytes > 0 && this.#sizeBytes + sizeBytes > this.#limits.sizeBytesMax)
    ) {
      this.failedTotal++;
      throw new RequestError("tooManyRequests");
    }
  }

  /** Waits for the answer to command `sequence`. */
  wait(sequence: number, data: Uint8Array, options: WaitOptions): Pending<unknown> {
    const waiter = new Waiter(this.#clock.nowMs() + this.#limits.timeoutMs, data, options);
    waiter.turn = ++this.#turns;
    this.#sequenceLast = Math.max(this.#sequenceLast, sequence);
    this.#sizeBytes += data.length;
    this.#waiters.set(sequence, waiter);
    return waiter;
  }

  /** Whether the command is still waited for. */
  isPending(sequence: number): boolean {
    return this.#waiters.get(sequence) !== undefined;
  }

  /** Returns whether `data`, the bytes of a log entry, is exactly the command that is pending under `sequence`. */
  matches(sequence: number, data: Uint8Array): boolean {
    const waiter = this.#waiters.get(sequence);
    if (waiter === undefined) return false;
    return (
      areEqual(waiter.data, data) || (waiter.repeatable !== undefined && areEqual(waiter.repeatable, data))
    );
  }

  /** What is waited for, where it was given to `wait`. */
  proposed(sequence: number): ProposedCommand | undefined {
    return this.#waiters.get(sequence)?.proposed;
  }

  /** Keeps a command that is waited for until there is a leader. */
  keep(sequence: number, data: Uint8Array): void {
    this.#leaderless.push({ sequence, data });
  }

  /**
   * Offers what is kept to `propose`, which gives it to the leader of `term`, in order, until it says no. What has expired is
   * skipped, because its caller has already received a timeout. A command whose client has cancelled or timed out is
   * dropped and fails with a timeout, because it could overwrite what the client has written through another member since.
   */
  offer(term: number, propose: (data: Uint8Array) => boolean): void {
    let taken = 0;
    for (const { sequence, data } of this.#leaderless) {
      if (this.#waiters.get(sequence)?.call?.isAbandoned) {
        this.failedTotal++;
        this.#take(sequence)?.reject(new RequestError("timeout"));
      }
      const waiter = this.#waiters.get(sequence);
      if (waiter !== undefined && !propose(data)) break;
      if (waiter !== undefined) {
        waiter.term = term;
        waiter.turn = ++this.#turns;
      }
      taken++;
    }
    if (taken > 0) this.#leaderless = this.#leaderless.slice(taken);
  }

  /** The leader of `term` has begun, and what is in its log from before is applied: what still waits it never had. */
  repeatFor(term: number): void {
    const lost = this.#waiters
      .entries()
      .filter(([, waiter]) => waiter.repeatable !== undefined && waiter.term > 0 && waiter.term < term);
    for (const [sequence, waiter] of lost) this.#repeat(sequence, waiter);
  }

  /**
   * Looks for what the leader of `term`, another member, was given long ago and may never have got: it was lost with a connection,
   * or dropped because a hand-over was under way. Where nothing is answered, the last command alone is given again and tells of
   * the others: a leader that is only slow must not have more to do.
   */
  repeatLost(term: number): void {
    if (this.#repeatOvertaken(term)) return;
    const last = this.#late(term).pop();
    const nowMs = this.#clock.nowMs();
    if (last === undefined || nowMs < this.#probe.sinceMs + this.#limits.patienceMs) return;
    const [sequence, waiter] = last;
    this.#probe = { sequence, term, sinceMs: nowMs };
    this.#repeat(sequence, waiter);
  }

  /** A leader gets commands in order: one that is answered shows that those given before it are lost. */
  #repeatOvertaken(term: number): boolean {
    const lost = this.#late(term).filter(([, { turn }]) => turn < this.#turnAnswered);
    for (const [sequence, waiter] of lost) this.#repeat(sequence, waiter);
    return lost.length > 0;
  }

  /** What the leader of `term` could be given again, and has not answered for long. */
  #late(term: number): [sequence: number, waiter: Waiter][] {
    const { timeoutMs, patienceMs } = this.#limits;
    const sinceMs = this.#clock.nowMs() - patienceMs;
    return this.#waiters
      .entries()
      .filter(
        ([, waiter]) =>
          waiter.repeatable !== undefined && waiter.term === term && waiter.deadlineMs - timeoutMs <= sinceMs,
      );
  }

  #repeat(sequence: number, waiter: Waiter): void {
    waiter.term = 0;
    this.keep(sequence, waiter.repeatable as Uint8Array);
  }

  /** The command was applied. */
  resolve(sequence: number, result: unknown): void {
    this.#takeAnswered(sequence)?.resolve(result);
  }

  /** The command has come back in the log, and changed nothing. */
  reject(sequence: number, error: Error): void {
    this.#takeAnswered(sequence)?.reject(error);
  }

  /**
   * Gives up on those whose time has passed: their outcome is unknown. `reason`: what their error says, by the time
   * (Clock.nowMs) they began to wait.
   */
  expire(reason: (sinceMs: number) => ErrorName): void {
    const now = this.#clock.nowMs();
    for (const [sequence, waiter] of this.#waiters.entries()) {
      if (waiter.deadlineMs > now) break;
      this.failedTotal++;
      this.#take(sequence)?.reject(new RequestError(reason(waiter.deadlineMs - this.#limits.timeoutMs)));
    }
    // There may be no leader for days.
    if (this.hasLeaderless)
      this.#leaderless = this.#leaderless.filter((kept) => this.isPending(kept.sequence));
  }

  /** Resolves when nobody waits for an answer, or after `msMax`. */
  async allAnswered(msMax: number): Promise<void> {
    if (this.pending === 0) return;
    this.#idle ??= createDeferred<void>();
    const isOver = createDeferred<void>();
    const timer = this.#clock.after(msMax, isOver.resolve);
    await Promise.race([this.#idle.promise, isOver.promise]);
    timer.cancel();
  }

  /** Gives up on all that waits. */
  abandon(error: Error): void {
    this.#leaderless = [];
    for (const [sequence] of this.#waiters.entries()) this.#take(sequence)?.reject(error);
  }

  #takeAnswered(sequence: number): Waiter | undefined {
    const waiter = this.#take(sequence);
    if (waiter === undefined) return undefined;
    this.#turnAnswered = Math.max(this.#turnAnswered, waiter.turn);
    if (sequence === this.#probe.sequence) this.#repeatOvertaken(this.#probe.term);
    return waiter;
  }

  #take(sequence: number): Waiter | undefined {
    const waiter = this.#waiters.get(sequence);
    if (waiter === undefined) return undefined;
    this.#waiters.delete(sequence);
    this.#sizeBytes -= waiter.data.length;
    if (this.#idle !== undefined && this.pending === 0) {
      this.#idle.resolve();
      this.#idle = undefined;
    }
    return waiter;
  }
}

function areEqual(left: Uint8Array, right: Uint8Array): boolean {
  return left === right || Buffer.compare(left, right) === 0;
}
