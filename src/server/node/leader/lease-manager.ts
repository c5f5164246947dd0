import type { LeaseGrantResponse, LeaseTimeToLiveResponse } from "../../../codec/index.ts";
import { createDeferred, type Deferred } from "../../../lib/async/deferred.ts";
import { runSliced } from "../../../lib/async/time-slicing.ts";
import { type Clock, type Timer, yieldToEventLoop } from "../../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Log } from "../../../lib/logger.ts";
import { type Caller, memberItself } from "../../auth/index.ts";
import { LEASE_TIME_UNKNOWN, type Lessor, type RenewOutcome } from "../../lease/index.ts";
import type { ClientCall, ServerNode } from "../types.ts";

const EXPIRY_SCAN_MS = 500;
const TICK_MS = 1_000;
const REVOKES_IN_FLIGHT_MAX = 16;
/** With these a tick surely is not in the log; with the last it may be, in a run that is over, and is not applied (Proposer.beginRun). */
const DEFINITE_REJECTIONS: ReadonlySet<ErrorName> = new Set([
  "tooManyRequests",
  "noLeader",
  "notLeader",
  "requestTooLarge",
  "leaderChanged",
]);
/** An id is 15 bits of the member's id and 48 bits of count (etcd, request ids). */
const ID_COUNT_MASK = (1n << 48n) - 1n;
/** What a lease takes in a leaseTick at most; in a leaseFloat it is less. */
const LEASE_IN_COMMAND_BYTES = 25;

/** Leases that a new leader takes over at once: a millisecond or two. */
const TAKEOVER_BATCH_SIZE = 2_000;

/** Renewals that wait for one leaseFloat. */
interface FloatBatch {
  readonly ids: Set<bigint>;
  readonly done: Deferred<void>;
}

/** What is under way between a promotion and the end of that leadership: what comes of it later concerns nobody. */
interface LeadershipEpoch {
  revokesInFlight: number;
  /** Expired, and not being revoked yet. */
  readonly due: bigint[];
  isTicking: boolean;
}

const newEpoch = (): LeadershipEpoch => ({ revokesInFlight: 0, due: [], isTicking: false });

/**
 * The leader's hand on the leases: it turns due deadlines into leaseRevoke commands, keeps the replicated lease
 * clock moving, and answers grants and renewals (lease/DESIGN.md). On other members it does nothing.
 */
export class LeaseManager {
  readonly #lessor: Lessor;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #propose: ServerNode["propose"];
  readonly #proposeAsLeader: ServerNode["propose"];
  readonly #readBarrier: () => Promise<void>;
  readonly #beforeRenewal: (() => Promise<void>) | undefined;
  readonly #isLeaderOf: (term: number) => boolean;
  readonly #loggedIndex: () => number;
  readonly #appliedIndex: () => number;
  readonly #idPrefix: bigint;
  readonly #minTtlSeconds: number;
  readonly #timeoutMs: number;
  readonly #leasesPerCommandMax: number;
  #timers: Timer[] = [];
  /** Of the last promotion. */
  #term = 0;
  #epoch = newEpoch();
  #idCount: bigint;
  /** Renewals that need their lease to float first; one command takes what gathered in a turn, as far as it has room. */
  #floatBatch: FloatBatch | undefined;
  /** Those commands that wait for their answer. */
  readonly #floating = new Set<Deferred<void>>();
  /** Renewals that came too late and wait for the revoke. */
  readonly #expiring = new Map<bigint, Deferred<void>>();
  /** Settles when the last listing so far has been made; and the one after it, until it begins. */
  #listed: Promise<unknown> = Promise.resolve();
  #nextListing: Promise<bigint[]> | undefined;
  /** For metrics. */
  expiredTotal = 0;
  renewedTotal = 0;

  constructor(options: {
    readonly lessor: Lessor;
    readonly clock: Clock;
    readonly log: Log;
    readonly propose: ServerNode["propose"];
    /** As propose, but rejects with notLeader instead of sending the command to another member. */
    readonly proposeAsLeader: ServerNode["propose"];
    /** ServerNode.readBarrier: whoever leads by then has confirmed it with a quorum. */
    readonly readBarrier: () => Promise<void>;
    /** Holds up a renewal whose lease is there (NodeOptions.beforeRenewal). */
    readonly beforeRenewal?: (() => Promise<void>) | undefined;
    /** Whether this member leads now, in that term. */
    readonly isLeaderOf: (term: number) => boolean;
    /** The last entry of this member's log, and the last one that is applied. */
    readonly loggedIndex: () => number;
    readonly appliedIndex: () => number;
    readonly memberId: bigint;
    readonly minTtlSeconds: number;
    /** How long a renewal of an expired lease waits for its revoke; also the pause before a failed revoke is retried. */
    readonly timeoutMs: number;
    readonly requestSizeBytesMax: number;
  }) {
    this.#lessor = options.lessor;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#propose = options.propose;
    this.#proposeAsLeader = options.proposeAsLeader;
    this.#readBarrier = options.readBarrier;
    this.#beforeRenewal = options.beforeRenewal;
    this.#isLeaderOf = options.isLeaderOf;
    this.#loggedIndex = options.loggedIndex;
    this.#appliedIndex = options.appliedIndex;
    this.#idPrefix = (options.memberId & 0x7fffn) << 48n;
    this.#idCount = (BigInt(Math.floor(options.clock.wallMs())) << 8n) & ID_COUNT_MASK;
    this.#minTtlSeconds = options.minTtlSeconds;
    this.#timeoutMs = options.timeoutMs;
    this.#leasesPerCommandMax = Math.min(
      limits.leasesPerCommandMax,
      Math.floor(options.requestSizeBytesMax / LEASE_IN_COMMAND_BYTES),
    );
  }

  /** This member leads and has applied the first entry of `term`, its own. */
  promote(term: number): void {
    if (this.#lessor.isPrimary && this.#term === term) return;
    this.#term = term;
    this.#epoch = newEpoch();
    this.#lessor.promote(this.#clock.nowMs());
    this.#takeOver(this.#epoch);
    this.stop();
    this.#timers = [
      this.#clock.every(EXPIRY_SCAN_MS, () => this.#revokeDue()),
      this.#clock.every(TICK_MS, () => this.#tick()),
    ];
  }

  /** Whoever waits for what this member alone can do is sent to the next leader. */
  demote(): void {
    this.stop();
    this.#epoch = newEpoch();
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

  /** On any member. Throws leaseTtlTooLarge, leaseExists, and what propose throws. */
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
    const leaseTimeMs = this.#lessor.proposalLeaseTimeMs(this.#clock.nowMs());
    if (leaseTimeMs !== LEASE_TIME_UNKNOWN) {
      try {
        return await this.#proposeAsLeader({ ...grant, leaseTimeMs }, caller, call);
      } catch (error) {
        if (!(error instanceof RequestError) || error.code !== "notLeader") throw error;
      }
    }
    // The next leader's lease clock shows another time: this member's would move it.
    return await this.#propose({ ...grant, leaseTimeMs: LEASE_TIME_UNKNOWN }, caller, call);
  }

  /**
   * The TTL after renewal; 0 when the lease is gone. A lease that just expired is waited for. Either is answered
   * only when a quorum has confirmed meanwhile that this member leads: another leader would count otherwise. Throws
   * notPrimaryLessor, leaderChanged, timeout.
   */
  async renew(id: bigint): Promise<number> {
    for (;;) {
      const nowMs = this.#clock.nowMs();
      const outcome = this.#lessor.renew(id, nowMs);
      switch (outcome.kind) {
        case "renewed":
          if (this.#beforeRenewal !== undefined) await this.#beforeRenewal();
          await this.#confirmLeadership();
          // What others have answered by now is applied here: the lease may be gone.
          if (!this.#lessor.has(id)) return 0;
          this.#lessor.confirmed(id, nowMs);
          if (!(await this.#renewAgain(id))) break;
          this.renewedTotal++;
          return outcome.ttlSeconds;
        case "unknown":
          await this.#confirmLeadership();
          if (!this.#lessor.has(id)) return 0;
          break;
        case "needsFloat":
          await this.#float(id);
          break;
        case "expiring":
          await this.#waitForRevoke(id);
          return 0;
      }
    }
  }

  /**
   * To confirm a renewal may have taken long, and clients count from the answer. A tick may have fixed the lease meanwhile, with
   * what it had left: so it would come to the next leader. False: it has ended, or another member counts its time now.
   */
  async #renewAgain(id: bigint): Promise<boolean> {
    const renew = (): RenewOutcome["kind"] => this.#lessor.renew(id, this.#clock.nowMs()).kind;
    const outcome = renew();
    if (outcome !== "needsFloat") return outcome === "renewed";
    await this.#float(id);
    return renew() === "renewed";
  }

  /**
   * What the leader of the present term knows; by then it has applied what other members have answered before the call.
   * Throws notPrimaryLessor, leaderChanged, timeout.
   */
  async timeToLive(id: bigint, withKeys: boolean): Promise<LeaseTimeToLiveResponse> {
    await this.#confirmLeadership();
    const found = this.#lessor.timeToLive(id, this.#clock.nowMs(), withKeys);
    if (found === undefined) return { header: undefined, id, ttl: -1, grantedTtl: 0, keys: [] };
    return {
      header: undefined,
      id,
      ttl: found.ttlSeconds,
      grantedTtl: found.grantedTtlSeconds,
      keys: found.keys,
    };
  }

  /** All ids, the one with the least time left first. One listing at a time is made: who comes meanwhile shares the next. */
  leases(): Promise<bigint[]> {
    if (this.#nextListing === undefined) {
      const listing = this.#listed.then(() => {
        this.#nextListing = undefined;
        return runSliced(this.#lessor.leases(this.#clock.nowMs()), () => yieldToEventLoop(this.#clock));
      });
      this.#nextListing = listing;
      this.#listed = listing.then(
        () => undefined,
        () => undefined,
      );
    }
    return this.#nextListing;
  }

  /** A leaseRevoke was applied. */
  revokeApplied(id: bigint): void {
    const waiting = this.#expiring.get(id);
    if (waiting === undefined) return;
    this.#expiring.delete(id);
    waiting.resolve();
  }

  /**
   * Resolves when a quorum has confirmed, after the call, that this member leads, and still in the term in which it counts.
   * A barrier alone proves nothing of that: when this member is deposed, the next leader confirms what waits.
   */
  async #confirmLeadership(): Promise<void> {
    const term = this.#term;
    if (!this.#lessor.isPrimary) throw new RequestError("notPrimaryLessor");
    await this.#readBarrier();
    if (this.#term !== term || !this.#isLeaderOf(term)) throw new RequestError("leaderChanged");
  }

  /** A bite in each turn: there may be a million. */
  #takeOver(epoch: LeadershipEpoch): void {
    if (epoch !== this.#epoch || !this.#lessor.takeOver(TAKEOVER_BATCH_SIZE)) return;
    this.#clock.defer(() => this.#takeOver(epoch));
  }

  /** Positive and never one that is in use. The count starts at the time, so a later run goes on above this one. */
  #nextId(): bigint {
    for (;;) {
      this.#idCount = (this.#idCount + 1n) & ID_COUNT_MASK;
      const id = this.#idPrefix | this.#idCount;
      if (id !== 0n && !this.#lessor.has(id)) return id;
    }
  }

  #float(id: bigint): Promise<void> {
    if (this.#floatBatch === undefined || this.#floatBatch.ids.size >= this.#leasesPerCommandMax) {
      const batch: FloatBatch = { ids: new Set(), done: createDeferred() };
      this.#floatBatch = batch;
      this.#clock.defer(() => {
        if (this.#floatBatch === batch) this.#floatBatch = undefined;
        this.#floating.add(batch.done);
        this.#proposeAsLeader({ kind: "leaseFloat", ids: [...batch.ids] })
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
      const created = createDeferred<void>();
      waiting = created;
      this.#expiring.set(id, created);
      this.#clock.after(this.#timeoutMs, () => {
        if (this.#expiring.get(id) !== created) return;
        this.#expiring.delete(id);
        created.reject(new RequestError("timeout"));
      });
    }
    return waiting.promise;
  }

  #revokeDue(): void {
    if (!this.#lessor.isPrimary) return;
    const { due } = this.#epoch;
    const capacity = limits.leaseRevokesPerScanMax - due.length;
    if (capacity > 0) due.push(...this.#lessor.dueForRevoke(this.#clock.nowMs(), capacity));
    this.#revokeNext(this.#epoch);
  }

  #revokeNext(epoch: LeadershipEpoch): void {
    while (epoch === this.#epoch && epoch.revokesInFlight < REVOKES_IN_FLIGHT_MAX && epoch.due.length > 0) {
      const id = epoch.due.shift()!;
      // Its client may have revoked it meanwhile, and granted another one under the same id.
      if (!this.#lessor.isExpiring(id)) continue;
      epoch.revokesInFlight++;
      this.#proposeAsLeader({ kind: "leaseRevoke", request: { id } }, memberItself)
        .then(
          () => {
            this.expiredTotal++;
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
    // Somebody else revoked it first: gone is gone. Or another leader sees to it.
    if (error instanceof RequestError && error.code === "leaseNotFound") return;
    if (epoch !== this.#epoch) return;
    this.#log.warn("revoking an expired lease failed, it will be tried again", {
      lease: id.toString(16),
      error: error.message,
    });
    this.#retryRevokeLater(id, epoch, this.#loggedIndex());
  }

  /**
   * After a time-out the revoke may still be applied. Until the log is applied that may hold it, up to `loggedIndex`, a second
   * one could come behind a grant of another lease under the same id, and end that.
   */
  #retryRevokeLater(id: bigint, epoch: LeadershipEpoch, loggedIndex: number): void {
    this.#clock.after(this.#timeoutMs, () => {
      if (epoch !== this.#epoch) return;
      if (this.#appliedIndex() < loggedIndex) this.#retryRevokeLater(id, epoch, loggedIndex);
      else this.#lessor.revokeFailed(id);
    });
  }

  #tick(): void {
    const epoch = this.#epoch;
    if (!this.#lessor.isPrimary || epoch.isTicking) return;
    const tick = this.#lessor.nextTick(this.#clock.nowMs(), this.#leasesPerCommandMax);
    if (tick === undefined) return;
    epoch.isTicking = true;
    this.#proposeAsLeader({ kind: "leaseTick", ...tick })
      .catch((error: Error) => {
        // Only a refusal says that the tick is never applied; after a time-out it may still be.
        if (epoch !== this.#epoch) return;
        if (error instanceof RequestError && DEFINITE_REJECTIONS.has(error.code))
          this.#lessor.tickFailed(tick);
        else this.#log.warn("lease clock tick failed", { error: error.message });
      })
      .finally(() => {
        epoch.isTicking = false;
      });
  }
}
