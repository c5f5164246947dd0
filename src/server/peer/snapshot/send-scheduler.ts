/**
 * The sending side of snapshot transfers between members. It takes over when Raft decides that a follower
 * needs a snapshot.
 */

import type { OutgoingHttpHeaders } from "node:http";
import type { Clock } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import type { Message } from "../../raft/index.ts";
import type { StateSnapshot } from "../../state/index.ts";
import type { Dialer } from "../http/dialer.ts";
import { hexId, SNAPSHOT_BYTES_HEADER } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { PeerObserver } from "../types.ts";
import { RetryBackoff } from "./retry-backoff.ts";
import { type SnapshotOutcome, SnapshotSender } from "./snapshot-sender.ts";

export interface SendSchedulerOptions {
  readonly dialer: Dialer;
  readonly headersFor: (peer: bigint) => OutgoingHttpHeaders;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly observer: PeerObserver;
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
    const { clock, limits, log, dialer, headersFor, observer, onEnd } = this.#options;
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
      onSent: (bytes) => observer.sent(peer, bytes),
      onEnd: (outcome) => this.#ended(peer, fields, clock.nowMs() - startMs, outcome),
    });
    this.#inFlight.set(peer, sender);
    observer.snapshotSendStarted(peer);
    log.info("sending a snapshot to a peer", fields);
    sender.start();
  }

  #ended(
    peer: bigint,
    fields: LogFields,
    durationMs: number,
    { error, bytes, isPeerStorageFailure }: SnapshotOutcome,
  ): void {
    const { log, observer, onEnd } = this.#options;
    this.#inFlight.delete(peer);
    const report = (): void => onEnd(peer, error === undefined);
    const retryMs = isPeerStorageFailure ? this.#backoff.begin(peer, report) : undefined;
    observer.snapshotSendEnded(peer, error === undefined, durationMs);
    const resultFields = { ...fields, bytes, tookMs: Math.round(durationMs) };
    if (error === undefined) {
      log.info("sent a snapshot to a peer", resultFields);
      this.#backoff.reset(peer);
    } else {
      observer.sendFailed(peer);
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
