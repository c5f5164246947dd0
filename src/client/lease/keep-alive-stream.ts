/**
 * Renews all leases of a client over one LeaseKeepAlive stream, and tracks the earliest time at which each of
 * them can expire. All times come from the client's clock.
 */

import {
  decodeLeaseKeepAliveResponse,
  encodeLeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
} from "../../codec/index.ts";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import type { ClientClock, Timer } from "../clock.ts";
import { discontinuityError, MetaStoreError } from "../errors.ts";
import type { Header } from "../kv/key-value.ts";
import { CallFailure } from "../transport/call-failure.ts";
import { withTimeline } from "../transport/connection.ts";
import type { ResumingStream, StreamHandlers } from "../transport/resuming-stream.ts";
import { LeaseKeepAlive } from "./keep-alive.ts";

/**
 * Default time allowed for the first renewal of a lease whose TTL is unknown, in milliseconds. The lease is
 * considered lost after that.
 */
const firstRenewalMsMax = 6_000;
/**
 * Maximum time to wait for the response to a lease renewal, in milliseconds. After that, the renewal is sent
 * again, to another member if possible.
 */
const renewalTimeoutMsMax = 5_000;
/** Maximum number of idle leases (those without a running keep-alive) whose expiry time the client caches. */
const grantsRemembered = 1_000;

/** What the client tracks in order to renew one lease, such as its TTL, its expiry time and the renewals sent. */
interface Lease {
  readonly id: bigint;
  /**
   * The keep-alive objects that the application has created for this lease. A stopped keep-alive is kept if
   * the application uses its AbortSignal, because that signal must still fire when the lease is lost.
   */
  readonly keepAlives: Set<LeaseKeepAlive>;
  /**
   * The lease's TTL, in milliseconds. It is undefined until a renewal succeeds if the client does not
   * remember granting the lease, or if the lease appears to have expired.
   */
  ttlMs: number | undefined;
  /**
   * Earliest time at which the server may expire the lease. If the client does not remember granting the
   * lease, this is undefined until a renewal succeeds.
   */
  expiresMs: number | undefined;
  /** True if a keep-alive is waiting for the response to a renewal. */
  isRenewalPending: boolean;
  /** Time at which the client last sent a renewal request for this lease. */
  sentMs: number;
  /**
   * Number of renewal requests sent for this lease. Renewals are numbered from 1, so this is also the number
   * of the latest one.
   */
  renewalsSent: number;
  /**
   * Sequence number of the newest renewal request whose response is no longer needed. Responses up to this number
   * are ignored, so that a late one cannot overwrite newer information about the lease.
   */
  outdated: number;
  /**
   * The time at which this client last requested, and was granted, a lease with this id. Ids can be reused, so a
   * keep-alive that was running before that time belongs to an older lease.
   */
  grantedMs: number;
  /** The header of the grant or of the first renewal. The lease ends with that header's timeline. */
  header: Header | undefined;
  timer: Timer | undefined;
}

/** A lease renewal request that has been sent to a server. */
interface Renewal {
  readonly lease: Lease;
  /** Sequence number of this request among the renewal requests for the same lease, starting at 1. */
  readonly number: number;
  /** Time at which the lease renewal request was sent. */
  readonly sentMs: number;
}

/** Multiplexes all keep-alives of a client on one LeaseKeepAlive call. */
export class KeepAliveStream {
  readonly #clock: ClientClock;
  readonly #openStream: (handlers: StreamHandlers) => ResumingStream;
  /** Leases that have an active keep-alive. */
  readonly #active = new Map<bigint, Lease>();
  readonly #granted = new Map<bigint, Lease>();
  /**
   * The lease renewals that await a response on the current gRPC call, including those of leases that are no
   * longer kept alive. Responses for the same lease arrive in request order, even through a proxy, so each
   * can be matched to its request.
   */
  #pending: Renewal[] = [];
  /**
   * Maximum number of lease renewals in flight, normally unlimited. A "permission denied" error does not name the
   * lease, so the client then lowers the limit to 1 to identify it. Each response doubles the limit.
   */
  #pendingMax = Number.POSITIVE_INFINITY;
  /**
   * True if a lease renewal has been sent since the keep-alive stream was last rejected. If none has, a
   * "permission denied" error concerns the whole stream and not one lease.
   */
  #hasSentRenewal = false;
  /** Leases whose renewal has not been sent yet, because too many other renewals await a response. */
  readonly #waiting = new Set<Lease>();
  #stream: ResumingStream | undefined;

  constructor(clock: ClientClock, openStream: (handlers: StreamHandlers) => ResumingStream) {
    this.#clock = clock;
    this.#openStream = openStream;
  }

  /**
   * Records that this client was granted a lease with a TTL of `ttl` seconds. `sentMs` is the time at which
   * it sent the grant request.
   */
  granted(id: bigint, ttl: number, sentMs: number, header?: Header): void {
    const lease = this.#known(id) ?? unknownLease(id);
    lease.header = header;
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
    lease.expiresMs = this.#clock.nowMs();
    for (const keepAlive of [...lease.keepAlives]) keepAlive.loseNotFound();
  }

  /**
   * Starts a keep-alive for a lease.
   *
   * @param expiresMs - Time at which the keep-alive fails unless the lease is renewed. Defaults to the
   *   earliest time at which the lease may expire, or to 6 seconds from now if its TTL is unknown.
   */
  keep(id: bigint, expiresMs?: number): LeaseKeepAlive {
    const lease = this.#active.get(id) ?? this.#recall(id);
    const knownMs = lease.ttlMs === undefined ? undefined : lease.expiresMs;
    const endMs = expiresMs ?? knownMs ?? this.#clock.nowMs() + firstRenewalMsMax;
    const keepAlive = new LeaseKeepAlive(this.#clock, id, endMs, {
      stopped: () => this.#stopped(lease, keepAlive),
      held: () => {
        lease.keepAlives.add(keepAlive);
        return keepAlive.confirmedSinceMs < lease.grantedMs ? lease.grantedMs : lease.expiresMs;
      },
      isRenewalPending: () => lease.isRenewalPending,
      endpoint: () => this.#stream?.endpoint ?? "",
      checkTimeline: (header) => this.#checkTimeline(lease, header),
    });
    if (lease.ttlMs !== undefined) keepAlive.confirmedSinceMs = this.#clock.nowMs();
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
      onMessage: (message, timelineId) => this.#receive(message, timelineId, this.#pending),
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
   * Handles an error that ends the LeaseKeepAlive stream, which all leases share. Most errors stop every
   * keep-alive. A "permission denied" error for a renewal stops only the keep-alives of that lease. If
   * several leases could be the cause, the client retries their renewals one at a time.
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
   * Sends a lease renewal, or queues it if too many are pending. Does nothing while the keep-alive stream is
   * disconnected, because all leases are renewed when it reconnects.
   */
  #renew(lease: Lease): void {
    lease.timer?.cancel();
    if (!this.#stream?.isOpen) return;
    if (this.#pending.length >= this.#pendingMax) {
      this.#waiting.add(lease);
      return;
    }
    this.#hasSentRenewal = true;
    lease.isRenewalPending = true;
    lease.sentMs = this.#clock.nowMs();
    this.#pending.push({ lease, number: ++lease.renewalsSent, sentMs: lease.sentMs });
    this.#stream.send(encodeLeaseKeepAliveRequest({ id: lease.id }));
    const timeoutMs = Math.min((lease.ttlMs ?? firstRenewalMsMax) / 3, renewalTimeoutMsMax);
    lease.timer = this.#clock.after(timeoutMs, () => this.#renewElsewhere(lease));
  }

  /**
   * Sends an overdue lease renewal again, to another member if possible. The earlier request is not
   * cancelled, because the other member may be just as slow. The first response is used.
   */
  #renewElsewhere(lease: Lease): void {
    if (!this.#stream?.isMovable) {
      this.#renew(lease);
      return;
    }
    // The old call carries further renewals until the new call is open, which then starts a new list.
    const pending = this.#pending;
    const failure = new CallFailure(
      grpcCode.unavailable,
      "the server did not respond to a lease renewal in time",
      true,
    );
    this.#stream.failOver(failure, (message, timelineId) => this.#receive(message, timelineId, pending));
  }

  /**
   * Decodes a keep-alive response and matches it to its renewal request. Then sends the renewals that were
   * held back because too many were pending.
   *
   * @param pending - The renewals that await a response on the gRPC call that delivered the message.
   */
  #receive(message: Buffer, timelineId: string | undefined, pending: Renewal[]): void {
    let response: LeaseKeepAliveResponse;
    try {
      response = withTimeline(decodeLeaseKeepAliveResponse(message), timelineId);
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
    this.#handleResponse(renewal!, response);
    this.#pendingMax *= 2;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const lease of waiting) this.#renew(lease);
  }

  /**
   * Updates a lease and its keep-alives with the response to a renewal, and schedules the next renewal.
   * A TTL of zero or less means that the lease does not exist.
   */
  #handleResponse({ lease, number, sentMs }: Renewal, { header, ttl }: LeaseKeepAliveResponse): void {
    const { id } = lease;
    if (lease !== this.#known(id) || number <= lease.outdated) return;
    lease.outdated = number;
    if (!this.#checkTimeline(lease, header)) return;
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
      lease.timer?.cancel();
      // The renewal interval is counted from the latest request, not from its response. Otherwise slow
      // responses would make renewals too infrequent.
      const waitMs = lease.sentMs + lease.ttlMs / 3 - this.#clock.nowMs();
      lease.timer = this.#clock.after(Math.max(waitMs, 0), () => this.#renew(lease));
    }
    for (const keepAlive of [...lease.keepAlives]) keepAlive.renewed(ttl, lease.expiresMs);
  }

  /**
   * Returns true if a response is from the timeline of a lease. Otherwise reports the lease as lost, because its id may
   * now belong to another lease, and its keys may be missing or may have been taken over in between.
   */
  #checkTimeline(lease: Lease, header: Header | undefined): boolean {
    lease.header ??= header;
    const error = discontinuityError(lease.header, header, this.#stream?.endpoint);
    if (error === undefined) return true;
    // The application may start another keep-alive for the id, which then belongs to the new timeline.
    lease.header = undefined;
    lease.outdated = lease.renewalsSent;
    for (const keepAlive of [...lease.keepAlives]) keepAlive.lose(error);
    return false;
  }

  /**
   * Calls `fn` for every keep-alive object of the leases being renewed. It iterates over a copy, because the
   * application's event listeners may stop or start keep-alives meanwhile.
   */
  #forEach(fn: (keepAlive: LeaseKeepAlive) => void): void {
    for (const keepAlive of [...this.#active.values()].flatMap(({ keepAlives }) => [...keepAlives]))
      fn(keepAlive);
  }

  #stopped(lease: Lease, keepAlive: LeaseKeepAlive): void {
    if (!keepAlive.isHeld) lease.keepAlives.delete(keepAlive);
    if ([...lease.keepAlives].some(({ isActive }) => isActive)) return;
    lease.timer?.cancel();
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

  /**
   * Remembers the TTL and expiry time of a lease that the client is not renewing, in case a keep-alive is
   * started later.
   */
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
    const isExpired = expiresMs !== undefined && expiresMs <= this.#clock.nowMs();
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
    header: undefined,
    timer: undefined,
  };
}
