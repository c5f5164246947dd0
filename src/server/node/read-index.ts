/**
 * Makes a read wait until this member has applied every write that was committed before the read began. Reads
 * therefore see current data without adding entries to the Raft log.
 */

import type { Timer } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Series } from "../../lib/metrics/metrics.ts";
import type { ReadState } from "../raft/index.ts";
import type { MemberNode } from "./node.ts";

/**
 * Raft's response to a ReadIndex request. The reads that wait under `context` are linearizable once `index`
 * is applied.
 */
interface ConfirmedRead {
  readonly index: number;
  readonly context: number;
}

interface Round {
  readonly done: PromiseWithResolvers<void>;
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
/** Time after which a leader no longer waits for the followers that it has asked, and asks all of them. */
const ASK_ALL_MS = 5;
const CONTEXT_BYTES = 12;

/**
 * Implements linearizable reads with ReadIndex (Raft dissertation, section 6.4).
 *
 * Waiting reads are batched and share one ReadIndex request. A read that arrives while a batch is in progress
 * joins the next batch, because the current batch's index could be too old for it. Every request has a unique
 * id, so a late response is never mistaken for a newer one.
 */
export class ReadIndexQueue {
  readonly #node: MemberNode;
  /** Random number that distinguishes this process's requests from those that the member sent before a restart. */
  readonly #nonce: number;
  #current: Round | undefined;
  #next: Round | undefined;
  #contextLast = 0;
  #retry: Timer | undefined;
  #isStopped = false;
  readonly failedTotal: Series;
  readonly slowTotal: Series;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#nonce = node.prng.below(0x1_0000_0000);
    this.failedTotal = node.metrics.counter(
      "etcd_server_read_indexes_failed_total",
      "Number of ReadIndex requests, which confirm linearizable reads, that failed.",
    );
    this.slowTotal = node.metrics.counter(
      "etcd_server_slow_read_indexes_total",
      "Number of ReadIndex requests, which confirm linearizable reads, that were slow.",
    );
  }

  /**
   * Resolves once the local state has reached a read index that was obtained after this call. A local read
   * is then linearizable. Rejects with `noLeader`, `timeout`, `leaderChanged` or `stopped`.
   */
  waitForReadIndex(): Promise<void> {
    if (this.#node.isSuspended) return Promise.reject(new RequestError("noLeader"));
    if (this.#isStopped) return Promise.reject(new RequestError("stopped"));
    if (this.#next === undefined) {
      this.#next = {
        done: Promise.withResolvers<void>(),
        contexts: new Set(),
        deadlineMs: this.#node.clock.nowMs() + this.#node.requestTimeoutMs,
        isRequested: false,
        index: undefined,
      };
      this.#node.raftLoop.wake();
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
  onReadIndexConfirmed(states: readonly ReadState[]): void {
    const round = this.#current;
    if (round === undefined || round.index !== undefined) return;
    for (const read of decodeOwnReads(this.#nonce, states)) {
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
    if (round?.index === undefined || this.#node.state.appliedIndex < round.index) return;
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
    this.failedTotal.value++;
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
    const { raft, clock } = this.#node;
    round.isRequested = raft.readIndex(encodeReadContext(this.#nonce, context));
    this.#retry = raft.isLeader
      ? clock.after(ASK_ALL_MS, () => this.#askAll(round))
      : clock.after(RETRY_MS, () => this.#overdue(round));
  }

  #askAll(round: Round): void {
    const { raft, raftLoop, clock } = this.#node;
    this.#retry = clock.after(RETRY_MS - ASK_ALL_MS, () => this.#overdue(round));
    if (round.index !== undefined) return;
    raft.heartbeat();
    raftLoop.wake();
  }

  #overdue(round: Round): void {
    if (this.#current !== round) return;
    this.slowTotal.value++;
    if (this.#node.clock.nowMs() >= round.deadlineMs) {
      this.#finish(round);
      this.failedTotal.value++;
      round.done.reject(new RequestError("timeout"));
      return;
    }
    this.#attempt(round);
  }

  #finish(round: Round): void {
    if (this.#current === round) this.#current = undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    if (this.#next !== undefined) this.#node.raftLoop.wake();
  }
}

/**
 * Encodes the context of a ReadIndex request from the process's random nonce (4 bytes) and the number of the
 * request (8 bytes).
 */
export function encodeReadContext(nonce: number, context: number): Uint8Array {
  const bytes = new Uint8Array(CONTEXT_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, nonce);
  view.setFloat64(4, context);
  return bytes;
}

/**
 * Returns the ReadIndex responses that belong to requests from this process. Each request carries a random
 * per-process nonce, so responses to requests from before a restart are recognized and dropped.
 */
export function decodeOwnReads(nonce: number, states: readonly ReadState[]): ConfirmedRead[] {
  const reads: ConfirmedRead[] = [];
  for (const { index, context } of states) {
    // The bytes come from another member and may be malformed.
    if (context.length !== CONTEXT_BYTES) continue;
    const view = new DataView(context.buffer, context.byteOffset, context.byteLength);
    if (view.getUint32(0) === nonce) reads.push({ index, context: view.getFloat64(4) });
  }
  return reads;
}
