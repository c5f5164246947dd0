/** The object that `leases.keepAlive()` returns. keep-alive-stream.ts sends its renewals. */

import { errorTable, grpcCode } from "../../lib/errors.ts";
import type { ClientClock, Timer } from "../clock.ts";
import { Emitter } from "../emitter.ts";
import { MetaStoreError, type Outcome } from "../errors.ts";
import type { Header } from "../kv/key-value.ts";
import { checkOnRead } from "../transport/abort.ts";

/** The events of a {@link LeaseKeepAlive}, with the arguments of their listeners. */
export interface LeaseKeepAliveEvents {
  /** The server renewed the lease for `ttl` seconds. */
  renewed: [ttl: number];
  /** @internal The renewals are about to be resumed after a failure. Applications use the option `onRetry`. */
  disconnected: [error: MetaStoreError];
  /**
   * The lease has expired or was revoked, its TTL passed without a confirmed renewal, or a renewal failed
   * permanently, for example because the server rejected it. If the cluster has begun a new timeline, as after a
   * restore, the error is a {@link CompactedError}.
   */
  lost: [error: MetaStoreError];
  /** Renewals have ended, because of `stop()`, `client.close()` or the loss of the lease. */
  end: [];
}

/**
 * The interface through which one lease's keep-alive object uses the gRPC stream that renews all leases of
 * the client.
 */
export interface LeaseKeepAliveFeed {
  stopped(): void;
  /**
   * Called when the application asks for the AbortSignal that reports the loss of the lease. Returns the
   * earliest time at which the lease may expire, or undefined if that time is unknown.
   */
  held(): number | undefined;
  /** Returns true if a renewal has been sent and its response has not arrived. */
  isRenewalPending(): boolean;
  endpoint(): string;
  checkTimeline(header: Header): void;
}

/**
 * Keeps one lease alive by renewing it every third of its TTL. Renewals end when
 * {@link LeaseKeepAlive.stop | stop} is called, the client is closed or the lease is lost. Create it with
 * {@link LeaseClient.keepAlive}.
 *
 * Use {@link LeaseKeepAlive.signal | signal} to stop the work that the lease protects. The object is an
 * `EventEmitter` with the events in {@link LeaseKeepAliveEvents}.
 *
 * @experimental
 */
export class LeaseKeepAlive extends Emitter<LeaseKeepAliveEvents> {
  /** The id of the lease. */
  readonly id: bigint;
  /**
   * @internal The time at which this keep-alive first knew that its lease exists, or infinity
   *   before that. It is used to detect that the lease's id has been reused by a later grant.
   */
  confirmedSinceMs = Number.POSITIVE_INFINITY;
  readonly #clock: ClientClock;
  readonly #feed: LeaseKeepAliveFeed;
  readonly #abort = new AbortController();
  #signal: AbortSignal | undefined;
  /** The time at which the server may expire the lease unless a renewal succeeds first. */
  #expiresMs: number;
  /** Safety margin, in milliseconds: the lease is reported as lost this long before the server could expire it. */
  #marginMs = 0;
  #expiryTimer: Timer | undefined;
  #isStopped = false;
  #isLost = false;
  #lastDisconnect: MetaStoreError | undefined;

  /** @internal Creates a keep-alive that reports its lease as lost at `expiresMs` unless it is renewed. */
  constructor(clock: ClientClock, id: bigint, expiresMs: number, feed: LeaseKeepAliveFeed) {
    super();
    this.id = id;
    this.#clock = clock;
    this.#feed = feed;
    this.#expiresMs = expiresMs;
    this.#arm();
  }

  /**
   * A signal that is aborted when the lease is lost. At the latest, it is aborted as soon as the server could
   * expire the lease. Its `reason` is a {@link MetaStoreError}.
   *
   * The expiry time can be unknown, for example if another client granted the lease. The signal is then
   * aborted unless the first renewal succeeds within 6 seconds.
   *
   * The signal keeps working after `stop()` and `client.close()`. `aborted` and `throwIfAborted()` check the
   * clock, so they are accurate even while the event loop is blocked.
   */
  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      this.#signal = checkOnRead(this.#abort.signal, () => this.#checkExpiry());
      // A keep-alive that was stopped earlier has received no updates, so fetch the current expiry time.
      if (!this.#isLost) this.#expiresMs = this.#feed.held() ?? this.#expiresMs;
      this.#arm();
    }
    return this.#signal;
  }

  /** @internal The time until the server could expire the lease, in milliseconds. */
  get remainingMs(): number {
    return Math.max(this.#expiresMs - this.#clock.nowMs(), 0);
  }

  /** @internal Makes the keep-alive report the lease as lost `marginMs` before the server could expire it. */
  setMargin(marginMs: number): void {
    this.#marginMs = marginMs;
    this.#arm();
  }

  /** @internal True until the keep-alive is stopped. */
  get isActive(): boolean {
    return !this.#isStopped;
  }

  /**
   * @internal True if the client must still track when the lease expires, because it is renewing the lease or
   *   the application uses the keep-alive's AbortSignal.
   */
  get isHeld(): boolean {
    return !this.#isLost && (this.isActive || this.#signal !== undefined);
  }

  /**
   * Stops renewing the lease. The lease and its keys remain until the TTL runs out or the lease is revoked.
   */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#arm();
    this.#feed.stopped();
    if (!this.#isLost) this.emitSafely("end");
  }

  /** Stops renewing the lease at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.stop();
  }

  /** @internal Records that the server has renewed the lease for `ttl` seconds, and emits `renewed`. */
  renewed(ttl: number, expiresMs: number): void {
    this.#lastDisconnect = undefined;
    this.confirmedSinceMs = Math.min(this.confirmedSinceMs, this.#clock.nowMs());
    this.#expiresMs = expiresMs;
    this.#arm();
    if (this.isActive) this.emitSafely("renewed", ttl);
  }

  /**
   * @internal Updates the lease's expiry time when the response to its grant arrives after the keep-alive has
   *   started.
   */
  granted(expiresMs: number): void {
    this.confirmedSinceMs = this.#clock.nowMs();
    // `keepAliveOnce` sets an infinite expiry time, because it has its own timeout.
    if (Number.isFinite(this.#expiresMs)) this.#expiresMs = expiresMs;
    this.#arm();
  }

  /**
   * @internal Emits `disconnected`. Called when the gRPC call that carries the renewals breaks, cannot be
   *   opened or is too slow.
   */
  interrupted(error: MetaStoreError): void {
    if (this.#isStopped) return;
    this.#lastDisconnect = error;
    this.emitSafely("disconnected", error);
  }

  /** @internal Reports that the lease has ended or can no longer be assumed to exist. */
  lose(error: MetaStoreError): void {
    if (this.#isLost) return;
    this.#isLost = true;
    const wasActive = !this.#isStopped;
    this.stop();
    this.#abort.abort(error);
    if (!wasActive) return;
    this.emitSafely("lost", error);
    this.emitSafely("end");
  }

  /** @internal Reports the lease as lost if a response is from another timeline than the lease. */
  checkTimeline(header: Header): void {
    if (!this.#isLost) this.#feed.checkTimeline(header);
  }

  /** @internal Reports that the server has no such lease. */
  loseNotFound(): void {
    this.#expiresMs = Math.min(this.#expiresMs, this.#clock.nowMs());
    this.lose(this.#error(errorTable.leaseNotFound.grpc, errorTable.leaseNotFound.text));
  }

  /** @internal Reports the lease as lost because no renewal succeeded in time. */
  expire(text = "the lease could not be renewed within its TTL"): void {
    const outcome = this.#feed.isRenewalPending() ? "unknown" : "not-applied";
    this.lose(this.#lastDisconnect ?? this.#error(grpcCode.deadlineExceeded, text, outcome));
  }

  #checkExpiry(): void {
    if (!this.#isLost && this.remainingMs <= this.#marginMs) this.expire();
  }

  /**
   * Sets the lease's expiry timer. A TTL can be 285 years but a timer only 25 days, so the timer re-arms
   * itself. After `stop()`, the timer no longer keeps the process alive.
   */
  #arm(): void {
    this.#expiryTimer?.cancel();
    if (!this.isHeld) return;
    const leftMs = Math.max(this.remainingMs - this.#marginMs, 0);
    const check = (): void => {
      this.#checkExpiry();
      this.#arm();
    };
    this.#expiryTimer = this.#clock.after(Math.ceil(leftMs), check, { isUnref: this.#isStopped });
  }

  #error(grpc: number, message: string, outcome: Outcome = "not-applied"): MetaStoreError {
    return new MetaStoreError({
      grpc,
      message,
      outcome,
      endpoint: this.#feed.endpoint(),
    });
  }
}
