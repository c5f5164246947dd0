/**
 * The sending side of snapshot transfers between members. It takes over when Raft decides that a follower
 * needs a snapshot.
 */

import type { OutgoingHttpHeaders } from "node:http";
import type { Clock, Timer } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { Message } from "../../raft/index.ts";
import type { StateSnapshot } from "../../state/index.ts";
import type { Dialer } from "../http/dialer.ts";
import { SNAPSHOT_BYTES_HEADER } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import { countTransferEnd, type PeerMetrics } from "../peer-metrics.ts";
import { type SnapshotOutcome, SnapshotSender } from "./snapshot-sender.ts";

export interface SendSchedulerOptions {
  readonly dialer: Dialer;
  readonly headersFor: (peer: bigint) => OutgoingHttpHeaders;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly metrics: PeerMetrics;
  /**
   * Called exactly once per outgoing snapshot, with whether the transfer succeeded. It is never called
   * synchronously from `send()`.
   */
  readonly onEnd: (peer: bigint, succeeded: boolean) => void;
}

/**
 * Starts and tracks outgoing snapshot transfers. At most one runs per peer, and at most `snapshotSendsMax` in
 * total.
 */
export class SendScheduler {
  readonly #options: SendSchedulerOptions;
  readonly #backoff: RetryBackoff;
  readonly #inFlight = new Map<bigint, SnapshotSender>();
  #onIdle: () => void = () => {};

  constructor(options: SendSchedulerOptions) {
    this.#options = options;
    this.#backoff = new RetryBackoff(options.clock, options.limits);
  }

  /**
   * Starts sending a snapshot to a peer. If the transfer cannot start, closes the snapshot and reports a
   * failure. While the peer is in backoff after an earlier failed transfer, nothing is sent, and the failure
   * is reported when the backoff ends.
   * @param contentBytes - Approximate lower bound for the snapshot's size.
   * @param urls - The peer's URLs. If undefined, the failure is reported without waiting for any backoff.
   */
  send(
    message: Message,
    state: StateSnapshot,
    contentBytes: number,
    urls: readonly string[] | undefined,
  ): void {
    const { clock, limits, log, dialer, headersFor, metrics, onEnd } = this.#options;
    const peer = message.to;
    const running = this.#inFlight.get(peer);
    // Abort a transfer from an earlier term, which the receiver would reject anyway.
    if (running !== undefined && running.message.term < message.term)
      running.abort("the snapshot transfer was canceled because a new one began in a later Raft term");
    if (urls !== undefined && this.#backoff.join(peer, () => onEnd(peer, false))) {
      state.close();
      return;
    }
    const isFull = running !== undefined || this.#inFlight.size >= limits.snapshotSendsMax;
    if (urls === undefined || isFull) {
      state.close();
      clock.defer(() => onEnd(peer, false));
      return;
    }
    const startMs = clock.nowMs();
    const fields = { peer: hexId(peer), index: message.snapshot?.metadata.index ?? 0 };
    const sender = new SnapshotSender({
      message,
      state,
      urls,
      dialer,
      headers: { ...headersFor(peer), [SNAPSHOT_BYTES_HEADER]: contentBytes },
      clock,
      limits,
      onSent: (bytes) => {
        metrics.of(peer).sentBytes.value += bytes;
      },
      onEnd: (outcome) => this.#ended(peer, fields, clock.nowMs() - startMs, outcome),
    });
    this.#inFlight.set(peer, sender);
    metrics.of(peer).snapshotsSent.inFlight.value++;
    log.info("sending a snapshot to a peer", fields);
    sender.start();
  }

  #ended(
    peer: bigint,
    fields: LogFields,
    durationMs: number,
    { error, bytes, isPeerStorageFailure }: SnapshotOutcome,
  ): void {
    const { log, metrics, onEnd } = this.#options;
    this.#inFlight.delete(peer);
    const report = (): void => onEnd(peer, error === undefined);
    const retryMs = isPeerStorageFailure ? this.#backoff.begin(peer, report) : undefined;
    countTransferEnd(metrics.of(peer).snapshotsSent, error === undefined, durationMs);
    const resultFields = { ...fields, bytes, tookMs: Math.round(durationMs) };
    if (error === undefined) {
      log.info("sent a snapshot to a peer", resultFields);
      this.#backoff.reset(peer);
    } else {
      metrics.of(peer).sendFailures.value++;
      const retryFields = retryMs === undefined ? {} : { retryMs };
      log.warn("failed to send a snapshot to a peer", {
        ...resultFields,
        reason: error.message,
        ...retryFields,
      });
    }
    if (retryMs === undefined) report();
    if (this.#inFlight.size === 0) this.#onIdle();
  }

  /**
   * Clears the retry delay that follows failed snapshot transfers to a peer. This is useful when the peer
   * reconnects, because the cause, such as a full disk, may have been fixed.
   */
  resetBackoff(peer: bigint): void {
    this.#backoff.reset(peer);
  }

  abort(peer: bigint, reason: string): void {
    this.resetBackoff(peer);
    this.#inFlight.get(peer)?.abort(reason);
  }

  /** Aborts all outgoing snapshot transfers, and resolves once each has ended. */
  close(reason: string): Promise<void> {
    this.#backoff.close();
    return new Promise((resolve) => {
      if (this.#inFlight.size === 0) {
        resolve();
        return;
      }
      this.#onIdle = resolve;
      for (const sender of this.#inFlight.values()) sender.abort(reason);
    });
  }
}

interface Backoff {
  readonly ms: number;
  /**
   * The timer for the delay before the next snapshot to a peer. Undefined once the delay has elapsed; its
   * length is still remembered, so that the next delay can be twice as long.
   */
  timer: Timer | undefined;
  /** Callbacks to call when the delay before the next snapshot to the peer ends. */
  readonly callbacks: (() => void)[];
}

/**
 * Exponential backoff for snapshots to peers that could not store the previous one, for example because their
 * disk is full. Raft retries almost as soon as it learns of a failure, about ten times a second, so the
 * failure report is delayed until the backoff ends.
 */
export class RetryBackoff {
  readonly #clock: Clock;
  readonly #limits: PeerLimits;
  readonly #backoffs = new Map<bigint, Backoff>();
  #isClosed = false;

  constructor(clock: Clock, limits: PeerLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /**
   * Starts the delay before the next attempt to send a snapshot to a peer, and calls `onElapsed` when it
   * ends. Each delay is twice the previous one, up to a maximum. Returns the delay in milliseconds.
   */
  begin(peer: bigint, onElapsed: () => void): number {
    const { snapshotRetryMsMin, snapshotRetryMsMax } = this.#limits;
    const last = this.#backoffs.get(peer);
    const ms = Math.min(last === undefined ? snapshotRetryMsMin : 2 * last.ms, snapshotRetryMsMax);
    const backoff: Backoff = { ms, timer: undefined, callbacks: [onElapsed] };
    this.#backoffs.set(peer, backoff);
    if (this.#isClosed) finish(backoff);
    else backoff.timer = this.#clock.after(ms, () => finish(backoff));
    return ms;
  }

  /**
   * Registers a callback for the end of the delay before the next snapshot to a peer. If no delay is running,
   * returns false and never calls the callback.
   */
  join(peer: bigint, onElapsed: () => void): boolean {
    const backoff = this.#backoffs.get(peer);
    if (backoff?.timer === undefined) return false;
    backoff.callbacks.push(onElapsed);
    return true;
  }

  /**
   * Ends the delay before the next snapshot to a peer, and resets later delays to the minimum. Called when
   * the peer accepts a snapshot, reconnects or is removed.
   */
  reset(peer: bigint): void {
    const backoff = this.#backoffs.get(peer);
    this.#backoffs.delete(peer);
    // Defer the callbacks, because `setPeers` must not call the handler synchronously.
    if (backoff?.timer !== undefined) this.#clock.defer(() => finish(backoff));
  }

  /**
   * Ends all delays between snapshot retries, for shutdown. Any delay that is started later ends immediately.
   */
  close(): void {
    this.#isClosed = true;
    for (const backoff of this.#backoffs.values()) finish(backoff);
  }
}

function finish(backoff: Backoff): void {
  backoff.timer?.cancel();
  backoff.timer = undefined;
  for (const onElapsed of backoff.callbacks.splice(0)) onElapsed();
}
