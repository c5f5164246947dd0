/**
 * Holds all leases of a member, like etcd's server/lease package.
 *
 * Unlike in etcd, a leader change does not reset every TTL, because a lease's deadline can be stored in the Raft log.
 * Such a lease is called *fixed*. A lease whose deadline only the leader knows is called *floating*. Stored deadlines
 * are measured on the *lease clock*, a millisecond counter that the leader advances through log entries.
 *
 * See DESIGN.md for the details and the invariants.
 */

import { assert } from "../../lib/assert.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { noMetrics } from "../../lib/metrics/metrics.ts";
import type { LeaseDirectory } from "../mvcc/index.ts";
import type { Steps } from "../util/time-slicing.ts";
import type { HeapNode } from "./expiry-heap.ts";
import { ExpiryHeap, NOT_IN_HEAP } from "./expiry-heap.ts";
import type { LeaderClock } from "./leader-clock.ts";
import { toLeaseTimeMs, toMonotonicMs } from "./leader-clock.ts";
import { idsInOrder } from "./lease-order.ts";
import type { Lease, LeaseRecord, LeaseSnapshot } from "./lease-record.ts";
import { createLease, recordOf } from "./lease-record.ts";
import { LeaseView } from "./lease-view.ts";

/**
 * The outcome of a lease renewal on the leader, which tells the caller what to do next.
 * - renewed: Confirm leadership with a quorum, then respond with `ttlSeconds`.
 * - needsFloat: The lease's old expiry time is, or is about to be, replicated to all members. Propose a command that
 *   clears it (`leaseFloat`), then renew again.
 * - expiring: The lease has expired. Wait until its revocation is applied, then renew again.
 * - unknown: The lease does not exist. Confirm leadership, then respond with TTL 0 if it is still missing.
 */
export type RenewOutcome =
  | { readonly kind: "renewed"; readonly ttlSeconds: number }
  | { readonly kind: "needsFloat" }
  | { readonly kind: "expiring" }
  | { readonly kind: "unknown" };

/**
 * A periodic Raft command from the leader. It tells all members the current time on the clock that measures
 * lease deadlines. It also lists the deadlines of leases that clients have stopped renewing.
 */
export interface LeaseTick {
  readonly leaseTimeMs: number;
  readonly fixed: readonly { readonly id: bigint; readonly deadlineMs: number }[];
}

export interface TimeToLive {
  /**
   * Remaining seconds, truncated toward zero. Can be negative if the lease has expired but is not revoked
   * yet.
   */
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  /** The attached keys in order of attachment. Empty unless they were requested. */
  readonly keys: ByteString[];
}

/**
 * Marks a lease grant that has no timestamp. Followers propose grants with this value, because only the leader keeps
 * the time by which leases expire.
 */
export const LEASE_TIME_UNKNOWN = -1;
/** Memory that a key attached to a lease takes in addition to the key itself, in bytes. */
const ATTACHMENT_OVERHEAD_BYTES = 96;
const NO_KEYS: ReadonlySet<ByteString> = new Set();
/**
 * If a lease goes without renewal for this fraction of its TTL, the leader writes the lease's deadline to the
 * Raft log.
 */
const IDLE_SHARE_OF_TTL = 0.4;

/**
 * The leases of this member.
 *
 * Applied log entries change the replicated state: the leases, their deadlines and their attached keys. While
 * the member is leader, the class also tracks expiry times in memory. It reads no clock; callers pass in the
 * monotonic time in milliseconds.
 */
export class Lessor implements LeaseDirectory {
  /**
   * Total time by which tests have fast-forwarded lease expiry, in milliseconds. It is 0 in production. Callers add
   * it to the monotonic time that they pass to this class.
   */
  skippedMs = 0;
  /** All leases by id, in the order in which this member learned of them. */
  readonly #leases = new Map<bigint, Lease>();
  #lastSerial = 0;
  #attachments = 0;
  #attachedBytes = 0;
  #areKeysReleased = false;
  /** The point-in-time views of the leases that are still being read, for example to write a snapshot. */
  readonly #views = new Set<LeaseView>();
  #expiries = new ExpiryHeap<HeapNode>();
  #idles = new ExpiryHeap<HeapNode>();
  #leaseTimeMs = 0;
  #fixedCount = 0;
  #leader: LeaderClock | undefined;
  /** Number of times that this member has become leader and taken over lease expiry. */
  #epoch = 0;
  /**
   * Iterates over the leases that existed when this member became leader, so that it can start tracking their
   * expiry in batches.
   */
  #untaken: Iterator<Lease> | undefined;
  #nowMs = 0;
  /**
   * Ids of the leases granted, changed or revoked since the last `takeChanges`. Undefined until
   * `trackChanges` is called.
   */
  #changed: Set<bigint> | undefined;

  get leaseTimeMs(): number {
    return this.#leaseTimeMs;
  }

  constructor(metrics = noMetrics) {
    metrics.gaugeFrom("metastore_leases", "Number of active leases.", () => this.size);
  }

  get size(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#leader !== undefined;
  }

  // ---- Applied commands, which have the same effect on every member.

  /**
   * Applies a lease grant from the Raft log by creating the lease. The id and the minimum TTL must have been
   * settled before the grant was proposed.
   *
   * @param leaseTimeMs - The time of the grant on the cluster-wide clock for lease deadlines. If it is
   *   LEASE_TIME_UNKNOWN, only the leader keeps a deadline, in memory.
   * @throws RequestError "leaseExists" or "leaseTtlTooLarge".
   */
  grant(id: bigint, ttlSeconds: number, leaseTimeMs: number): void {
    assert(
      id !== 0n,
      "cannot grant a lease with id 0: the id must be chosen before the grant is proposed to Raft",
    );
    assert(
      ttlSeconds > 0,
      "cannot grant a lease with a TTL of 0 or less: the minimum TTL must be enforced before the grant is proposed to Raft",
    );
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
    // The client counts the TTL from the response, which is later than the proposal, so the leader starts the
    // TTL when it applies the grant.
    const startMs = Math.max(this.#nowMs, toMonotonicMs(this.#leader, this.#leaseTimeMs));
    lease.epoch = this.#epoch;
    this.#extend(lease, startMs);
    lease.confirmedDueMs = lease.expiry.dueMs;
  }

  /**
   * Applies the leader's periodic lease command. This advances the cluster-wide millisecond counter against
   * which lease deadlines are measured. It also stores the deadlines listed in the command, except those of
   * leases that no longer exist.
   */
  tick(tick: LeaseTick): void {
    this.#advance(tick.leaseTimeMs);
    for (const { id, deadlineMs } of tick.fixed) {
      const lease = this.#leases.get(id);
      if (lease === undefined) continue;
      this.#saveInViews(lease);
      if (lease.deadlineMs === undefined) this.#fixedCount++;
      lease.deadlineMs = deadlineMs;
      lease.isFixing = false;
      this.#changed?.add(id);
    }
  }

  /**
   * Clears the deadlines that all members store for the given leases. The leader then keeps those deadlines
   * only in memory, so renewals need no Raft log entry.
   */
  float(ids: readonly bigint[]): void {
    for (const id of ids) {
      const lease = this.#leases.get(id);
      if (lease === undefined || lease.deadlineMs === undefined) continue;
      this.#saveInViews(lease);
      lease.deadlineMs = undefined;
      this.#changed?.add(id);
      this.#fixedCount--;
      if (this.#isTaken(lease) && !lease.isExpiring) this.#scheduleIdleCheck(lease);
    }
  }

  /**
   * Applies a leaseRevoke command. The caller must delete the attached keys. Throws RequestError
   * "leaseNotFound".
   */
  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw new RequestError("leaseNotFound");
    this.#saveInViews(lease);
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

  /** Attaches a key to a lease. The lease must exist, which the store has checked in the same command. */
  attach(id: bigint, key: ByteString): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, "the key-value store tried to attach a key to a lease that does not exist");
    lease.keys ??= new Set();
    const { size } = lease.keys;
    lease.keys.add(key);
    if (lease.keys.size === size) return;
    lease.lastAttachment = ++this.#attachments;
    this.#addKeysBytes(lease, key.length + ATTACHMENT_OVERHEAD_BYTES);
  }

  /** Estimated memory that the keys attached to all leases take, in bytes. */
  get attachedBytes(): number {
    return this.#attachedBytes;
  }

  #addKeysBytes(lease: Lease, bytes: number): void {
    lease.keysBytes += bytes;
    this.#attachedBytes += bytes;
  }

  /** Returns a number that changes whenever a new key is attached to the lease. */
  lastAttachmentTo(id: bigint): number {
    return this.#leases.get(id)?.lastAttachment ?? 0;
  }

  /**
   * Detaches a key from a lease. Does nothing if the lease does not exist, because a revocation removes the
   * lease before its keys.
   */
  detach(id: bigint, key: ByteString): void {
    const lease = this.#leases.get(id);
    if (lease?.keys?.delete(key)) this.#addKeysBytes(lease, -(key.length + ATTACHMENT_OVERHEAD_BYTES));
  }

  /**
   * Returns the keys attached to a lease in order of attachment, or undefined if the lease does not exist.
   */
  keysOf(id: bigint): ReadonlySet<ByteString> | undefined {
    if (this.#areKeysReleased) throw new RequestError("leaderChanged");
    const lease = this.#leases.get(id);
    return lease === undefined ? undefined : (lease.keys ?? NO_KEYS);
  }

  /** Opens a point-in-time view of the leases that later commands do not affect. The caller must close it. */
  openSnapshot(): LeaseView {
    const moment = { leaseTimeMs: this.#leaseTimeMs, lastSerial: this.#lastSerial };
    const view = new LeaseView(this.#leases, moment, (closed) => this.#views.delete(closed));
    this.#views.add(view);
    return view;
  }

  #saveInViews(lease: Lease): void {
    for (const view of this.#views) view.save(lease);
  }

  /** Frees the attached keys before a snapshot is loaded. `keysOf` then throws `leaderChanged` until `restore`. */
  releaseKeys(): void {
    this.#areKeysReleased = true;
    for (const lease of this.#leases.values()) lease.keys = undefined;
  }

  /**
   * Replaces all leases with those of a snapshot. The caller attaches the keys afterwards. Must not be called
   * on the leader.
   */
  restore(snapshot: LeaseSnapshot): void {
    assert(
      this.#leader === undefined,
      "the leases were restored from a snapshot while this member was the leader; only a follower may do that",
    );
    for (const view of this.#views) view.invalidate();
    this.#leases.clear();
    this.#attachedBytes = 0;
    this.#areKeysReleased = false;
    this.#fixedCount = 0;
    this.#leaseTimeMs = snapshot.leaseTimeMs;
    for (const record of snapshot.leases) {
      this.#leases.set(record.id, createLease(record, ++this.#lastSerial));
      this.#changed?.add(record.id);
      if (record.deadlineMs !== undefined) this.#fixedCount++;
    }
  }

  /**
   * Starts recording which leases change, so that the disk engine can persist only those. Restoring a
   * snapshot counts as a change to every lease in it.
   */
  trackChanges(): void {
    this.#changed ??= new Set();
  }

  /**
   * Returns the current records of the leases that have changed since the last call. `record` is undefined
   * for a revoked lease.
   */
  takeChanges(): { readonly id: bigint; readonly record: LeaseRecord | undefined }[] {
    const changed = [...(this.#changed ?? [])];
    this.#changed?.clear();
    return changed.map((id) => {
      const lease = this.#leases.get(id);
      return { id, record: lease && recordOf(lease) };
    });
  }

  // ---- Leader only: expiry times in memory.

  /**
   * Makes this member responsible for expiring leases. Call this once it is leader and has applied all
   * entries of earlier terms. Then call `takeOver` to start tracking the existing leases.
   *
   * A lease whose deadline is stored in the Raft log keeps its remaining time. That time is raised to at
   * least 5 seconds, but not beyond the TTL. All other leases restart with their full TTL.
   */
  promote(nowMs: number): void {
    this.demote();
    this.#nowMs = nowMs;
    this.#leader = { promotedAtMs: nowMs, leaseTimeAtPromoteMs: this.#leaseTimeMs };
    this.#epoch++;
    this.#untaken = this.#leases.values();
  }

  /**
   * Starts tracking expiry for the next batch of leases that this member inherited when it became leader. A
   * batch has at most `countMax` leases. Returns false when all have been handled.
   */
  takeOver(countMax: number): boolean {
    const leader = this.#primary();
    for (let count = 0; count < countMax && this.#untaken !== undefined; count++) {
      const next = this.#untaken.next();
      if (next.done === true) this.#untaken = undefined;
      else this.#take(next.value, leader);
    }
    return this.#untaken !== undefined;
  }

  /**
   * Stops tracking lease expiry, because this member is no longer the leader. Pending expirations are
   * forgotten.
   */
  demote(): void {
    if (this.#leader === undefined) return;
    this.#leader = undefined;
    this.#untaken = undefined;
    this.#expiries = new ExpiryHeap<HeapNode>();
    this.#idles = new ExpiryHeap<HeapNode>();
  }

  /**
   * Records the current monotonic time. Call this before applying commands, because the leader counts the TTL
   * of a new lease from this time.
   */
  observe(nowMs: number): void {
    if (nowMs > this.#nowMs) this.#nowMs = nowMs;
  }

  /**
   * Returns the timestamp for a new lease grant: `nowMs` converted to the cluster-wide clock that measures
   * lease deadlines. Only the leader can do this conversion, so other members return LEASE_TIME_UNKNOWN.
   */
  proposalLeaseTimeMs(nowMs: number): number {
    // Round down, so that no lease appears older than it is.
    return this.#leader === undefined ? LEASE_TIME_UNKNOWN : Math.floor(toLeaseTimeMs(this.#leader, nowMs));
  }

  /**
   * Renews a lease (LeaseKeepAlive). Throws RequestError "notPrimaryLessor" if this member is not the leader.
   */
  renew(id: bigint, nowMs: number): RenewOutcome {
    const leader = this.#primary();
    this.observe(nowMs);
    const lease = this.#leases.get(id);
    if (lease === undefined) return { kind: "unknown" };
    this.#take(lease, leader);
    if (lease.isExpiring || lease.expiry.dueMs <= this.#nowMs) return { kind: "expiring" };
    // Extend the lease in memory even if its replicated deadline must be removed first, so that it cannot
    // expire while the renewal is in flight.
    this.#extend(lease, this.#nowMs);
    if (lease.deadlineMs !== undefined || lease.isFixing) return { kind: "needsFloat" };
    return { kind: "renewed", ttlSeconds: lease.ttlSeconds };
  }

  /**
   * Marks the lease renewal made at `renewedAtMs` as confirmed. Call this once a quorum has acknowledged,
   * after the renewal, that this member is still the leader. No later leader will then expire the lease
   * before its renewed deadline.
   */
  confirmed(id: bigint, renewedAtMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.#isTaken(lease)) return;
    lease.confirmedDueMs = Math.max(lease.confirmedDueMs, renewedAtMs + lease.ttlSeconds * 1000);
  }

  /**
   * Builds the periodic Raft command that tells all members the current time for lease deadlines. Returns
   * undefined if no lease needs it. The leader calls this about once per second.
   *
   * The command also lists the deadlines of up to `fixedMax` leases that clients have stopped renewing. If
   * the proposal definitely fails, pass the command to `tickFailed`.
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
   * Handles a rejected proposal to store lease deadlines in the Raft log, by scheduling them to be proposed
   * again. Do not call this after a timeout, because the proposal may then still be applied.
   */
  tickFailed(tick: LeaseTick): void {
    if (this.#leader === undefined) return;
    for (const { id } of tick.fixed) {
      const lease = this.#leases.get(id);
      if (lease === undefined || !this.#isTaken(lease)) continue;
      lease.isFixing = false;
      if (lease.deadlineMs === undefined && !lease.isExpiring) this.#scheduleIdleCheck(lease);
    }
  }

  /**
   * Returns up to `max` expired leases for the leader to revoke through the log, oldest first. Each lease is
   * returned only once, unless `revokeFailed` is called for it.
   */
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

  /**
   * Returns whether the lease has expired and was selected for revocation. False for a new lease that reuses
   * the id.
   */
  isExpiring(id: bigint): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && this.#isTaken(lease) && lease.isExpiring;
  }

  /** Reports that revoking an expired lease failed, so that the next `dueForRevoke` returns it again. */
  revokeFailed(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.isExpiring(id)) return;
    lease.isExpiring = false;
    this.#expiries.set(lease.expiry, lease.expiry.dueMs);
  }

  /**
   * Returns the monotonic time at which the next lease expires, or undefined if no expiry is being tracked.
   */
  nextWakeMs(): number | undefined {
    return this.#expiries.peek()?.dueMs;
  }

  /**
   * Returns the remaining time of a lease, or undefined if the lease does not exist. On a follower this is an
   * estimate, because only the leader sees renewals.
   */
  timeToLive(id: bigint, nowMs: number, withKeys: boolean): TimeToLive | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    return {
      ttlSeconds: Math.trunc(this.#remainingMs(lease, nowMs) / 1000) + 0,
      grantedTtlSeconds: lease.ttlSeconds,
      keys: withKeys ? [...(lease.keys ?? NO_KEYS)] : [],
    };
  }

  /**
   * Returns the ids of the leases that exist when iteration starts, in ascending order of remaining time.
   * Throws RequestError "leaderChanged" if a snapshot replaces the leases meanwhile.
   */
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

  /** Returns whether this member has started tracking the lease's expiry since it last became leader. */
  #isTaken(lease: Lease): boolean {
    return this.#leader !== undefined && lease.epoch === this.#epoch;
  }

  #take(lease: Lease, leader: LeaderClock): void {
    if (lease.epoch === this.#epoch) return;
    lease.epoch = this.#epoch;
    lease.expiry.heapIndex = NOT_IN_HEAP;
    lease.idle.heapIndex = NOT_IN_HEAP;
    lease.isFixing = false;
    lease.isExpiring = false;
    lease.renewedAtMs = leader.promotedAtMs;
    lease.confirmedDueMs = this.#firstDueMs(lease, leader);
    this.#expiries.set(lease.expiry, lease.confirmedDueMs);
    if (lease.deadlineMs === undefined) this.#scheduleIdleCheck(lease);
  }

  /** Returns the expiry time of a lease that has not been renewed since this member became leader. */
  #firstDueMs({ ttlSeconds, deadlineMs }: Lease, leader: LeaderClock): number {
    if (deadlineMs === undefined) return leader.promotedAtMs + ttlSeconds * 1000;
    const leastMs = Math.min(ttlSeconds, limits.leaseRemainingSecondsMin) * 1000;
    return Math.max(toMonotonicMs(leader, deadlineMs), leader.promotedAtMs + leastMs);
  }

  /** Sets the lease to expire one full TTL after `startMs`. */
  #extend(lease: Lease, startMs: number): void {
    lease.renewedAtMs = startMs;
    this.#expiries.set(lease.expiry, startMs + lease.ttlSeconds * 1000);
    if (lease.deadlineMs === undefined && !lease.isFixing) this.#scheduleIdleCheck(lease);
  }

  /**
   * Schedules a check of whether the client has stopped renewing the lease. Does nothing if a check is
   * already scheduled.
   */
  #scheduleIdleCheck(lease: Lease): void {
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
