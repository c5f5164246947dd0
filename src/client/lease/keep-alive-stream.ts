/**
 * Renews all leases of a client over one LeaseKeepAlive stream, and tracks the earliest time at which each of
 * them can expire. All times are `performance.now()` values.
 */

import {
  decodeLeaseKeepAliveResponse,
  encodeLeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
} from "../../codec/index.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";
import { CallFailure } from "../transport/call-failure.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";
import { LeaseKeepAlive } from "./keep-alive.ts";

/**
 * Maximum time for the first renewal of a lease whose TTL is unknown, in milliseconds. The lease is
 * considered lost after that.
 */
const firstRenewalMsMax = 6_000;
/**
 * Maximum time to wait for the response to a renewal before it is also sent to another member, in
 * milliseconds.
 */
const renewalTimeoutMsMax = 5_000;
/** Maximum number of leases without an active keep-alive whose expiry time is remembered. */
const grantsRemembered = 1_000;

/** The client's state for one lease. */
interface Lease {
  readonly id: bigint;
  /**
   * The lease's keep-alives. A stopped keep-alive stays here if its AbortSignal is in use, because a later
   * renewal or revocation still affects that signal.
   */
  readonly keepAlives: Set<LeaseKeepAlive>;
  /**
   * The lease's TTL, in milliseconds. Undefined until the first renewal if another client granted the lease
   * or its known expiry time has passed.
   */
  ttlMs: number | undefined;
  /**
   * Earliest time at which the server may expire the lease. Undefined until the first renewal if another
   * client granted it.
   */
  expiresMs: number | undefined;
  /** True if a keep-alive is waiting for the response to a renewal. */
  isRenewalPending: boolean;
  /** Time at which the latest renewal was sent. */
  sentMs: number;
  /** Number of renewals sent for this lease, which is also the sequence number of the latest renewal. */
  renewalsSent: number;
  /**
   * Responses to renewals up to this sequence number are ignored, because a later renewal has completed or
   * the lease has since been revoked or granted again.
   */
  outdated: number;
  /**
   * Time at which this client last sent a grant for this id. Any earlier lease with the same id has ended.
   */
  grantedMs: number;
  timer: NodeJS.Timeout | undefined;
}

/** A renewal request that has been sent. */
interface Renewal {
  readonly lease: Lease;
  /** Sequence number among the renewals of the lease, starting at 1. */
  readonly number: number;
  /** Time at which the request was sent. */
  readonly sentMs: number;
}

/** Multiplexes all keep-alives of a client on one LeaseKeepAlive call. */
export class KeepAliveStream {
  readonly #openStream: (handlers: StreamHandlers) => ResumingStream;
  /** Leases that have an active keep-alive. */
  readonly #active = new Map<bigint, Lease>();
  readonly #granted = new Map<bigint, Lease>();
  /**
   * Pending renewals on the current call, including those of leases that are no longer kept alive. A server
   * responds in order, and a proxy in order for each lease, so every response can be matched to its request.
   */
  #pending: Renewal[] = [];
  /**
   * Maximum number of pending renewals. The limit is lowered to find the lease that made the server reject
   * the call.
   */
  #pendingMax = Number.POSITIVE_INFINITY;
  /**
   * True if a renewal was sent since the server last rejected the keep-alive call. Otherwise a rejection
   * cannot be about a particular lease.
   */
  #hasSentRenewal = false;
  /** Leases whose renewal is delayed because too many renewals are pending. */
  readonly #waiting = new Set<Lease>();
  #stream: ResumingStream | undefined;

  constructor(openStream: (handlers: StreamHandlers) => ResumingStream) {
    this.#openStream = openStream;
  }

  /** Records that a lease was granted for `ttl` seconds by a request that was sent at `sentMs`. */
  granted(id: bigint, ttl: number, sentMs: number): void {
    const lease = this.#known(id) ?? unknownLease(id);
    lease.grantedMs = sentMs;
    lease.outdated = lease.renewalsSent;
    lease.ttlMs = ttl * 1_000;
    lease.expiresMs = sentMs + lease.ttlMs;
    if (!this.#active.has(id)) this.#remember(lease);
    for (const keepAlive of [...lease.keepAlives]) {
      if (keepAlive.confirmedSinceMs < sentMs) keepAlive.loseNotFound();
      else keepAlive.granted(lease.expiresMs);
    }
    // Renew immediately for keep-alives that were started while the grant was in flight.
    if (this.#active.has(id)) this.#renew(lease);
  }

  /** Records that a lease was revoked or no longer exists. */
  revoked(id: bigint): void {
    const lease = this.#known(id);
    if (lease === undefined) return;
    lease.outdated = lease.renewalsSent;
    lease.expiresMs = performance.now();
    for (const keepAlive of [...lease.keepAlives]) keepAlive.loseNotFound();
  }

  /**
   * Starts a keep-alive for a lease.
   *
   * @param expiresMs - Time at which the keep-alive fails unless the lease is renewed. Defaults to the
   *   earliest time at which the lease may expire.
   */
  keep(id: bigint, expiresMs?: number): LeaseKeepAlive {
    const lease = this.#active.get(id) ?? this.#recall(id);
    const knownMs = lease.ttlMs === undefined ? undefined : lease.expiresMs;
    const endMs = expiresMs ?? knownMs ?? performance.now() + firstRenewalMsMax;
    const keepAlive = new LeaseKeepAlive(id, endMs, {
      stopped: () => this.#stopped(lease, keepAlive),
      held: () => {
        lease.keepAlives.add(keepAlive);
        return keepAlive.confirmedSinceMs < lease.grantedMs ? lease.grantedMs : lease.expiresMs;
      },
      isRenewalPending: () => lease.isRenewalPending,
      endpoint: () => this.#stream?.endpoint ?? "",
    });
    if (lease.ttlMs !== undefined) keepAlive.confirmedSinceMs = performance.now();
    lease.keepAlives.add(keepAlive);
    this.#active.set(id, lease);
    this.#stream ??= this.#open();
    // A renewal that is already pending serves this keep-alive too.
    if (!lease.isRenewalPending) this.#renew(lease);
    return keepAlive;
  }

  close(): void {
    this.#forEach((keepAlive) => keepAlive.stop());
  }

  #open(): ResumingStream {
    return this.#openStream({
      isWriting: true,
      onOpen: () => {
        // Start with the renewals that were pending on the previous call, because one of them may have caused
        // its rejection.
        const ids = new Set([...this.#pending.map(({ lease }) => lease.id), ...this.#active.keys()]);
        this.#pending = [];
        this.#waiting.clear();
        for (const id of ids) {
          const lease = this.#active.get(id);
          if (lease !== undefined) this.#renew(lease);
        }
      },
      onMessage: (message) => this.#receive(message, this.#pending),
      onLost: (error) => this.#forEach((each) => each.interrupted(error)),
      onHalt: (error) => {
        // Clear the stream first, because a "lost" listener that starts a new keep-alive needs a new call.
        this.#stream = undefined;
        this.#handleRejection(error);
        if (this.#active.size > 0) this.#stream ??= this.#open();
      },
    });
  }

  /**
   * Handles a rejection of the whole call. The server ends the call if a single lease has a key that the user
   * may not write. If several leases could be the cause, the next call starts with one pending renewal and
   * doubles that limit with each response, until the lease is identified.
   */
  #handleRejection(error: MetaStoreError): void {
    const [suspect, ...others] = new Set(this.#pending.map(({ lease }) => lease.id));
    const isAboutOne = error.code === "PERMISSION_DENIED" && this.#hasSentRenewal;
    this.#hasSentRenewal = false;
    if (!isAboutOne || suspect === undefined) {
      this.#forEach((keepAlive) => keepAlive.lose(error));
    } else if (others.length > 0) {
      this.#pendingMax = 1;
    } else {
      for (const keepAlive of [...(this.#active.get(suspect)?.keepAlives ?? [])]) keepAlive.lose(error);
    }
  }

  /**
   * Sends a renewal. Does nothing if no call is open, because the next call renews every lease when it opens.
   */
  #renew(lease: Lease): void {
    clearTimeout(lease.timer);
    if (!this.#stream?.isOpen) return;
    if (this.#pending.length >= this.#pendingMax) {
      this.#waiting.add(lease);
      return;
    }
    this.#hasSentRenewal = true;
    lease.isRenewalPending = true;
    lease.sentMs = performance.now();
    this.#pending.push({ lease, number: ++lease.renewalsSent, sentMs: lease.sentMs });
    this.#stream.send(encodeLeaseKeepAliveRequest({ id: lease.id }));
    const timeoutMs = Math.min((lease.ttlMs ?? firstRenewalMsMax) / 3, renewalTimeoutMsMax);
    lease.timer = setTimeout(() => this.#renewElsewhere(lease), timeoutMs);
  }

  /**
   * Retries an overdue renewal on another member. The earlier request stays open and the first response is
   * used, because all members may be slow.
   */
  #renewElsewhere(lease: Lease): void {
    if (!this.#stream?.isMovable) {
      this.#renew(lease);
      return;
    }
    const pending = this.#pending;
    this.#pending = [];
    const failure = new CallFailure(
      grpcCode.unavailable,
      "the server did not respond to a lease renewal in time",
      true,
    );
    this.#stream.failOver(failure, (message) => this.#receive(message, pending));
  }

  /**
   * Decodes a keep-alive response, matches it to its renewal, and sends any renewals that were delayed.
   *
   * @param pending - The pending renewals of the call on which the message arrived.
   */
  #receive(message: Buffer, pending: Renewal[]): void {
    let response: LeaseKeepAliveResponse;
    try {
      response = decodeLeaseKeepAliveResponse(message);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const failure = new MetaStoreError({
        grpc: grpcCode.internal,
        message: `cannot decode a keep-alive response: ${error.message}`,
        endpoint: this.#stream?.endpoint ?? "",
      });
      this.#forEach((keepAlive) => keepAlive.lose(failure));
      return;
    }
    const index = pending.findIndex(({ lease }) => lease.id === response.id);
    if (index === -1) return;
    const [renewal] = pending.splice(index, 1);
    // Every lease has been renewed on the current call, so the abandoned calls are no longer needed.
    if (pending === this.#pending && pending.length + this.#waiting.size === 0)
      this.#stream?.cancelAbandoned();
    this.#handleResponse(renewal!, response.ttl);
    this.#pendingMax *= 2;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const lease of waiting) this.#renew(lease);
  }

  /**
   * Updates a lease and its keep-alives with the response to a renewal, and schedules the next renewal.
   *
   * @param ttl - The TTL in seconds. Zero or less means that the lease does not exist.
   */
  #handleResponse({ lease, number, sentMs }: Renewal, ttl: number): void {
    const { id } = lease;
    if (lease !== this.#known(id) || number <= lease.outdated) return;
    lease.outdated = number;
    if (ttl <= 0) {
      this.revoked(id);
      return;
    }
    lease.ttlMs = ttl * 1_000;
    // The TTL is counted from the request, because the server may have renewed the lease at any time after
    // it.
    lease.expiresMs = sentMs + lease.ttlMs;
    if (this.#active.has(id)) {
      lease.isRenewalPending = false;
      clearTimeout(lease.timer);
      // The renewal interval is counted from the latest request, not from its response. Otherwise slow
      // responses would make renewals too infrequent.
      const waitMs = lease.sentMs + lease.ttlMs / 3 - performance.now();
      lease.timer = setTimeout(() => this.#renew(lease), Math.min(Math.max(waitMs, 0), TIMER_MS_MAX));
    }
    for (const keepAlive of [...lease.keepAlives]) keepAlive.renewed(ttl, lease.expiresMs);
  }

  /**
   * Calls `fn` for every keep-alive. It iterates over a copy, because listeners may stop and start
   * keep-alives.
   */
  #forEach(fn: (keepAlive: LeaseKeepAlive) => void): void {
    for (const keepAlive of [...this.#active.values()].flatMap(({ keepAlives }) => [...keepAlives]))
      fn(keepAlive);
  }

  #stopped(lease: Lease, keepAlive: LeaseKeepAlive): void {
    if (!keepAlive.isHeld) lease.keepAlives.delete(keepAlive);
    if ([...lease.keepAlives].some(({ isActive }) => isActive)) return;
    clearTimeout(lease.timer);
    lease.isRenewalPending = false;
    this.#waiting.delete(lease);
    this.#active.delete(lease.id);
    this.#remember(lease);
    if (this.#active.size > 0) return;
    this.#stream?.close();
    this.#stream = undefined;
  }

  #known(id: bigint): Lease | undefined {
    return this.#active.get(id) ?? this.#granted.get(id);
  }

  /** Remembers the state of a lease that has no active keep-alive. */
  #remember(lease: Lease): void {
    this.#granted.set(lease.id, lease);
    if (this.#granted.size > grantsRemembered) this.#granted.delete(this.#granted.keys().next().value!);
  }

  #recall(id: bigint): Lease {
    const lease = this.#granted.get(id);
    this.#granted.delete(id);
    if (lease === undefined) return unknownLease(id);
    const { expiresMs } = lease;
    // Another client may have renewed a lease that appears to have expired. Try to renew it, but let the
    // keep-alive's AbortSignal treat it as expired until a server confirms the renewal.
    const isExpired = expiresMs !== undefined && expiresMs <= performance.now();
    return isExpired ? { ...unknownLease(id), expiresMs } : lease;
  }
}

function unknownLease(id: bigint): Lease {
  return {
    id,
    keepAlives: new Set(),
    ttlMs: undefined,
    expiresMs: undefined,
    isRenewalPending: false,
    sentMs: 0,
    renewalsSent: 0,
    outdated: 0,
    grantedMs: 0,
    timer: undefined,
  };
}
