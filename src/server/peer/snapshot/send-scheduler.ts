import type { OutgoingHttpHeaders } from "node:http";
import type { Clock } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import type { Message } from "../../raft/index.ts";
import type { StateSnapshot } from "../../state/index.ts";
import type { Dialer } from "../http/dialer.ts";
import { hexId, SNAPSHOT_BYTES_HEADER } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { PeerObserver } from "../types.ts";
import { SnapshotPauses } from "./retry-backoff.ts";
import { type SnapshotOutcome, SnapshotSender } from "./snapshot-sender.ts";

export interface SnapshotSendsOptions {
  readonly dialer: Dialer;
  readonly headersFor: (peer: bigint) => OutgoingHttpHeaders;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly observer: PeerObserver;
  /** Once for each snapshot, never from within send(). */
  readonly onEnd: (peer: bigint, succeeded: boolean) => void;
}

/** Outgoing snapshots: at most one per peer, and `snapshotSendsMax` in total. */
export class SnapshotSends {
  readonly #options: SnapshotSendsOptions;
  readonly #pauses: SnapshotPauses;
  readonly #underWay = new Map<bigint, SnapshotSender>();
  #onIdle: () => void = () => {};

  constructor(options: SnapshotSendsOptions) {
    this.#options = options;
    this.#pauses = new SnapshotPauses(options.clock, options.limits);
  }

  /**
   * `contentBytes`: as for PeerNetwork.sendSnapshot. `urls` is undefined if the receiver is not a
   * peer. What cannot be sent now is closed and told as failed; to a peer that could not keep the last one, after a pause.
   */
  send(
    message: Message,
    state: StateSnapshot,
    contentBytes: number,
    urls: readonly string[] | undefined,
  ): void {
    const { clock, limits, log, dialer, headersFor, observer, onEnd } = this.#options;
    const peer = message.to;
    const running = this.#underWay.get(peer);
    // One of an earlier term is refused by its receiver anyway.
    if (running !== undefined && running.message.term < message.term) running.abort("a newer one is waiting");
    if (urls !== undefined && this.#pauses.join(peer, () => onEnd(peer, false))) {
      state.close();
      return;
    }
    const isFull = running !== undefined || this.#underWay.size >= limits.snapshotSendsMax;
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
    this.#underWay.set(peer, sender);
    observer.snapshotSendStarted(peer);
    log.info("sending a snapshot to a peer", fields);
    sender.start();
  }

  #ended(
    peer: bigint,
    fields: LogFields,
    durationMs: number,
    { error, bytes, isPeerUnable }: SnapshotOutcome,
  ): void {
    const { log, observer, onEnd } = this.#options;
    this.#underWay.delete(peer);
    const tell = (): void => onEnd(peer, error === undefined);
    const retryMs = isPeerUnable ? this.#pauses.begin(peer, tell) : undefined;
    observer.snapshotSendEnded(peer, error === undefined, durationMs);
    const said = { ...fields, bytes, tookMs: Math.round(durationMs) };
    if (error === undefined) {
      log.info("sent a snapshot to a peer", said);
      this.#pauses.forget(peer);
    } else {
      observer.sendFailed(peer);
      const later = retryMs === undefined ? {} : { retryMs };
      log.warn("a snapshot to a peer failed", { ...said, reason: error.message, ...later });
    }
    if (retryMs === undefined) tell();
    if (this.#underWay.size === 0) this.#onIdle();
  }

  /** A peer that was away may have been started again with room for one. */
  endPause(peer: bigint): void {
    this.#pauses.forget(peer);
  }

  abort(peer: bigint, reason: string): void {
    this.endPause(peer);
    this.#underWay.get(peer)?.abort(reason);
  }

  /** Ends all; resolves when each has been told. */
  close(reason: string): Promise<void> {
    this.#pauses.close();
    return new Promise((resolve) => {
      if (this.#underWay.size === 0) {
        resolve();
        return;
      }
      this.#onIdle = resolve;
      for (const sender of this.#underWay.values()) sender.abort(reason);
    });
  }
}
