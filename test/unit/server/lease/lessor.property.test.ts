import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import { limits } from "../../../../src/lib/limits.ts";
import type { LeaseTick } from "../../../../src/server/lease/index.ts";
import { Lessor } from "../../../../src/server/lease/index.ts";

const runs = Number(process.env["LEASE_PROPERTY_RUNS"] ?? 1_000);

/** Returns the minimum time that a lease has left after a leader change. */
function leastLeftMs(ttlMs: number): number {
  return Math.min(ttlMs, limits.leaseRemainingSecondsMin * 1000);
}

type Entry =
  | { readonly kind: "grant"; readonly id: bigint; readonly ttl: number; readonly leaseTimeMs: number }
  | { readonly kind: "tick"; readonly tick: LeaseTick }
  | { readonly kind: "float"; readonly ids: readonly bigint[] }
  | { readonly kind: "revoke"; readonly id: bigint };

/** A log entry and the time at which the leader proposed it. */
interface Logged {
  readonly entry: Entry;
  readonly proposedAtMs: number;
}

interface Guarantee {
  readonly ttlMs: number;
  /** The lease must not expire before this time. */
  earliestMs: number;
  /** The lease must have expired by this time. */
  latestMs: number;
}

/**
 * Simulates successive leaders over one log. Applied entries are never lost, and a crash keeps only some of
 * the others. Real time always advances, but the lease clock stops while there is no leader.
 */
class Simulation {
  nowMs = 10_000;
  lessor = new Lessor();
  readonly guarantees = new Map<bigint, Guarantee>();
  readonly #log: Logged[] = [];
  #applied = 0;
  /** The real time at which the latest applied lease time was taken. */
  #stampedAtMs = 0;
  #waiting: { readonly id: bigint; readonly logIndex: number }[] = [];
  #expired = new Set<bigint>();
  #granting = new Set<bigint>();

  constructor() {
    this.#promote();
  }

  #promote(): void {
    this.lessor.promote(this.nowMs);
    this.lessor.takeOver(Number.POSITIVE_INFINITY);
    this.#stampedAtMs = this.nowMs;
  }

  wait(durationMs: number): void {
    this.nowMs += durationMs;
  }

  propose(entry: Entry): void {
    this.#log.push({ entry, proposedAtMs: this.nowMs });
  }

  grant(id: bigint, ttl: number): void {
    if (this.#granting.has(id) || this.lessor.has(id)) return;
    this.#granting.add(id);
    this.propose({ kind: "grant", id, ttl, leaseTimeMs: this.lessor.proposalLeaseTimeMs(this.nowMs) });
  }

  keepAlive(id: bigint): void {
    const outcome = this.lessor.renew(id, this.nowMs);
    const guarantee = this.guarantees.get(id);
    if (outcome.kind === "unknown") {
      assert.equal(guarantee, undefined);
      return;
    }
    assert(guarantee !== undefined);
    if (outcome.kind === "expiring") {
      assert(this.nowMs >= guarantee.earliestMs, "a lease expired too early");
      return;
    }
    guarantee.latestMs = this.nowMs + guarantee.ttlMs;
    if (outcome.kind === "renewed") guarantee.earliestMs = this.nowMs + guarantee.ttlMs;
    else {
      this.#waiting.push({ id, logIndex: this.#log.length });
      this.propose({ kind: "float", ids: [id] });
    }
  }

  tick(isRejected: boolean): void {
    const tick = this.lessor.nextTick(this.nowMs);
    if (tick === undefined) return;
    if (isRejected) this.lessor.tickFailed(tick);
    else this.propose({ kind: "tick", tick });
  }

  scan(max: number, fails: boolean): void {
    for (const id of this.lessor.dueForRevoke(this.nowMs, max)) {
      assert(!this.#expired.has(id), "a lease was returned for revocation twice");
      assert(this.nowMs >= this.guarantees.get(id)!.earliestMs, "a lease was revoked too early");
      if (fails) this.lessor.revokeFailed(id);
      else {
        this.#expired.add(id);
        this.propose({ kind: "revoke", id });
      }
    }
    if (fails || max < this.guarantees.size) return;
    for (const [id, { latestMs }] of this.guarantees) {
      assert(this.nowMs < latestMs || this.#expired.has(id), "a lease outlived its deadline");
    }
  }

  apply(count: number): void {
    for (let i = 0; i < count && this.#applied < this.#log.length; i++) this.#applyOne();
  }

  #applyOne(): void {
    const index = this.#applied++;
    const { entry, proposedAtMs } = this.#log[index]!;
    this.lessor.observe(this.nowMs);
    switch (entry.kind) {
      case "grant": {
        this.lessor.grant(entry.id, entry.ttl, entry.leaseTimeMs);
        this.#granting.delete(entry.id);
        this.#stampedAtMs = Math.max(this.#stampedAtMs, proposedAtMs);
        const ttlMs = entry.ttl * 1000;
        this.guarantees.set(entry.id, {
          ttlMs,
          earliestMs: proposedAtMs + ttlMs,
          latestMs: this.nowMs + ttlMs,
        });
        break;
      }
      case "tick":
        this.lessor.tick(entry.tick);
        this.#stampedAtMs = Math.max(this.#stampedAtMs, proposedAtMs);
        break;
      case "float":
        this.lessor.float(entry.ids);
        break;
      case "revoke":
        if (this.lessor.has(entry.id)) this.lessor.revoke(entry.id);
        this.guarantees.delete(entry.id);
        this.#expired.delete(entry.id);
        break;
    }
    const woken = this.#waiting.filter(({ logIndex }) => logIndex === index);
    this.#waiting = this.#waiting.filter(({ logIndex }) => logIndex !== index);
    for (const { id } of woken) this.keepAlive(id);
  }

  /**
   * Crashes the leader. `kept` of its unapplied entries survive, and a new leader starts after `electionMs`.
   */
  crash(kept: number, electionMs: number): void {
    this.#log.length = Math.min(this.#log.length, this.#applied + kept);
    this.#waiting = [];
    this.lessor.demote();
    const snapshot = this.lessor.openSnapshot();
    const leases = [...snapshot.leases];
    this.lessor = new Lessor();
    this.lessor.restore({ leaseTimeMs: snapshot.leaseTimeMs, leases });
    this.apply(Infinity);
    this.nowMs += electionMs;
    this.#granting.clear();
    this.#expired.clear();
    const floating = new Set(
      [...this.lessor.openSnapshot().leases]
        .filter((lease) => lease.deadlineMs === undefined)
        .map(({ id }) => id),
    );
    for (const [id, guarantee] of this.guarantees) {
      if (floating.has(id)) guarantee.latestMs = this.nowMs + guarantee.ttlMs;
      else guarantee.latestMs += this.nowMs - this.#stampedAtMs;
      guarantee.latestMs = Math.max(guarantee.latestMs, this.nowMs + leastLeftMs(guarantee.ttlMs));
    }
    this.#promote();
  }
}

const id = fc.integer({ min: -2, max: 2 }).map((n) => (n === 0 ? 2n ** 63n - 1n : BigInt(n)));
const step = fc.oneof(
  { weight: 6, arbitrary: fc.nat(1_500).map((ms) => (simulation: Simulation) => simulation.wait(ms)) },
  {
    weight: 2,
    arbitrary: fc.tuple(id, fc.integer({ min: 1, max: 8 })).map(([id, ttl]) => (simulation: Simulation) => {
      simulation.grant(id, ttl);
    }),
  },
  { weight: 5, arbitrary: id.map((id) => (simulation: Simulation) => simulation.keepAlive(id)) },
  { weight: 4, arbitrary: fc.nat(9).map((n) => (simulation: Simulation) => simulation.tick(n === 0)) },
  {
    weight: 6,
    arbitrary: fc.integer({ min: 1, max: 4 }).map((n) => (simulation: Simulation) => simulation.apply(n)),
  },
  {
    weight: 3,
    arbitrary: fc.tuple(fc.constantFrom(1, 100), fc.nat(4)).map(([max, n]) => (simulation: Simulation) => {
      simulation.scan(max, n === 0);
    }),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.nat(3), fc.nat(2_000)).map(([kept, electionMs]) => (simulation: Simulation) => {
      simulation.crash(kept, electionMs);
    }),
  },
);

describe("Lease expiry across simulated leader crashes", () => {
  it("happens exactly once for each lease, neither before its TTL has passed nor later than the allowed delay", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
        const simulation = new Simulation();
        for (const one of steps) one(simulation);
        simulation.apply(Infinity);
        simulation.scan(100, false);
        simulation.wait(100_000);
        simulation.scan(100, false);
        simulation.apply(Infinity);
        assert.equal(simulation.guarantees.size, 0);
        assert.equal(simulation.lessor.size, 0);
      }),
      { numRuns: runs },
    );
  });

  it("is delayed by at most one second per leader change, unless the lease is extended to give its client time to reconnect", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 2, max: 30 }),
        fc.nat(2_000),
        fc.array(fc.integer({ min: 50, max: 5_000 }), { maxLength: 5 }),
        (ttl, pauseMs, epochs) => {
          let lessor = new Lessor();
          let nowMs = 0;
          let ledMs = 0;
          let expectedMs = ttl * 1000;
          const lead = (durationMs: number): boolean => {
            lessor.promote(nowMs);
            lessor.takeOver(1);
            for (let i = 0; i < durationMs; i += 50, nowMs += 50, ledMs += 50) {
              if (ledMs === 0) lessor.grant(1n, ttl, lessor.proposalLeaseTimeMs(nowMs));
              if (lessor.dueForRevoke(nowMs, 1).length > 0) return true;
              if (i % 1_000 !== 0) continue;
              const tick = lessor.nextTick(nowMs);
              if (tick !== undefined) lessor.tick(tick);
            }
            return false;
          };
          let isOver = false;
          for (const durationMs of epochs) {
            if (isOver) break;
            isOver = lead(durationMs);
            const { leaseTimeMs, leases } = lessor.openSnapshot();
            const kept = [...leases];
            lessor = new Lessor();
            lessor.restore({ leaseTimeMs, leases: kept });
            nowMs += pauseMs;
            if (!isOver) expectedMs = Math.max(expectedMs + 1_000, ledMs + leastLeftMs(ttl * 1000));
          }
          if (!isOver) isOver = lead(1_000_000);
          assert(isOver);
          assert(ledMs >= ttl * 1000, `expired after ${ledMs} ms`);
          assert(ledMs <= expectedMs, `expired after ${ledMs} ms, expected at most ${expectedMs}`);
        },
      ),
      { numRuns: runs },
    );
  });
});
