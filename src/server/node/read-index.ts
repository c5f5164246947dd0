/**
 * Makes a read wait until this member has applied every write that was committed before the read began. Reads
 * therefore see current data without adding entries to the Raft log.
 */

import { createDeferred, type Deferred } from "../../lib/async/deferred.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";

/**
 * Raft's response to a ReadIndex request. The reads that wait under `context` are linearizable once `index`
 * is applied.
 */
export interface ConfirmedRead {
  readonly index: number;
  readonly context: number;
}

/** Sends a ReadIndex request to Raft. Returns false if no leader is known. */
export type RequestReadIndex = (context: number) => boolean;

interface Round {
  readonly done: Deferred<void>;
  /**
   * The ids of the ReadIndex requests, including retries, that were sent for this batch of reads. A response
   * to any of them gives the batch its read index.
   */
  readonly contexts: Set<number>;
  readonly deadlineMs: number;
  /**
   * Whether Raft accepted the last ReadIndex request for this batch of reads. False if there was no leader.
   */
  isRequested: boolean;
  index: number | undefined;
}

const RETRY_MS = 500;

/**
 * Implements linearizable reads with ReadIndex (Raft dissertation, section 6.4).
 *
 * Waiting reads are batched and share one ReadIndex request. A read that arrives while a batch is in progress
 * joins the next batch, because the current batch's index could be too old for it. Every request has a unique
 * id, so a late response is never mistaken for a newer one.
 */
export class ReadIndexQueue {
  readonly #clock: Clock;
  readonly #requestReadIndex: RequestReadIndex;
  readonly #appliedIndex: () => number;
  readonly #wake: () => void;
  readonly #timeoutMs: number;
  #current: Round | undefined;
  #next: Round | undefined;
  #contextLast = 0;
  #retry: Timer | undefined;
  #isStopped = false;
  /** Numbers of failed and of slow ReadIndex requests, for metrics. */
  failedTotal = 0;
  slowTotal = 0;

  constructor(options: {
    readonly clock: Clock;
    readonly requestReadIndex: RequestReadIndex;
    readonly appliedIndex: () => number;
    /**
     * Tells the member that linearizable reads are waiting. The member must then call `startNextRound` soon,
     * to send their ReadIndex request.
     */
    readonly wake: () => void;
    readonly timeoutMs: number;
  }) {
    this.#clock = options.clock;
    this.#requestReadIndex = options.requestReadIndex;
    this.#appliedIndex = options.appliedIndex;
    this.#wake = options.wake;
    this.#timeoutMs = options.timeoutMs;
  }

  /**
   * Resolves once the local state has reached a read index that was obtained after this call. Rejects with
   * `timeout`, `leaderChanged` or `stopped`.
   */
  waitForReadIndex(): Promise<void> {
    if (this.#isStopped) return Promise.reject(new RequestError("stopped"));
    if (this.#next === undefined) {
      this.#next = {
        done: createDeferred<void>(),
        contexts: new Set(),
        deadlineMs: this.#clock.nowMs() + this.#timeoutMs,
        isRequested: false,
        index: undefined,
      };
      this.#wake();
    }
    return this.#next.done.promise;
  }

  /**
   * Sends one ReadIndex request for all waiting reads, unless an earlier batch of reads is still in progress.
   */
  startNextRound(): void {
    if (this.#current !== undefined || this.#next === undefined) return;
    this.#current = this.#next;
    this.#next = undefined;
    this.#attempt(this.#current);
  }

  /** Handles Raft's responses to ReadIndex requests. */
  onReadIndexConfirmed(reads: readonly ConfirmedRead[]): void {
    const round = this.#current;
    if (round === undefined || round.index !== undefined) return;
    for (const read of reads) {
      if (round.contexts.has(read.context)) {
        round.index = read.index;
        this.completeRoundIfApplied();
        return;
      }
    }
  }

  /**
   * Lets the current batch of linearizable reads proceed if this member has applied the log up to the batch's
   * read index. Call this whenever the applied index advances.
   */
  completeRoundIfApplied(): void {
    const round = this.#current;
    if (round?.index === undefined || this.#appliedIndex() < round.index) return;
    this.#finish(round);
    round.done.resolve();
  }

  /**
   * Handles a change or loss of the leader. Reads whose ReadIndex request went to the old leader fail, and a
   * request that found no leader is retried.
   */
  leaderChanged(): void {
    const round = this.#current;
    if (round === undefined) return;
    if (!round.isRequested) {
      this.#retry?.cancel();
      this.#attempt(round);
      return;
    }
    this.#finish(round);
    this.failedTotal++;
    round.done.reject(new RequestError("leaderChanged"));
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
    const error = new RequestError("stopped");
    this.#current?.done.reject(error);
    this.#next?.done.reject(error);
    this.#current = undefined;
    this.#next = undefined;
  }

  #attempt(round: Round): void {
    const context = ++this.#contextLast;
    round.contexts.add(context);
    round.isRequested = this.#requestReadIndex(context);
    this.#retry = this.#clock.after(RETRY_MS, () => this.#overdue(round));
  }

  #overdue(round: Round): void {
    if (this.#current !== round) return;
    this.slowTotal++;
    if (this.#clock.nowMs() >= round.deadlineMs) {
      this.#finish(round);
      this.failedTotal++;
      round.done.reject(new RequestError("timeout"));
      return;
    }
    this.#attempt(round);
  }

  #finish(round: Round): void {
    if (this.#current === round) this.#current = undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    if (this.#next !== undefined) this.#wake();
  }
}
