import { assert } from "../../lib/assert.ts";
import type { Steps } from "../../lib/async/time-slicing.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { LeaseDirectory } from "../mvcc/index.ts";
import type { HeapNode } from "./expiry-heap.ts";
import { ExpiryHeap, NOT_IN_HEAP } from "./expiry-heap.ts";
import type { LeaderClock } from "./leader-clock.ts";
import { toLeaseTimeMs, toMonotonicMs } from "./leader-clock.ts";
import { idsInOrder } from "./lease-order.ts";
import type { Lease, LeaseRecord, LeaseSnapshot } from "./lease-record.ts";
import { createLease, recordOf } from "./lease-record.ts";
import { LeaseView } from "./lease-view.ts";

/**
 * What a renewal came to.
 * - renewed: done in memory; answer `ttlSeconds`.
 * - needsFloat: propose leaseFloat for the id and call renew again once it is applied.
 * - expiring: the lease is over; answer TTL 0 when its revoke is applied.
 * - unknown: no such lease; answer TTL 0.
 */
export type RenewOutcome =
  | { readonly kind: "renewed"; readonly ttlSeconds: number }
  | { readonly kind: "needsFloat" }
  | { readonly kind: "expiring" }
  | { readonly kind: "unknown" };

/** The body of a leaseTick command (state/command.ts). */
export interface LeaseTick {
  readonly leaseTimeMs: number;
  readonly fixed: readonly { readonly id: bigint; readonly deadlineMs: number }[];
}

export interface TimeToLive {
  /** Whole seconds left, truncated toward zero; may be negative before the revoke is applied. */
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  /** In order of attachment; empty unless asked for. */
  readonly keys: ByteString[];
}

/** The lease time of a grant that was proposed by a member that does not lead. */
export const LEASE_TIME_UNKNOWN = -1;
/** Memory that an attached key takes in addition to its bytes. */
const ATTACHMENT_OVERHEAD_BYTES = 96;
const NO_KEYS: ReadonlySet<ByteString> = new Set();
/** The part of its TTL a floating lease stays without renewal before its deadline goes back to the log. */
const IDLE_SHARE_OF_TTL = 0.4;

/**
 * The leases of this member. Applied commands change the replicated part (grant, tick, float, revoke, attach); the
 * leader adds deadlines in memory between promote and demote. Pure: time comes in as monotonic milliseconds.
 * DESIGN.md has the lease clock and the invariants I1..I6.
 */
export class Lessor implements LeaseDirectory {
  /** In the order of their serials. */
  readonly #leases = new Map<bigint, Lease>();
  #lastSerial = 0;
  #attachments = 0;
  #attachedBytes = 0;
  /** Open snapshots. */
  readonly #views = new Set<LeaseView>();
  #expiries = new ExpiryHeap<HeapNode>();
  #idles = new ExpiryHeap<HeapNode>();
  #leaseTimeMs = 0;
  #fixedCount = 0;
  #leader: LeaderClock | undefined;
  /** Promotions so far. */
  #reign = 0;
  /** The leases that this reign has not taken over yet. */
  #untaken: Iterator<Lease> | undefined;
  #nowMs = 0;
  /** Leases granted, changed and revoked since takeChanges(); undefined while nobody asks. */
  #changed: Set<bigint> | undefined;

  get leaseTimeMs(): number {
    return this.#leaseTimeMs;
  }

  get size(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#leader !== undefined;
  }

  // ---- Applied commands: the same on every member.

  /**
   * Applies leaseGrant: the deadline is `ttlSeconds` after the lease time it was proposed at, or floats when the
   * proposer did not know the time (LEASE_TIME_UNKNOWN). `id` is chosen and the TTL raised to the minimum by the
   * proposer. Throws leaseExists, leaseTtlTooLarge.
   */
  grant(id: bigint, ttlSeconds: number, leaseTimeMs: number): void {
    assert(id !== 0n, "the proposer chooses a lease id");
    assert(ttlSeconds > 0, "the proposer raises the TTL to the minimum");
    this.#advance(leaseTimeMs);
    if (ttlSeconds > limits.leaseTtlSecondsMax) throw new RequestError("leaseTtlTooLarge");
    if (this.#leases.has(id)) throw new RequestError("leaseExists");
    const isFloating = leaseTimeMs === LEASE_TIME_UNKNOWN;
    const deadlineMs = isFloating ? undefined : this.#leaseTimeMs + ttlSeconds * 1000;
    const lease = createLease({ id, ttlSeconds, deadlineMs }, ++this.#lastSerial);
    this.#leases.set(id, lease);
    this.#changed?.add(id);
    if (!isFloating) this.#fixedCount++;
    if (this.#leader === undefined) return;
    // The client counts from the answer, which is later than the proposal.
    const startMs = Math.max(this.#nowMs, toMonotonicMs(this.#leader, this.#leaseTimeMs));
    lease.reign = this.#reign;
    this.#extend(lease, startMs);
    lease.confirmedDueMs = lease.expiry.dueMs;
  }

  /** Applies leaseTick. Leases that are gone are passed over: their revoke was ahead in the log. */
  tick(tick: LeaseTick): void {
    this.#advance(tick.leaseTimeMs);
    for (const { id, deadlineMs } of tick.fixed) {
      const lease = this.#leases.get(id);
      if (lease === undefined) continue;
      this.#keep(lease);
      if (lease.deadlineMs === undefined) this.#fixedCount++;
      lease.deadlineMs = deadlineMs;
      lease.isFixing = false;
      this.#changed?.add(id);
    }
  }

  /** Applies leaseFloat. Renewals that waited for it call renew again. */
  float(ids: readonly bigint[]): void {
    for (const id of ids) {
      const lease = this.#leases.get(id);
      if (lease === undefined || lease.deadlineMs === undefined) continue;
      this.#keep(lease);
      lease.deadlineMs = undefined;
      this.#changed?.add(id);
      this.#fixedCount--;
      if (this.#isTaken(lease) && !lease.isExpiring) this.#watchIdle(lease);
    }
  }

  /** Applies leaseRevoke: the lease is gone. Its keys are the caller's to delete. Throws leaseNotFound. */
  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw new RequestError("leaseNotFound");
    this.#keep(lease);
    this.#leases.delete(id);
    this.#attachedBytes -= lease.keysBytes;
    this.#changed?.add(id);
    if (this.#isTaken(lease)) {
      this.#expiries.remove(lease.expiry);
      this.#idles.remove(lease.idle);
    }
    if (lease.deadlineMs !== undefined) this.#fixedCount--;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** `id` must exist; the store has checked it in the same command. */
  attach(id: bigint, key: ByteString): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, "I6: a key is attached to a lease that exists");
    lease.keys ??= new Set();
    const { size } = lease.keys;
    lease.keys.add(key);
    if (lease.keys.size === size) return;
    lease.lastAttachment = ++this.#attachments;
    this.#addKeysBytes(lease, key.length + ATTACHMENT_OVERHEAD_BYTES);
  }

  /** Estimated memory that the keys attached to all leases take. */
  get attachedBytes(): number {
    return this.#attachedBytes;
  }

  #addKeysBytes(lease: Lease, bytes: number): void {
    lease.keysBytes += bytes;
    this.#attachedBytes += bytes;
  }

  /** As long as it is the same, no key has been attached to the lease that was not there before. */
  lastAttachmentTo(id: bigint): number {
    return this.#leases.get(id)?.lastAttachment ?? 0;
  }

  /** Nothing happens for a lease that is gone: its revoke deletes the keys after it. */
  detach(id: bigint, key: ByteString): void {
    const lease = this.#leases.get(id);
    if (lease?.keys?.delete(key)) this.#addKeysBytes(lease, -(key.length + ATTACHMENT_OVERHEAD_BYTES));
  }

  /** The keys attached to `id` in order of attachment; undefined when there is no such lease. */
  keysOf(id: bigint): ReadonlySet<ByteString> | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined ? undefined : (lease.keys ?? NO_KEYS);
  }

  /** The leases as they are now, whatever is applied while they are read. To be closed. */
  openSnapshot(): LeaseView {
    const moment = { leaseTimeMs: this.#leaseTimeMs, lastSerial: this.#lastSerial };
    const view = new LeaseView(this.#leases, moment, (closed) => this.#views.delete(closed));
    this.#views.add(view);
    return view;
  }

  #keep(lease: Lease): void {
    for (const view of this.#views) view.keep(lease);
  }

  /** Replaces everything; the caller attaches the keys afterwards. Not while this member leads. */
  restore(snapshot: LeaseSnapshot): void {
    assert(this.#leader === undefined, "a leader does not load snapshots");
    for (const view of this.#views) view.replaced();
    this.#leases.clear();
    this.#attachedBytes = 0;
    this.#fixedCount = 0;
    this.#leaseTimeMs = snapshot.leaseTimeMs;
    for (const record of snapshot.leases) {
      this.#leases.set(record.id, createLease(record, ++this.#lastSerial));
      this.#changed?.add(record.id);
      if (record.deadlineMs !== undefined) this.#fixedCount++;
    }
  }

  /**
   * What takeChanges() is to tell from now on. For who keeps the leases elsewhere and writes down what changes; a
   * restore counts as a grant of all that it brings.
   */
  trackChanges(): void {
    this.#changed ??= new Set();
  }

  /** The leases that have changed since the last call, as they are now; `record` undefined: revoked. */
  takeChanges(): { readonly id: bigint; readonly record: LeaseRecord | undefined }[] {
    const changed = [...(this.#changed ?? [])];
    this.#changed?.clear();
    return changed.map((id) => {
      const lease = this.#leases.get(id);
      return { id, record: lease && recordOf(lease) };
    });
  }

  // ---- The leader's part: deadlines in memory.

  /**
   * This member leads and has applied everything of earlier terms. Each lease gets what the log left it, and a few seconds at
   * least: the rest of its TTL when fixed, the whole TTL when floating. Expires none before takeOver has come to it.
   */
  promote(nowMs: number): void {
    this.demote();
    this.#nowMs = nowMs;
    this.#leader = { promotedAtMs: nowMs, leaseTimeAtPromoteMs: this.#leaseTimeMs };
    this.#reign++;
    this.#untaken = this.#leases.values();
  }

  /** Begins to watch over so many more of the leases that there were at the promotion. False when there are no more. */
  takeOver(countMax: number): boolean {
    const leader = this.#primary();
    for (let count = 0; count < countMax && this.#untaken !== undefined; count++) {
      const next = this.#untaken.next();
      if (next.done === true) this.#untaken = undefined;
      else this.#take(next.value, leader);
    }
    return this.#untaken !== undefined;
  }

  /** This member leads no more: nothing expires here, and whatever was handed out is forgotten. */
  demote(): void {
    if (this.#leader === undefined) return;
    this.#leader = undefined;
    this.#untaken = undefined;
    this.#expiries = new ExpiryHeap<HeapNode>();
    this.#idles = new ExpiryHeap<HeapNode>();
  }

  /** The leader's monotonic time, told before it applies commands: a grant counts from it. */
  observe(nowMs: number): void {
    if (nowMs > this.#nowMs) this.#nowMs = nowMs;
  }

  /** What to stamp on a leaseGrant proposed at `nowMs`; LEASE_TIME_UNKNOWN where this member does not lead. */
  proposalLeaseTimeMs(nowMs: number): number {
    // Down: a lease must not look older than it is.
    return this.#leader === undefined ? LEASE_TIME_UNKNOWN : Math.floor(toLeaseTimeMs(this.#leader, nowMs));
  }

  /** Renews `id` (LeaseKeepAlive). Leader only: throws notPrimaryLessor. */
  renew(id: bigint, nowMs: number): RenewOutcome {
    const leader = this.#primary();
    this.observe(nowMs);
    const lease = this.#leases.get(id);
    if (lease === undefined) return { kind: "unknown" };
    this.#take(lease, leader);
    if (lease.isExpiring || lease.expiry.dueMs <= this.#nowMs) return { kind: "expiring" };
    // Also when the log has to float it first: the lease must not expire while its renewal is on the way.
    this.#extend(lease, this.#nowMs);
    if (lease.deadlineMs !== undefined || lease.isFixing) return { kind: "needsFloat" };
    return { kind: "renewed", ttlSeconds: lease.ttlSeconds };
  }

  /** A quorum has confirmed this leader after it renewed the lease at `renewedAtMs`: any later one gives it as much. */
  confirmed(id: bigint, renewedAtMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.#isTaken(lease)) return;
    lease.confirmedDueMs = Math.max(lease.confirmedDueMs, renewedAtMs + lease.ttlSeconds * 1000);
  }

  /**
   * The leaseTick to propose at `nowMs`, about once a second; undefined when no lease needs one. Marks the leases it
   * fixes, `fixedMax` at most, the rest with the next ticks: give the result to tickFailed when it certainly did not get
   * into the log. Leader only.
   */
  nextTick(nowMs: number, fixedMax: number = limits.leasesPerCommandMax): LeaseTick | undefined {
    const leader = this.#primary();
    this.observe(nowMs);
    const fixed: { id: bigint; deadlineMs: number }[] = [];
    while (fixed.length < fixedMax) {
      const node = this.#idles.popDue(nowMs);
      if (node === undefined) break;
      const lease = this.#leases.get(node.id)!;
      if (lease.deadlineMs !== undefined) continue;
      const idleAtMs = this.#idleAtMs(lease);
      if (idleAtMs > nowMs) {
        this.#idles.set(node, idleAtMs);
        continue;
      }
      lease.isFixing = true;
      const expiryMs = Math.max(nowMs, lease.expiry.dueMs);
      fixed.push({ id: lease.id, deadlineMs: Math.ceil(toLeaseTimeMs(leader, expiryMs)) });
    }
    if (this.#fixedCount === 0 && fixed.length === 0) return undefined;
    return { leaseTimeMs: Math.floor(toLeaseTimeMs(leader, nowMs)), fixed };
  }

  /**
   * The tick certainly is not in the log (refused before raft took it). Not for a time-out: such a tick may still be
   * applied, and until then its leases renew through the log.
   */
  tickFailed(tick: LeaseTick): void {
    if (this.#leader === undefined) return;
    for (const { id } of tick.fixed) {
      const lease = this.#leases.get(id);
      if (lease === undefined || !this.#isTaken(lease)) continue;
      lease.isFixing = false;
      if (lease.deadlineMs === undefined && !lease.isExpiring) this.#watchIdle(lease);
    }
  }

  /** Expired leases to revoke through the log, the oldest first; each once, until revokeFailed. Leader only. */
  dueForRevoke(nowMs: number, max: number): bigint[] {
    this.#primary();
    this.observe(nowMs);
    const due: bigint[] = [];
    while (due.length < max) {
      const node = this.#expiries.popDue(nowMs);
      if (node === undefined) break;
      const lease = this.#leases.get(node.id)!;
      lease.isExpiring = true;
      this.#idles.remove(lease.idle);
      due.push(lease.id);
    }
    return due;
  }

  /** Whether the lease was handed out to be revoked: one that was granted since under the same id was not. */
  isExpiring(id: bigint): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && this.#isTaken(lease) && lease.isExpiring;
  }

  /** The revoke of an expired lease did not work out: the next dueForRevoke hands it out again. */
  revokeFailed(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.isExpiring(id)) return;
    lease.isExpiring = false;
    this.#expiries.set(lease.expiry, lease.expiry.dueMs);
  }

  /** When the next lease expires, in monotonic milliseconds; undefined when none will. */
  nextWakeMs(): number | undefined {
    return this.#expiries.peek()?.dueMs;
  }

  /** Undefined when there is no such lease. On a member that does not lead: what the log knows. */
  timeToLive(id: bigint, nowMs: number, withKeys: boolean): TimeToLive | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    return {
      ttlSeconds: Math.trunc(this.#remainingMs(lease, nowMs) / 1000) + 0,
      grantedTtlSeconds: lease.ttlSeconds,
      keys: withKeys ? [...(lease.keys ?? NO_KEYS)] : [],
    };
  }

  /** All ids as they are when it begins, by remaining time, the shortest first. Throws leaderChanged as LeaseView does. */
  *leases(nowMs: number): Steps<bigint[]> {
    const view = this.openSnapshot();
    try {
      return yield* idsInOrder(view.leases, ({ id }) => {
        const lease = this.#leases.get(id);
        return lease === undefined ? 0 : this.#remainingMs(lease, nowMs);
      });
    } finally {
      view.close();
    }
  }

  #primary(): LeaderClock {
    if (this.#leader === undefined) throw new RequestError("notPrimaryLessor");
    return this.#leader;
  }

  #advance(leaseTimeMs: number): void {
    if (leaseTimeMs > this.#leaseTimeMs) this.#leaseTimeMs = leaseTimeMs;
  }

  /** Whether the leader's part of the lease is that of this reign. */
  #isTaken(lease: Lease): boolean {
    return this.#leader !== undefined && lease.reign === this.#reign;
  }

  #take(lease: Lease, leader: LeaderClock): void {
    if (lease.reign === this.#reign) return;
    lease.reign = this.#reign;
    lease.expiry.heapIndex = NOT_IN_HEAP;
    lease.idle.heapIndex = NOT_IN_HEAP;
    lease.isFixing = false;
    lease.isExpiring = false;
    lease.renewedAtMs = leader.promotedAtMs;
    lease.confirmedDueMs = this.#firstDueMs(lease, leader);
    this.#expiries.set(lease.expiry, lease.confirmedDueMs);
    if (lease.deadlineMs === undefined) this.#watchIdle(lease);
  }

  /** When a lease ends that nobody has renewed since the promotion. */
  #firstDueMs({ ttlSeconds, deadlineMs }: Lease, leader: LeaderClock): number {
    if (deadlineMs === undefined) return leader.promotedAtMs + ttlSeconds * 1000;
    const leastMs = Math.min(ttlSeconds, limits.leaseRemainingSecondsMin) * 1000;
    return Math.max(toMonotonicMs(leader, deadlineMs), leader.promotedAtMs + leastMs);
  }

  /** The whole TTL from `startMs` on. */
  #extend(lease: Lease, startMs: number): void {
    lease.renewedAtMs = startMs;
    this.#expiries.set(lease.expiry, startMs + lease.ttlSeconds * 1000);
    if (lease.deadlineMs === undefined && !lease.isFixing) this.#watchIdle(lease);
  }

  /** The node stays where it is when it is waiting already: nextTick looks again when it comes up. */
  #watchIdle(lease: Lease): void {
    if (lease.idle.heapIndex < 0) this.#idles.set(lease.idle, this.#idleAtMs(lease));
  }

  #idleAtMs(lease: Lease): number {
    return lease.renewedAtMs + lease.ttlSeconds * 1000 * IDLE_SHARE_OF_TTL;
  }

  #remainingMs(lease: Lease, nowMs: number): number {
    if (this.#leader !== undefined) {
      return (this.#isTaken(lease) ? lease.confirmedDueMs : this.#firstDueMs(lease, this.#leader)) - nowMs;
    }
    if (lease.deadlineMs === undefined) return lease.ttlSeconds * 1000;
    return lease.deadlineMs - this.#leaseTimeMs;
  }
}
