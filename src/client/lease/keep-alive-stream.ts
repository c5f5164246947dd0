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
import { LeaseKeeper } from "./keep-alive.ts";

/** How long the first renewal may take before a lease that this client did not grant counts as lost: its TTL is not known. */
const firstRenewalMsMax = 6_000;
/** Longest wait for the answer to a renewal before another member is asked. */
const answerMsMax = 5_000;
/** Leases granted by this client and not kept alive that are remembered with their time. */
const grantsRemembered = 1_000;

/** What is known of a lease. */
interface Lease {
  readonly id: bigint;
  /** Also those that were stopped and have given away their signal: others may renew the lease, or revoke it. */
  readonly keepers: Set<LeaseKeeper>;
  /** undefined when others granted it, or its time was over, until it is renewed. */
  ttlMs: number | undefined;
  /** When it may end at the server, by performance.now(); undefined when others granted it, until it is renewed. */
  expiresMs: number | undefined;
  /** Whether a keeper waits for the server to renew it. */
  isAsked: boolean;
  /** When the last renewal was asked for, by performance.now(). */
  askedMs: number;
  /** How many renewals were asked for. */
  asked: number;
  /** Of so many of them the answers count no more: a later one was answered, or the lease was revoked or granted since. */
  outdated: number;
  /** When this client last asked for its grant, by performance.now(): what had its id before has ended. */
  grantedMs: number;
  timer: NodeJS.Timeout | undefined;
}

/** A renewal that was asked for. */
interface Renewal {
  readonly lease: Lease;
  /** Which of those of its lease, from 1 on. */
  readonly number: number;
  /** By performance.now(). */
  readonly askedMs: number;
}

/** All lease keepers of a client on one LeaseKeepAlive call. */
export class KeepAliveStream {
  readonly #openStream: (handlers: StreamHandlers) => ResumingStream;
  /** Those that a keeper wants renewed. */
  readonly #kept = new Map<bigint, Lease>();
  readonly #granted = new Map<bigint, Lease>();
  /**
   * What the server has yet to answer on the present call, also for leases that nobody keeps any more. It answers in order,
   * a proxy in that of each lease: so it is known which request an answer belongs to.
   */
  #unanswered: Renewal[] = [];
  /** How many renewals may be without an answer at a time. */
  #unansweredMax = Number.POSITIVE_INFINITY;
  /** Whether any was asked for since the last refusal: else it was about no lease. */
  #wasAsked = false;
  /** Those that are renewed when there is room. */
  readonly #waiting = new Set<Lease>();
  #stream: ResumingStream | undefined;

  constructor(openStream: (handlers: StreamHandlers) => ResumingStream) {
    this.#openStream = openStream;
  }

  /** A lease was granted for `ttl` seconds after `askedMs`, by performance.now(). */
  granted(id: bigint, ttl: number, askedMs: number): void {
    const lease = this.#known(id) ?? unknownLease(id);
    lease.grantedMs = askedMs;
    lease.outdated = lease.asked;
    lease.ttlMs = ttl * 1_000;
    lease.expiresMs = askedMs + lease.ttlMs;
    if (!this.#kept.has(id)) this.#remember(lease);
    for (const keeper of [...lease.keepers]) {
      if (keeper.vouchesSinceMs < askedMs) keeper.loseEnded();
      else keeper.granted(lease.expiresMs);
    }
    // For those that were begun beside the grant.
    if (this.#kept.has(id)) this.#renew(lease);
  }

  /** The lease was revoked. */
  revoked(id: bigint): void {
    const lease = this.#known(id);
    if (lease === undefined) return;
    lease.outdated = lease.asked;
    lease.expiresMs = performance.now();
    for (const keeper of [...lease.keepers]) keeper.loseEnded();
  }

  /** @param expiresMs when the keeper gives up unless the lease is renewed, by performance.now(); absent: when it may have ended */
  keep(id: bigint, expiresMs?: number): LeaseKeeper {
    const lease = this.#kept.get(id) ?? this.#recall(id);
    const knownMs = lease.ttlMs === undefined ? undefined : lease.expiresMs;
    const endMs = expiresMs ?? knownMs ?? performance.now() + firstRenewalMsMax;
    const keeper = new LeaseKeeper(id, endMs, {
      stopped: () => this.#stopped(lease, keeper),
      held: () => {
        lease.keepers.add(keeper);
        return keeper.vouchesSinceMs < lease.grantedMs ? lease.grantedMs : lease.expiresMs;
      },
      isAsked: () => lease.isAsked,
      endpoint: () => this.#stream?.endpoint ?? "",
    });
    if (lease.ttlMs !== undefined) keeper.vouchesSinceMs = performance.now();
    lease.keepers.add(keeper);
    this.#kept.set(id, lease);
    this.#stream ??= this.#open();
    // One that was asked for and is not answered yet serves this keeper too.
    if (!lease.isAsked) this.#renew(lease);
    return keeper;
  }

  close(): void {
    this.#forEach((keeper) => keeper.stop());
  }

  #open(): ResumingStream {
    return this.#openStream({
      isWriting: true,
      onOpen: () => {
        // First those that the last call did not answer: one of them may have ended it.
        const ids = new Set([...this.#unanswered.map(({ lease }) => lease.id), ...this.#kept.keys()]);
        this.#unanswered = [];
        this.#waiting.clear();
        for (const id of ids) {
          const lease = this.#kept.get(id);
          if (lease !== undefined) this.#renew(lease);
        }
      },
      onMessage: (message) => this.#receive(message, this.#unanswered),
      onLost: (error) => this.#forEach((each) => each.interrupted(error)),
      onHalt: (error) => {
        // A listener that keeps its lease again needs another call.
        this.#stream = undefined;
        this.#refused(error);
        if (this.#kept.size > 0) this.#stream ??= this.#open();
      },
    });
  }

  /**
   * One lease with a key that the user may not write ends the call for all. Where several may be the one, the next call
   * begins with a single one of them, and takes more with each answer.
   */
  #refused(error: MetaStoreError): void {
    const [suspect, ...others] = new Set(this.#unanswered.map(({ lease }) => lease.id));
    const isAboutOne = error.code === "PERMISSION_DENIED" && this.#wasAsked;
    this.#wasAsked = false;
    if (!isAboutOne || suspect === undefined) {
      this.#forEach((keeper) => keeper.lose(error));
    } else if (others.length > 0) {
      this.#unansweredMax = 1;
    } else {
      for (const keeper of [...(this.#kept.get(suspect)?.keepers ?? [])]) keeper.lose(error);
    }
  }

  /** Without an open call nothing is sent; the next one renews every lease as it opens. */
  #renew(lease: Lease): void {
    clearTimeout(lease.timer);
    if (!this.#stream?.isOpen) return;
    if (this.#unanswered.length >= this.#unansweredMax) {
      this.#waiting.add(lease);
      return;
    }
    this.#wasAsked = true;
    lease.isAsked = true;
    lease.askedMs = performance.now();
    this.#unanswered.push({ lease, number: ++lease.asked, askedMs: lease.askedMs });
    this.#stream.send(encodeLeaseKeepAliveRequest({ id: lease.id }));
    const patienceMs = Math.min((lease.ttlMs ?? firstRenewalMsMax) / 3, answerMsMax);
    lease.timer = setTimeout(() => this.#renewElsewhere(lease), patienceMs);
  }

  /** Another member is asked too, and the first answer counts: all may be slow. */
  #renewElsewhere(lease: Lease): void {
    if (!this.#stream?.isMovable) {
      this.#renew(lease);
      return;
    }
    const asked = this.#unanswered;
    this.#unanswered = [];
    const failure = new CallFailure(grpcCode.unavailable, "a renewal was not answered in time", true);
    this.#stream.moveOn(failure, (message) => this.#receive(message, asked));
  }

  /** @param asked what the call that it came over has yet to answer */
  #receive(message: Buffer, asked: Renewal[]): void {
    let response: LeaseKeepAliveResponse;
    try {
      response = decodeLeaseKeepAliveResponse(message);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const failure = new MetaStoreError({
        grpc: grpcCode.internal,
        message: `a keep-alive answer does not decode: ${error.message}`,
        endpoint: this.#stream?.endpoint ?? "",
      });
      this.#forEach((keeper) => keeper.lose(failure));
      return;
    }
    const index = asked.findIndex(({ lease }) => lease.id === response.id);
    if (index === -1) return;
    const [renewal] = asked.splice(index, 1);
    // The present call was asked about every lease that is kept: the calls before it have no more to tell.
    if (asked === this.#unanswered && asked.length + this.#waiting.size === 0) this.#stream?.leaveLate();
    this.#answered(renewal!, response.ttl);
    this.#unansweredMax *= 2;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const lease of waiting) this.#renew(lease);
  }

  /** @param ttl seconds; 0 or less: there is no such lease */
  #answered({ lease, number, askedMs }: Renewal, ttl: number): void {
    const { id } = lease;
    if (lease !== this.#known(id) || number <= lease.outdated) return;
    lease.outdated = number;
    if (ttl <= 0) {
      this.revoked(id);
      return;
    }
    lease.ttlMs = ttl * 1_000;
    // Counted from the request: the server may have renewed any time after it.
    lease.expiresMs = askedMs + lease.ttlMs;
    if (this.#kept.has(id)) {
      lease.isAsked = false;
      clearTimeout(lease.timer);
      // Also from the last request on: waiting for late answers first, renewals would come too rarely.
      const waitMs = lease.askedMs + lease.ttlMs / 3 - performance.now();
      lease.timer = setTimeout(() => this.#renew(lease), Math.min(Math.max(waitMs, 0), TIMER_MS_MAX));
    }
    for (const keeper of [...lease.keepers]) keeper.renewed(ttl, lease.expiresMs);
  }

  /** Over a copy: the callbacks may remove keepers, and add others. */
  #forEach(fn: (keeper: LeaseKeeper) => void): void {
    for (const keeper of [...this.#kept.values()].flatMap(({ keepers }) => [...keepers])) fn(keeper);
  }

  #stopped(lease: Lease, keeper: LeaseKeeper): void {
    if (!keeper.isHeld) lease.keepers.delete(keeper);
    if ([...lease.keepers].some(({ isActive }) => isActive)) return;
    clearTimeout(lease.timer);
    lease.isAsked = false;
    this.#waiting.delete(lease);
    this.#kept.delete(lease.id);
    this.#remember(lease);
    if (this.#kept.size > 0) return;
    this.#stream?.close();
    this.#stream = undefined;
  }

  #known(id: bigint): Lease | undefined {
    return this.#kept.get(id) ?? this.#granted.get(id);
  }

  /** Keeps what is known of a lease that nobody wants renewed. */
  #remember(lease: Lease): void {
    this.#granted.set(lease.id, lease);
    if (this.#granted.size > grantsRemembered) this.#granted.delete(this.#granted.keys().next().value!);
  }

  #recall(id: bigint): Lease {
    const lease = this.#granted.get(id);
    this.#granted.delete(id);
    if (lease === undefined) return unknownLease(id);
    const { expiresMs } = lease;
    // Others may have renewed what should be over by now: a server is asked, but no signal vouches for it until one has answered.
    const isOver = expiresMs !== undefined && expiresMs <= performance.now();
    return isOver ? { ...unknownLease(id), expiresMs } : lease;
  }
}

function unknownLease(id: bigint): Lease {
  return {
    id,
    keepers: new Set(),
    ttlMs: undefined,
    expiresMs: undefined,
    isAsked: false,
    askedMs: 0,
    asked: 0,
    outdated: 0,
    grantedMs: 0,
    timer: undefined,
  };
}
