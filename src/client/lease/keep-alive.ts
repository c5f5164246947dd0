import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { errorTable, grpcCode } from "../../lib/errors.ts";
import { Emitter } from "../emitter.ts";
import { MetaStoreError, type Outcome } from "../errors.ts";
import { checkOnRead } from "../transport/abort.ts";

interface LeaseKeeperEvents {
  /** The server renewed the lease for so many seconds. */
  renewed: [ttl: number];
  /** The connection broke; renewals go on over another one while the TTL lasts. */
  disconnected: [error: MetaStoreError];
  /** The lease is gone, or can no longer be vouched for. */
  lost: [error: MetaStoreError];
  /** Renewals are over: by stop(), with the client, or because the lease is lost. */
  end: [];
}

/** What a keeper asks of the stream it shares. */
export interface LeaseKeeperFeed {
  stopped(): void;
  /** The signal is asked for: when the lease may end, by performance.now(); undefined when that is not known. */
  held(): number | undefined;
  /** Whether a server was asked for a renewal that it has yet to answer. */
  isAsked(): boolean;
  endpoint(): string;
}

/**
 * Keeps one lease alive by renewing it every third of its TTL until stop(). `signal` is aborted, with a MetaStoreError as
 * reason, when the lease is gone or its TTL has passed on our clock without a renewal: stop doing what the lease protects.
 */
export class LeaseKeeper extends Emitter<LeaseKeeperEvents> {
  readonly id: bigint;
  /** @internal Since when it knows that its lease is there, by performance.now(): a grant asked for after that is of another. */
  vouchesSinceMs = Number.POSITIVE_INFINITY;
  readonly #feed: LeaseKeeperFeed;
  readonly #abort = new AbortController();
  #signal: AbortSignal | undefined;
  /** When the lease may end at the server, by performance.now(). */
  #expiresMs: number;
  #expiryTimer: NodeJS.Timeout | undefined;
  #isStopped = false;
  #isLost = false;
  #lastDisconnect: MetaStoreError | undefined;

  /** @internal */
  constructor(id: bigint, expiresMs: number, feed: LeaseKeeperFeed) {
    super();
    this.id = id;
    this.#feed = feed;
    this.#expiresMs = expiresMs;
    this.#arm();
  }

  /**
   * Aborted no later than the lease may have ended, also after stop() and client.close(), and also for who blocks the event
   * loop and asks `aborted` in between.
   */
  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      this.#signal = checkOnRead(this.#abort.signal, () => this.#look());
      // It may have been stopped before, and not have heard of its lease since.
      if (!this.#isLost) this.#expiresMs = this.#feed.held() ?? this.#expiresMs;
      this.#arm();
    }
    return this.#signal;
  }

  /** @internal Whether it wants renewals. */
  get isActive(): boolean {
    return !this.#isStopped;
  }

  /** @internal Whether somebody wants to know when the lease ends, stopped or not. */
  get isHeld(): boolean {
    return !this.#isLost && (this.isActive || this.#signal !== undefined);
  }

  /** Ends the renewals; the lease lives on until its TTL passes or it is revoked. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#arm();
    this.#feed.stopped();
    if (!this.#isLost) this.tell("end");
  }

  /** @internal Called by the stream: the server renewed the lease for `ttl` seconds. */
  renewed(ttl: number, expiresMs: number): void {
    this.#lastDisconnect = undefined;
    this.vouchesSinceMs = Math.min(this.vouchesSinceMs, performance.now());
    this.#expiresMs = expiresMs;
    this.#arm();
    if (this.isActive) this.tell("renewed", ttl);
  }

  /** @internal Called by the stream: the lease was granted after this keeper was begun. */
  granted(expiresMs: number): void {
    this.vouchesSinceMs = performance.now();
    // Who waits for one renewal has a time-out of its own.
    if (Number.isFinite(this.#expiresMs)) this.#expiresMs = expiresMs;
    this.#arm();
  }

  /** @internal Called by the stream when its call breaks. */
  interrupted(error: MetaStoreError): void {
    if (this.#isStopped) return;
    this.#lastDisconnect = error;
    this.tell("disconnected", error);
  }

  /** @internal The lease is over, or nobody can say that it is not. */
  lose(error: MetaStoreError): void {
    if (this.#isLost) return;
    this.#isLost = true;
    const wasKept = !this.#isStopped;
    this.stop();
    this.#abort.abort(error);
    if (!wasKept) return;
    this.tell("lost", error);
    this.tell("end");
  }

  /** @internal The server has no such lease. */
  loseEnded(): void {
    this.lose(this.#error(errorTable.leaseNotFound.grpc, errorTable.leaseNotFound.text));
  }

  /** @internal Gives up on the lease: no renewal came in time. */
  expire(text = "the lease could not be renewed within its TTL"): void {
    const outcome = this.#feed.isAsked() ? "unknown" : "not-applied";
    this.lose(this.#lastDisconnect ?? this.#error(grpcCode.deadlineExceeded, text, outcome));
  }

  #look(): void {
    if (!this.#isLost && performance.now() >= this.#expiresMs) this.expire();
  }

  /** Leases last up to 285 years, timers 25 days. Once it is stopped the process need not wait for the end. */
  #arm(): void {
    clearTimeout(this.#expiryTimer);
    if (!this.isHeld) return;
    const leftMs = Math.max(this.#expiresMs - performance.now(), 0);
    this.#expiryTimer = setTimeout(
      () => {
        this.#look();
        this.#arm();
      },
      Math.min(Math.ceil(leftMs), TIMER_MS_MAX),
    );
    if (this.#isStopped) this.#expiryTimer.unref();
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
