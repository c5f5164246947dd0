/** The object that `client.lease()` returns: a lease that is kept alive. Locks and sessions build on it. */

import { brand } from "../../lib/brand.ts";
import { EMPTY } from "../../lib/bytes.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import type { Timer } from "../clock.ts";
import { closedError, closedText, inContext, type MetaStoreError } from "../errors.ts";
import { allKeys } from "../kv/key.ts";
import type { Header } from "../kv/key-value.ts";
import type { LeaseKeepAlive } from "../lease/keep-alive.ts";
import { NO_OPERATION } from "../options.ts";
import { Scope } from "../scope.ts";
import { checkOnRead, onAbort } from "../transport/abort.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { isLeaseNotFound, LeaseLostError, type Loss } from "./errors.ts";
import { duringElection, retry, whileTemporary, withAnySignal } from "./retry.ts";

/** Options for the lease of {@link Namespace.lease}, a session, a lock or a campaign. */
export interface LeaseOptions {
  /**
   * The time to live in whole seconds. If the process dies, its keys are deleted after about this time. The
   * server enforces a minimum, which is 2 by default.
   *
   * @defaultValue `10`
   */
  readonly ttl?: number | undefined;
  /**
   * The safety margin, in milliseconds. If renewals fail, the signal is aborted this long before the server
   * could expire the lease. The margin must cover late timers, a clock that runs slower than the server's, and
   * the time that the application needs to stop. It can be at most half of the TTL.
   *
   * {@link MetaStoreClient.close} waits this long for the application to release a lock or revoke a lease. If the
   * option is not set, it waits at most the client's `timeoutMs` for a lock, and not at all for a lease.
   *
   * @defaultValue A tenth of the TTL
   */
  readonly marginMs?: number | undefined;
}

const defaultTtl = 10;

export const leaseOptionKinds: OptionKinds<LeaseOptions> = {
  ttl: kinds.seconds,
  marginMs: kinds.atLeast0,
};

/**
 * Throws a TypeError if `marginMs`, the safety margin before a lease expires, is more than half of the lease's TTL. Warns about a TTL that
 * looks like milliseconds, because that mistake would show only when a holder crashes.
 */
export function checkTtl(call: string, { ttl = defaultTtl, marginMs = 0 }: LeaseOptions): void {
  if (ttl % 1_000 === 0) {
    process.emitWarning(
      `${call}: ttl is in seconds, so ${ttl} means ${(ttl / 3_600).toFixed(1)} hours for which the keys of a crashed process remain; if you meant milliseconds, pass ${ttl / 1_000}`,
    );
  }
  if (marginMs > ttl * 500) {
    throw new TypeError(
      `${call}: marginMs must be at most half of the TTL (${ttl * 500} ms), not ${marginMs}; raise ttl or lower marginMs`,
    );
  }
}

/** Validates the options of `client.lease()` and grants the lease. */
export async function openLease(scope: Scope, options: LeaseOptions): Promise<Lease> {
  checkOptions("lease", options, leaseOptionKinds);
  checkTtl("lease", options);
  return scope.run("lease", allKeys, async () => {
    const lease = await retry(scope.clock, duringElection(scope.clock), scope.closing, () =>
      grantLease(scope, options),
    );
    lease.signal.throwIfAborted();
    if (options.marginMs === undefined) return lease;
    // The lease is revoked only after the last holder, because the callback of a lock may still be using it.
    const endDelay = lease.delayClose(scope, () => endDelay());
    onAbort(lease.lost, endDelay);
    return lease;
  });
}

/**
 * Grants a lease and starts to renew it. The lease is already lost if the response took almost as long as the
 * TTL. Repeating a failed grant is harmless, because a lease without keys has no effect and expires.
 */
export async function grantLease(scope: Scope, options: LeaseOptions, cancel?: AbortSignal): Promise<Lease> {
  const { id, ttl } = await withAnySignal([scope.closing, cancel], (signal) =>
    scope.leases.grant(options.ttl ?? defaultTtl, { signal }),
  );
  if (!scope.closing.aborted) return new Lease(scope, id, ttl, options.marginMs);
  scope.leases.revoke(id).catch(() => undefined);
  throw closedError();
}

/**
 * A lease that is renewed until it is revoked or lost. Create it with {@link Namespace.lease}. Closing the
 * client revokes it. To attach a key, pass it as the option `lease` of a put.
 *
 * A lease is also lost when the cluster begins a new timeline, as after a restore. A lost lease stays lost. To have keys written again with a new lease, use a {@link Session}.
 */
export class Lease implements AsyncDisposable {
  /** The id of the lease. */
  readonly id: bigint;
  /** The granted TTL in seconds, which can be longer than the requested one. */
  readonly ttl: number;
  /**
   * A signal that is aborted when the lease is revoked or lost, with a {@link LeaseLostError} as its `reason`.
   * If renewals fail, it is aborted {@link LeaseOptions.marginMs | marginMs} before the server could expire
   * the lease. If another client revokes the lease, it is aborted by the next renewal. It is also aborted when the
   * client begins to close.
   *
   * `aborted` and `throwIfAborted()` check the clock, so they are accurate even while the event loop is blocked.
   */
  readonly signal: AbortSignal;
  /** @internal Tracks the keys that locks and election campaigns have created with this lease. */
  readonly queueKeys: QueueKeys;
  /** @internal Aborted when the lease is revoked or lost. Unlike `signal`, it ignores that the client begins to close. */
  readonly lost: AbortSignal;
  /** @internal Why the lease was revoked or lost. Undefined until then. */
  loss: Loss | undefined;
  /** Time for which a graceful close waits for the application to stop using the lease, in milliseconds. */
  readonly #closeDelayMs: number;
  readonly #scope: Scope;
  readonly #keepAlive: LeaseKeepAlive;
  readonly #abort = new AbortController();
  readonly #stopListening: () => void;
  #revocation: Promise<void> | undefined;

  /** @internal Starts to renew a lease that the server has just granted. Applications call `client.lease()` instead. */
  constructor(scope: Scope, id: bigint, ttl: number, marginMs: number | undefined) {
    this.id = id;
    this.ttl = ttl;
    this.#scope = scope;
    this.#keepAlive = scope.leases.keepAlive(id);
    const defaultMarginMs = ttl * 100;
    this.#keepAlive.setMargin(marginMs ?? defaultMarginMs);
    this.#closeDelayMs = marginMs ?? Math.min(defaultMarginMs, scope.parts.timeoutMs);
    this.#stopListening = onAbort(scope.closing, () => {
      this.#abortSignal({ message: `the lease ${id.toString(16)} is being given up: ${closedText}` });
      scope.parts.inFlight.holders.whenNone(() => void this.revoke());
    });
    const lost = this.#keepAlive.signal;
    this.lost = lost;
    // Reading the keep-alive's signal checks the clock, and runs the listener below if the time is up.
    this.signal = checkOnRead(this.#abort.signal, () => void lost.aborted);
    onAbort(lost, () => this.#lose(lost.reason));
    if (lost.aborted) this.#lose(lost.reason);
    this.queueKeys = new QueueKeys(new Scope(scope.parts, EMPTY), id);
    this.afterReconnection(() => this.queueKeys.deleteReleased(this.signal));
  }

  /**
   * The time until the server could expire the lease, in milliseconds. The safety margin is not subtracted, so
   * this keeps counting down after the signal was aborted. It is 0 once the lease is known to have ended.
   */
  get remainingMs(): number {
    return this.#keepAlive.remainingMs;
  }

  /**
   * Aborts the signal and then revokes the lease, which deletes its keys. Further calls only wait for the first.
   *
   * @throws {@link MetaStoreError} if the lease was still valid and the server did not confirm the revocation.
   *   The lease is no longer renewed, so it expires by itself.
   */
  revoke(): Promise<void> {
    if (this.#revocation !== undefined) return this.#revocation;
    const wasLost = this.lost.aborted;
    // The revocation is recorded before the signal is aborted, because a listener may call this method again.
    const revocation = this.#sendRevoke(wasLost);
    this.#revocation = revocation.catch(() => undefined);
    this.abandon(this.#scope.closing.aborted ? closedText : "it was revoked");
    return revocation;
  }

  /** Revokes the lease at the end of an `await using` block. See {@link Lease.revoke | revoke}. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  /** @internal Sends a request that needs the lease. Rejects with a LeaseLostError if the lease is lost. */
  async use<T>(operation: string, key: string, request: () => Promise<T>): Promise<T> {
    if (this.loss === undefined && !this.lost.aborted) {
      try {
        return await request();
      } catch (error) {
        if (!isLeaseNotFound(error)) throw error;
        this.#keepAlive.loseNotFound();
      }
    }
    throw new LeaseLostError(operation, key, this.loss!);
  }

  /** @internal Returns `result`. If it is from a new timeline, first reports the lease as lost, before a renewal would. */
  checkTimeline<Result extends { readonly header: Header }>(result: Result): Result {
    this.#keepAlive.checkTimeline(result.header);
    return result;
  }

  /**
   * @internal Calls `repair` after the first successful renewal that follows a lost connection. This lets the
   * caller correct its keys, in case etcd, which has no timelines, was restored during the outage. Temporary
   * failures of `repair` are retried while the lease is held.
   */
  afterReconnection(repair: () => Promise<void>, onRetry?: (error: MetaStoreError) => void): void {
    let wasDisconnected = false;
    this.#keepAlive.on("disconnected", () => {
      wasDisconnected = true;
    });
    this.#keepAlive.on("renewed", () => {
      if (wasDisconnected)
        retry(this.#scope.clock, whileTemporary, this.signal, repair, onRetry).catch(() => undefined);
      wasDisconnected = false;
    });
  }

  /**
   * @internal Makes the graceful close of a client wait until the returned function is called. If that has not
   * happened within the margin, calls `onOverdue`.
   */
  delayClose({ clock, closing, parts }: Scope, onOverdue: () => void): () => void {
    const removeHolder = parts.inFlight.holders.add();
    let timer: Timer | undefined;
    const stopListening = onAbort(closing, () => {
      timer = clock.after(this.#closeDelayMs, onOverdue);
    });
    return () => {
      stopListening();
      timer?.cancel();
      removeHolder();
    };
  }

  /**
   * @internal Runs the callback of a lock. If the lease's client begins to close, calls `onClosing` and keeps the lease
   * until the callback has returned. That client can be another one than the lock's.
   */
  runCallback<T>(callback: () => Promise<T>, onClosing: () => void): Promise<T> {
    const { closing, parts } = this.#scope;
    const stopListening = onAbort(closing, onClosing);
    if (closing.aborted) onClosing();
    return parts.inFlight.holders.runCallback(callback).finally(stopListening);
  }

  /** @internal Aborts the signal and stops the renewals, so that the lease expires unless it is revoked. */
  abandon(why: string, cause?: unknown): void {
    if (this.loss !== undefined) return;
    this.loss = { message: `the lease ${this.id.toString(16)} is no longer held: ${why}`, cause };
    this.#stopListening();
    this.#abortSignal(this.loss);
    this.#keepAlive.lose(this.#abort.signal.reason);
  }

  #abortSignal(loss: Loss): void {
    this.#abort.abort(new LeaseLostError("lease", undefined, loss));
  }

  #lose(cause: MetaStoreError): void {
    const why = isLeaseNotFound(cause)
      ? "it has expired or was revoked"
      : `renewing it failed (${cause.message})`;
    this.abandon(why, cause);
  }

  /**
   * Asks the server to revoke the lease. The request is sent asynchronously, after the caller has returned.
   */
  async #sendRevoke(wasLost: boolean): Promise<void> {
    const { clock, leases, closing } = this.#scope;
    try {
      await retry(clock, wasLost ? () => false : duringElection(clock), closing, () =>
        leases.revoke(this.id),
      );
    } catch (error) {
      if (!isLeaseNotFound(error)) {
        if (wasLost || closing.aborted) return;
        throw inContext(error, "lease.revoke", () => "");
      }
    }
    this.#keepAlive.loseNotFound();
  }
}
brand(Lease, "Lease");

/**
 * Names and tracks the keys of the locks and elections that share a lease which the application supplied.
 *
 * A restore of etcd can bring back the key of a lock that was already released. That key would block other clients for as
 * long as the lease is renewed. Each key therefore has the form `NAME/LEASE_ID-RANDOM-COUNTER`, which
 * distinguishes it from the application's own keys on the lease. After a reconnection, the client deletes the keys
 * of this form that it no longer uses.
 */
class QueueKeys {
  readonly #scope: Scope;
  readonly #leaseId: bigint;
  /**
   * The text `LEASE_ID-RANDOM-`, which identifies the lock and election keys that this object has named. Undefined
   * until it names the first key.
   */
  #stem: string | undefined;
  /** The last path segment of each lock or election key that uses this lease and has not been released. */
  readonly #inUse = new Set<string>();
  #count = 0;

  /**
   * Creates the tracker for the lock and election keys of one lease.
   *
   * @param scope - Makes the KV and lease calls. It must add no key prefix, because the lease's keys can have any
   *   prefix.
   */
  constructor(scope: Scope, leaseId: bigint) {
    this.#scope = scope;
    this.#leaseId = leaseId;
  }

  /** Generates a unique last path segment for a new lock or election key, and records it as in use. */
  reserve(): string {
    this.#stem ??= `${this.#leaseId.toString(16)}-${secretBytes(4).toString("hex")}-`;
    this.#count += 1;
    const segment = `${this.#stem}${this.#count}`;
    this.#inUse.add(segment);
    return segment;
  }

  /**
   * Marks a lock or election key as released. If a restore from a backup brings the key back, the client deletes
   * it.
   */
  release(key: string): void {
    this.#inUse.delete(lastSegment(key));
  }

  /**
   * Deletes the lock and election keys that this client has released but that are still attached to the
   * lease, for example after a restore from a backup.
   */
  async deleteReleased(signal: AbortSignal): Promise<void> {
    if (this.#stem === undefined) return;
    const status = await this.#scope.leases.timeToLive(this.#leaseId, { keys: true, signal });
    for (const key of status?.keys ?? []) {
      const segment = lastSegment(key.toString());
      if (segment.startsWith(this.#stem) && !this.#inUse.has(segment))
        await this.#scope.kv.delete(key, { signal, operation: NO_OPERATION });
    }
  }
}

function lastSegment(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1);
}
