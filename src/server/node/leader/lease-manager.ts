/**
 * Connects leases to Raft. Only the leader decides that a lease has expired, and it replicates the decision
 * through the log so that all members delete the same keys.
 */

import type { LeaseGrantResponse, LeaseTimeToLiveResponse } from "../../../codec/index.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { doublingBounds, type Histogram, type Series } from "../../../lib/metrics/metrics.ts";
import { type Caller, memberItself } from "../../auth/index.ts";
import { LEASE_TIME_UNKNOWN, type Lessor, minTtlSeconds, type RenewOutcome } from "../../lease/index.ts";
import { runSliced } from "../../util/time-slicing.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";
import { PendingRevocations } from "./pending-revocations.ts";

const EXPIRY_SCAN_MS = 500;
const TICK_MS = 1_000;
const REVOKES_IN_FLIGHT_MAX = 16;
/**
 * The errors that prove that a failed proposal of lease expiry times will never take effect. After any other error,
 * such as a timeout, the proposal may still be applied.
 */
const DEFINITE_REJECTIONS: ReadonlySet<ErrorName> = new Set([
  "tooManyRequests",
  "noLeader",
  "notLeader",
  "requestTooLarge",
  "leaderChanged",
]);
/**
 * Mask for the counter in a generated lease id. Such an id consists of 15 bits of the member id and a 48-bit
 * counter, similar to etcd's request ids.
 */
const ID_COUNT_MASK = (1n << 48n) - 1n;
/** Maximum encoded size of one lease in a Raft command that stores or clears lease deadlines, in bytes. */
const LEASE_IN_COMMAND_BYTES = 25;

/** Number of leases for which a new leader starts to track expiry in one event-loop iteration. */
const TAKEOVER_BATCH_SIZE = 2_000;

/**
 * A batch of leases whose renewals wait for one Raft command. That command clears the old expiry times that all
 * members have stored for these leases.
 */
interface FloatBatch {
  readonly ids: Set<bigint>;
  readonly done: PromiseWithResolvers<void>;
}

/**
 * Tracks the leader's pending work on leases, such as revocations. A new instance is created each time this
 * member becomes leader, so that late results from an earlier term can be ignored.
 */
interface LeadershipEpoch {
  revokesInFlight: number;
  /** Ids of expired leases whose revocation has not been proposed yet. */
  readonly due: bigint[];
  isTicking: boolean;
  readonly pendingRevocations: PendingRevocations;
}

function newEpoch(node: MemberNode): LeadershipEpoch {
  return { revokesInFlight: 0, due: [], isTicking: false, pendingRevocations: new PendingRevocations(node) };
}

/**
 * Serves lease requests (see `lease/DESIGN.md`).
 *
 * On the leader, it also handles renewals, revokes expired leases, and periodically replicates the time
 * against which lease deadlines are measured. A follower forwards renewals and queries to the leader.
 */
export class LeaseManager {
  readonly #node: MemberNode;
  readonly #lessor: Lessor;
  readonly #clock: Clock;
  readonly #idPrefix: bigint;
  readonly #minTtlSeconds: number;
  readonly #leasesPerCommandMax: number;
  #timers: Timer[] = [];
  /** The Raft term in which this member, as leader, last became responsible for expiring leases. */
  #term = 0;
  #epoch: LeadershipEpoch;
  #idCount: bigint;
  /**
   * The next batch of leases whose stored deadlines must be cleared before the leases can be renewed. One
   * Raft proposal clears the whole batch at the end of the current event-loop iteration.
   */
  #floatBatch: FloatBatch | undefined;
  /**
   * The pending Raft proposals that clear the stored deadlines of leases. Renewals of those leases wait until
   * the proposals are applied.
   */
  readonly #floating = new Set<PromiseWithResolvers<void>>();
  /**
   * Keep-alive requests for expired leases, by lease id. Each request waits until its lease has been revoked,
   * a timeout expires or this member stops being the leader.
   */
  readonly #expiring = new Map<bigint, PromiseWithResolvers<void>>();
  /** The number of renewals in flight for each lease. */
  readonly #renewing = new Map<bigint, number>();
  /**
   * Settles when the most recent request to list all leases is complete. The next such request waits for it.
   */
  #listed: Promise<unknown> = Promise.resolve();
  #nextListing: Promise<bigint[]> | undefined;
  readonly expiredTotal: Series;
  readonly renewedTotal: Series;
  readonly grantedTotal: Series;
  readonly revokedTotal: Series;
  readonly #ttlSeconds: Histogram;

  constructor(node: MemberNode) {
    const { heartbeatIntervalMs, requestSizeBytesMax } = node.settings;
    this.#node = node;
    this.#lessor = node.state.lessor;
    this.#clock = node.clock;
    this.#epoch = newEpoch(node);
    this.#idPrefix = (node.memberId & 0x7fffn) << 48n;
    this.#idCount = (BigInt(Math.floor(node.clock.wallMs())) << 8n) & ID_COUNT_MASK;
    this.#minTtlSeconds = minTtlSeconds({ electionTicks: node.electionTicks, heartbeatIntervalMs });
    this.#leasesPerCommandMax = Math.min(
      limits.leasesPerCommandMax,
      Math.floor(requestSizeBytesMax / LEASE_IN_COMMAND_BYTES),
    );
    const { metrics } = node;
    this.expiredTotal = metrics.counter(
      "etcd_debugging_server_lease_expired_total",
      "Number of expired leases that this member revoked as the leader.",
    );
    this.renewedTotal = metrics.counter(
      "etcd_debugging_lease_renewed_total",
      "Number of lease renewals that this member handled as the leader.",
    );
    this.grantedTotal = metrics.counter("etcd_debugging_lease_granted_total", "Number of leases granted.");
    this.revokedTotal = metrics.counter(
      "etcd_debugging_lease_revoked_total",
      "Number of leases revoked, including leases that expired.",
    );
    this.#ttlSeconds = metrics.histogram(
      "etcd_debugging_lease_ttl_total",
      "Distribution of the TTLs of granted leases, in seconds.",
      doublingBounds(1, 24),
    );
  }

  /**
   * Starts the timers with which the leader expires leases and replicates the time for lease deadlines. Call
   * this once the new leader has applied the first entry of `term`.
   */
  promote(term: number): void {
    if (this.#lessor.isPrimary && this.#term === term) return;
    this.#term = term;
    this.#epoch = newEpoch(this.#node);
    this.#lessor.promote(this.#nowMs());
    this.#takeOver(this.#epoch);
    this.stop();
    this.#timers = [
      this.#clock.every(EXPIRY_SCAN_MS, () => this.#revokeDue()),
      this.#clock.every(TICK_MS, () => this.#tick()),
    ];
  }

  /**
   * Ends the leader's lease duties. Renewals that wait for a Raft proposal or a revocation fail with
   * `leaderChanged`, so that they can be retried on the next leader.
   */
  demote(): void {
    this.stop();
    this.#epoch = newEpoch(this.#node);
    this.#lessor.demote();
    const waiting = [...this.#floating, ...this.#expiring.values()];
    this.#floating.clear();
    this.#expiring.clear();
    for (const { reject } of waiting) reject(new RequestError("leaderChanged"));
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  /**
   * Grants a lease. Works on any member. If `id` is 0, an id is generated. A TTL below the minimum is raised
   * to the minimum.
   * @throws RequestError `leaseTtlTooLarge`, `leaseExists`, or any error of `Proposer.propose`.
   */
  async grant(
    id: bigint,
    ttlSeconds: number,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<LeaseGrantResponse> {
    if (ttlSeconds > limits.leaseTtlSecondsMax) throw new RequestError("leaseTtlTooLarge");
    const grant = {
      kind: "leaseGrant",
      id: id === 0n ? this.#nextId() : id,
      ttl: Math.max(ttlSeconds, this.#minTtlSeconds),
    } as const;
    const leaseTimeMs = this.#lessor.proposalLeaseTimeMs(this.#nowMs());
    if (leaseTimeMs !== LEASE_TIME_UNKNOWN) {
      try {
        return await this.#node.proposer.proposeAsLeader({ ...grant, leaseTimeMs }, caller, call);
      } catch (error) {
        if (!(error instanceof RequestError) || error.code !== "notLeader") throw error;
      }
    }
    // The grant carries no lease time, because this member's reading would shift the lease clock of another
    // leader.
    return await this.#node.proposer.propose({ ...grant, leaseTimeMs: LEASE_TIME_UNKNOWN }, caller, call);
  }

  /** Renews a lease and returns its TTL in seconds, or 0 if the lease does not exist. Works on any member. */
  renew(id: bigint): Promise<number> {
    return this.#node.forwarding.runIdempotent(
      () => this.renewAsLeader(id),
      (leader) => this.#node.peerRpc.leaseRenew(leader, id),
    );
  }

  /**
   * Renews a lease on the leader. If the lease has just expired, first waits for its revocation.
   *
   * A renewal succeeds only after a quorum has confirmed this member's leadership, because a newer leader
   * would not know about the renewal.
   * @throws RequestError, for example `notPrimaryLessor`, `leaderChanged` or `timeout`.
   */
  async renewAsLeader(id: bigint): Promise<number> {
    this.#renewing.set(id, (this.#renewing.get(id) ?? 0) + 1);
    try {
      return await this.#renew(id);
    } finally {
      const others = this.#renewing.get(id)! - 1;
      if (others === 0) this.#renewing.delete(id);
      else this.#renewing.set(id, others);
    }
  }

  async #renew(id: bigint): Promise<number> {
    for (;;) {
      const nowMs = this.#nowMs();
      const outcome = this.#lessor.renew(id, nowMs);
      switch (outcome.kind) {
        case "renewed": {
          const { failpoints } = this.#node;
          if (failpoints?.beforeRenewal !== undefined) await failpoints.beforeRenewal();
          await this.#confirmLeadership();
          // Every write that was acknowledged before the leadership check is now applied here, and one of
          // them may have revoked the lease.
          if (!this.#lessor.has(id)) return 0;
          this.#lessor.confirmed(id, nowMs);
          // The id may belong to a new lease by now, with another TTL.
          const last = await this.#renewAgain(id);
          if (last.kind !== "renewed") break;
          this.renewedTotal.value++;
          return last.ttlSeconds;
        }
        case "unknown":
          await this.#confirmLeadership();
          if (!this.#lessor.has(id)) return 0;
          break;
        case "needsFloat":
          await this.#float(id);
          break;
        case "expiring":
          // The client may be renewing a new lease with the same id, whose grant is not applied here yet.
          await this.#waitForRevoke(id);
          break;
      }
    }
  }

  /**
   * Restarts a lease's TTL once more just before the keep-alive response is sent. Confirming leadership has delayed
   * the response, and the client counts the TTL from the moment it receives the response.
   */
  async #renewAgain(id: bigint): Promise<RenewOutcome> {
    const outcome = this.#lessor.renew(id, this.#nowMs());
    if (outcome.kind !== "needsFloat") return outcome;
    await this.#float(id);
    return this.#lessor.renew(id, this.#nowMs());
  }

  /** Returns the remaining time of a lease, or a TTL of -1 if the lease does not exist. Works on any member. */
  timeToLive(id: bigint, withKeys: boolean): Promise<LeaseTimeToLiveResponse> {
    return this.#node.forwarding.runIdempotent(
      () => this.timeToLiveAsLeader(id, withKeys),
      (leader) => this.#node.peerRpc.leaseTimeToLive(leader, id, withKeys),
    );
  }

  /**
   * Reads the remaining time on the leader. The result reflects every write that was acknowledged before the call.
   * @throws RequestError `notPrimaryLessor`, `leaderChanged`, `noLeader`, `stopped` or `timeout`.
   */
  async timeToLiveAsLeader(id: bigint, withKeys: boolean): Promise<LeaseTimeToLiveResponse> {
    await this.#confirmLeadership();
    const found = this.#lessor.timeToLive(id, this.#nowMs(), withKeys);
    if (found === undefined) return { header: undefined, id, ttl: -1, grantedTtl: 0, keys: [] };
    return {
      header: undefined,
      id,
      ttl: found.ttlSeconds,
      grantedTtl: found.grantedTtlSeconds,
      keys: found.keys,
    };
  }

  /**
   * Returns all lease ids, ordered by remaining time, shortest first. Only one such list is built at a time.
   * Calls made in the meantime wait, and all receive the next list.
   * @throws RequestError `leaderChanged` if a snapshot replaces the leases while the list is built.
   */
  list(): Promise<bigint[]> {
    if (this.#nextListing === undefined) {
      const listing = this.#listed.then(() => {
        this.#nextListing = undefined;
        return runSliced(this.#lessor.leases(this.#nowMs()), () => this.#clock.timeSlices.next());
      });
      this.#nextListing = listing;
      this.#listed = listing.then(
        () => undefined,
        () => undefined,
      );
    }
    return this.#nextListing;
  }

  /**
   * Advances the clock by which leases expire, for tests. Waits for the resulting Raft proposals, which
   * revoke the expired leases and replicate the new time. A failed proposal does not by itself make this call
   * fail.
   * @throws RequestError if this member is not the leader throughout. The time may have moved nevertheless.
   */
  async skipTime(durationMs: number): Promise<void> {
    const epoch = this.#epoch;
    await this.#confirmLeadership();
    this.#lessor.takeOver(Number.POSITIVE_INFINITY);
    this.#lessor.skippedMs += durationMs;
    do {
      await this.#confirmLeadership();
      this.#revokeDue();
    } while (epoch.revokesInFlight > 0 || epoch.isTicking);
    this.#tick();
    do await this.#confirmLeadership();
    while (epoch.isTicking);
    if (epoch !== this.#epoch) throw new RequestError("leaderChanged");
  }

  #nowMs(): number {
    return this.#clock.nowMs() + this.#lessor.skippedMs;
  }

  grantApplied(ttlSeconds: number): void {
    this.grantedTotal.value++;
    this.#ttlSeconds.observe(ttlSeconds);
  }

  /**
   * Completes the renewals that wait for this lease's revocation. Call this after applying a leaseRevoke
   * command.
   */
  revokeApplied(id: bigint): void {
    this.revokedTotal.value++;
    const waiting = this.#expiring.get(id);
    if (waiting === undefined) return;
    this.#expiring.delete(id);
    waiting.resolve();
  }

  /**
   * Resolves once a quorum has confirmed that this member is still the leader, in the same term. A completed
   * ReadIndex request alone does not prove that, because a newer leader may have answered it.
   */
  async #confirmLeadership(): Promise<void> {
    const term = this.#term;
    if (!this.#lessor.isPrimary) throw new RequestError("notPrimaryLessor");
    await this.#node.reads.waitForReadIndex();
    const { raft } = this.#node;
    if (this.#term !== term || !raft.isLeader || raft.term !== term) throw new RequestError("leaderChanged");
  }

  /**
   * Starts to track the expiry of all leases on a new leader. It handles one batch per event-loop iteration,
   * because there may be a million leases.
   */
  #takeOver(epoch: LeadershipEpoch): void {
    if (epoch !== this.#epoch || !this.#lessor.takeOver(TAKEOVER_BATCH_SIZE)) return;
    this.#clock.defer(() => this.#takeOver(epoch));
  }

  /**
   * Returns a positive id that no lease known to this member has. The counter starts from the wall clock, so
   * it normally continues with higher values after a restart.
   */
  #nextId(): bigint {
    for (;;) {
      this.#idCount = (this.#idCount + 1n) & ID_COUNT_MASK;
      const id = this.#idPrefix | this.#idCount;
      if (id !== 0n && !this.#lessor.has(id)) return id;
    }
  }

  #float(id: bigint): Promise<void> {
    if (this.#floatBatch === undefined || this.#floatBatch.ids.size >= this.#leasesPerCommandMax) {
      const batch: FloatBatch = { ids: new Set(), done: Promise.withResolvers() };
      this.#floatBatch = batch;
      this.#clock.defer(() => {
        if (this.#floatBatch === batch) this.#floatBatch = undefined;
        this.#floating.add(batch.done);
        this.#node.proposer
          .proposeAsLeader({ kind: "leaseFloat", ids: [...batch.ids] })
          .then(
            () => batch.done.resolve(),
            (error: Error) => batch.done.reject(error),
          )
          .finally(() => this.#floating.delete(batch.done));
      });
    }
    this.#floatBatch.ids.add(id);
    return this.#floatBatch.done.promise;
  }

  #waitForRevoke(id: bigint): Promise<void> {
    let waiting = this.#expiring.get(id);
    if (waiting === undefined) {
      const created = Promise.withResolvers<void>();
      waiting = created;
      this.#expiring.set(id, created);
      this.#clock.after(this.#node.requestTimeoutMs, () => {
        if (this.#expiring.get(id) !== created) return;
        this.#expiring.delete(id);
        created.reject(new RequestError("timeout"));
      });
    }
    return waiting.promise;
  }

  #revokeDue(): void {
    if (!this.#lessor.isPrimary) return;
    // A client that waits for a response cannot renew again, so its lease must last until this member responds.
    for (const id of this.#renewing.keys()) this.#lessor.renew(id, this.#nowMs());
    // The followers would commit a revocation even though this member cannot serve the lease's client.
    if (this.#node.diskProgress.isBlocked) return;
    const { due } = this.#epoch;
    const capacity = limits.leaseRevokesPerScanMax - due.length;
    if (capacity > 0) due.push(...this.#lessor.dueForRevoke(this.#nowMs(), capacity));
    this.#revokeNext(this.#epoch);
  }

  #revokeNext(epoch: LeadershipEpoch): void {
    while (epoch === this.#epoch && epoch.revokesInFlight < REVOKES_IN_FLIGHT_MAX && epoch.due.length > 0) {
      const id = epoch.due.shift()!;
      // A client may have revoked the lease in the meantime and granted a new one with the same id.
      if (!this.#lessor.isExpiring(id)) continue;
      if (epoch.pendingRevocations.has(id)) {
        // The pending revocation may be rejected, so the next scan checks the lease again.
        this.#lessor.revokeFailed(id);
        continue;
      }
      epoch.revokesInFlight++;
      this.#node.proposer
        .proposeAsLeader({ kind: "leaseRevoke", request: { id } }, memberItself)
        .then(
          () => {
            this.expiredTotal.value++;
          },
          (error: Error) => this.#revokeFailed(id, error, epoch),
        )
        .finally(() => {
          epoch.revokesInFlight--;
          this.#revokeNext(epoch);
        });
    }
  }

  #revokeFailed(id: bigint, error: Error, epoch: LeadershipEpoch): void {
    // There is nothing to do if the lease was already revoked, or if another leader is now responsible for
    // it.
    if (error instanceof RequestError && error.code === "leaseNotFound") return;
    if (epoch !== this.#epoch) return;
    this.#node.log.warn("failed to revoke an expired lease; will retry", {
      lease: id.toString(16),
      error: error.message,
    });
    this.#clock.after(this.#node.requestTimeoutMs, () => {
      if (epoch === this.#epoch) this.#lessor.revokeFailed(id);
    });
  }

  #tick(): void {
    const epoch = this.#epoch;
    if (!this.#lessor.isPrimary || epoch.isTicking) return;
    const next = this.#lessor.nextTick(this.#nowMs(), this.#leasesPerCommandMax);
    if (next === undefined) return;
    // The deadline of a lease that is being revoked could reach a new lease with the same id.
    const isRevoking = ({ id }: { id: bigint }): boolean => epoch.pendingRevocations.has(id);
    this.#lessor.tickFailed({ ...next, fixed: next.fixed.filter(isRevoking) });
    const tick = { ...next, fixed: next.fixed.filter((lease) => !isRevoking(lease)) };
    epoch.isTicking = true;
    this.#node.proposer
      .proposeAsLeader({ kind: "leaseTick", ...tick })
      .catch((error: Error) => {
        // Only a definite rejection proves that the tick will never be applied. After a timeout it still may
        // be.
        if (epoch !== this.#epoch) return;
        if (error instanceof RequestError && DEFINITE_REJECTIONS.has(error.code))
          this.#lessor.tickFailed(tick);
        else
          this.#node.log.warn("failed to replicate the leases' remaining TTLs to the other members", {
            error: error.message,
          });
      })
      .finally(() => {
        epoch.isTicking = false;
      });
  }
}
