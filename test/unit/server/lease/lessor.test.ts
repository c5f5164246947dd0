import { strict as assert } from "node:assert";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { LEASE_TIME_UNKNOWN, Lessor } from "../../../../src/server/lease/index.ts";
import { runSync } from "../../../../src/server/util/time-slicing.ts";
import { assertCpuMsBelow } from "../../../support/harness/test-clock.ts";

function key(text: string): ByteString {
  return text as ByteString;
}

function throwsCode(fn: () => unknown, code: string): void {
  assert.throws(fn, (error) => error instanceof RequestError && error.code === code);
}

/** Promotes the lessor and takes over all its leases. */
function promote(lessor: Lessor, nowMs: number): void {
  lessor.promote(nowMs);
  assert.equal(lessor.takeOver(Number.POSITIVE_INFINITY), false);
}

/** Returns a leader promoted at monotonic time 1000 with the fixed lease 1, whose TTL is 10 s. */
function createLeader(): Lessor {
  const lessor = new Lessor();
  promote(lessor, 1_000);
  lessor.grant(1n, 10, lessor.proposalLeaseTimeMs(1_000));
  return lessor;
}

/** Like createLeader, but lease 1 is floating. */
function createFloating(): Lessor {
  const lessor = createLeader();
  lessor.float([1n]);
  return lessor;
}

function restart(lessor: Lessor): Lessor {
  const { leaseTimeMs, leases } = lessor.openSnapshot();
  const next = new Lessor();
  next.restore({ leaseTimeMs, leases: [...leases] });
  return next;
}

describe("Lessor: replicated state", () => {
  it("rejects a TTL above the limit and an id that already exists", () => {
    const lessor = new Lessor();
    throwsCode(() => lessor.grant(1n, limits.leaseTtlSecondsMax + 1, 0), "leaseTtlTooLarge");
    lessor.grant(1n, limits.leaseTtlSecondsMax, 0);
    throwsCode(() => lessor.grant(1n, 5, 0), "leaseExists");
    assert.equal(lessor.size, 1);
  });

  it("fails an assertion if a lease is granted with id 0 or TTL 0", () => {
    const lessor = new Lessor();
    assert.throws(() => lessor.grant(0n, 5, 0), /lease with id 0/);
    assert.throws(() => lessor.grant(1n, 0, 0), /TTL of 0 or less/);
  });

  it("accepts negative and 64-bit ids", () => {
    const lessor = new Lessor();
    const ids = [-1n, -(2n ** 63n), 2n ** 63n - 1n];
    for (const id of ids) lessor.grant(id, 5, 0);
    lessor.attach(ids[1]!, key("a"));
    assert.deepEqual(runSync(lessor.leases(0)), ids);
    assert.deepEqual([...lessor.keysOf(ids[1]!)!], ["a"]);
    lessor.revoke(ids[1]!);
    assert.equal(lessor.has(ids[1]!), false);
    assert.equal(lessor.has(ids[2]!), true);
  });

  it("tracks the attached keys of a lease until it is revoked", () => {
    const lessor = new Lessor();
    lessor.grant(1n, 5, 0);
    for (const name of ["b", "\xff", "a", "c", "B"]) lessor.attach(1n, key(name));
    lessor.detach(1n, key("c"));
    lessor.detach(9n, key("c"));
    assert.deepEqual([...lessor.keysOf(1n)!], ["b", "\xff", "a", "B"]);
    lessor.revoke(1n);
    assert.equal(lessor.keysOf(1n), undefined);
    throwsCode(() => lessor.revoke(1n), "leaseNotFound");
    assert.throws(() => lessor.attach(1n, key("a")), /attach a key to a lease that does not exist/);
  });

  it("never moves the cluster-wide time that is used for lease deadlines backwards", () => {
    const lessor = new Lessor();
    lessor.tick({ leaseTimeMs: 5_000, fixed: [] });
    lessor.tick({ leaseTimeMs: 4_000, fixed: [{ id: 9n, deadlineMs: 1 }] });
    lessor.grant(1n, 1, 3_000);
    assert.equal(lessor.leaseTimeMs, 5_000);
    assert.deepEqual([...lessor.openSnapshot().leases], [{ id: 1n, ttlSeconds: 1, deadlineMs: 6_000 }]);
  });

  it("restores the same state from a snapshot", () => {
    const lessor = createFloating();
    lessor.grant(2n, 20, 0);
    const copy = restart(lessor);
    assert.equal(copy.leaseTimeMs, lessor.leaseTimeMs);
    assert.deepEqual([...copy.openSnapshot().leases], [...lessor.openSnapshot().leases]);
    assert.throws(() => lessor.restore({ leaseTimeMs: 0, leases: [] }), /leader/);
  });

  it("reports remaining times on a follower from the replicated state", () => {
    const follower = new Lessor();
    follower.grant(1n, 10, 0);
    follower.grant(2n, 5, 0);
    follower.tick({ leaseTimeMs: 4_500, fixed: [] });
    follower.float([2n]);
    assert.deepEqual(follower.timeToLive(1n, 0, false), { ttlSeconds: 5, grantedTtlSeconds: 10, keys: [] });
    assert.equal(follower.timeToLive(2n, 0, false)?.ttlSeconds, 5);
    assert.equal(follower.timeToLive(3n, 0, false), undefined);
    assert.deepEqual(runSync(follower.leases(0)), [2n, 1n]);
    assert.equal(follower.nextWakeMs(), undefined);
    assert.equal(follower.isPrimary, false);
  });

  it("stores no deadline for a lease granted through a follower, so the lease gets its full TTL under the next leader", () => {
    const follower = new Lessor();
    assert.equal(follower.proposalLeaseTimeMs(5_000), LEASE_TIME_UNKNOWN);
    follower.grant(1n, 10, LEASE_TIME_UNKNOWN);
    assert.deepEqual(
      [...follower.openSnapshot().leases],
      [{ id: 1n, ttlSeconds: 10, deadlineMs: undefined }],
    );
    promote(follower, 60_000);
    assert.deepEqual(follower.dueForRevoke(69_999, 1), []);
    assert.deepEqual(follower.dueForRevoke(70_000, 1), [1n]);
  });

  it("rejects leader-only operations on a follower", () => {
    const follower = new Lessor();
    follower.grant(1n, 10, 0);
    throwsCode(() => follower.renew(1n, 0), "notPrimaryLessor");
    throwsCode(() => follower.nextTick(0), "notPrimaryLessor");
    throwsCode(() => follower.dueForRevoke(0, 1), "notPrimaryLessor");
    follower.revokeFailed(1n);
    follower.tickFailed({ leaseTimeMs: 0, fixed: [{ id: 1n, deadlineMs: 0 }] });
    follower.demote();
  });
});

describe("Lessor: expiry on the leader", () => {
  it("reports an expired lease for revocation only once, unless the revocation fails", () => {
    const lessor = createLeader();
    assert.equal(lessor.nextWakeMs(), 11_000);
    assert.deepEqual(lessor.dueForRevoke(10_999, 10), []);
    assert.deepEqual(lessor.dueForRevoke(11_000, 10), [1n]);
    assert.deepEqual(lessor.dueForRevoke(12_000, 10), []);
    assert.equal(lessor.nextWakeMs(), undefined);
    lessor.revokeFailed(1n);
    lessor.revokeFailed(1n);
    lessor.revokeFailed(7n);
    assert.deepEqual(lessor.dueForRevoke(12_000, 10), [1n]);
    lessor.revoke(1n);
    lessor.revokeFailed(1n);
    assert.deepEqual(lessor.dueForRevoke(99_000, 10), []);
  });

  it("returns at most the requested number of expired leases, oldest first", () => {
    const lessor = new Lessor();
    promote(lessor, 0);
    for (let i = 1; i <= 5; i++) lessor.grant(BigInt(i), 6 - i, 0);
    assert.deepEqual(runSync(lessor.leases(0)), [5n, 4n, 3n, 2n, 1n]);
    assert.deepEqual(lessor.dueForRevoke(10_000, 2), [5n, 4n]);
    assert.deepEqual(lessor.dueForRevoke(10_000, 9), [3n, 2n, 1n]);
  });

  it("counts a granted TTL from when the grant is applied", () => {
    const lessor = new Lessor();
    promote(lessor, 1_000);
    const leaseTimeMs = lessor.proposalLeaseTimeMs(2_000);
    lessor.observe(2_700);
    lessor.observe(2_600);
    lessor.grant(1n, 10, leaseTimeMs);
    assert.equal(lessor.nextWakeMs(), 12_700);
    lessor.grant(2n, 3, lessor.proposalLeaseTimeMs(3_000));
    assert.equal(lessor.nextWakeMs(), 6_000);
  });

  it("reports a lease's remaining TTL in whole seconds, and as negative if the lease is seconds overdue but not yet revoked", () => {
    const lessor = createLeader();
    lessor.attach(1n, key("b"));
    lessor.attach(1n, key("a"));
    assert.deepEqual(lessor.timeToLive(1n, 1_001, true), {
      ttlSeconds: 9,
      grantedTtlSeconds: 10,
      keys: ["b", "a"],
    });
    assert.equal(lessor.timeToLive(1n, 11_900, false)?.ttlSeconds, 0);
    assert.equal(lessor.timeToLive(1n, 13_500, false)?.ttlSeconds, -2);
  });

  it("continues a lease's countdown after a leader change if the lease's deadline is in the Raft log", () => {
    const lessor = createLeader();
    assert.deepEqual(lessor.nextTick(5_000), { leaseTimeMs: 4_000, fixed: [] });
    lessor.tick({ leaseTimeMs: 4_000, fixed: [] });
    const next = restart(lessor);
    promote(next, 70_000);
    assert.equal(next.nextWakeMs(), 76_000);
    assert.equal(next.proposalLeaseTimeMs(70_500.7), 4_500);
  });

  it("gives an almost expired lease a minimum remaining time (leaseRemainingSecondsMin, capped at its TTL) after a leader change", () => {
    const lessor = new Lessor();
    const leastMs = limits.leaseRemainingSecondsMin * 1000;
    lessor.grant(1n, 100, 0);
    lessor.grant(2n, 2, 0);
    lessor.tick({ leaseTimeMs: 99_000, fixed: [] });
    promote(lessor, 200_000);
    assert.deepEqual(lessor.dueForRevoke(201_999, 9), []);
    assert.deepEqual(lessor.dueForRevoke(202_000, 9), [2n]);
    assert.equal(lessor.timeToLive(1n, 200_000, false)?.ttlSeconds, limits.leaseRemainingSecondsMin);
    assert.deepEqual(lessor.dueForRevoke(200_000 + leastMs - 1, 9), []);
    assert.deepEqual(lessor.dueForRevoke(200_000 + leastMs, 9), [1n]);
  });

  it("can renew, query and revoke a lease while a new leader is still setting up the expiry timers", () => {
    const lessor = new Lessor();
    for (const id of [1n, 2n, 3n, 4n]) lessor.grant(id, 10, LEASE_TIME_UNKNOWN);
    lessor.promote(1_000);
    assert.equal(lessor.takeOver(1), true);
    assert.deepEqual(lessor.renew(3n, 2_000), { kind: "renewed", ttlSeconds: 10 });
    assert.equal(lessor.timeToLive(4n, 2_000, false)?.ttlSeconds, 9);
    lessor.revoke(2n);
    assert.deepEqual(lessor.dueForRevoke(11_500, 9), [1n]);
    assert.equal(lessor.takeOver(9), false);
    assert.deepEqual(lessor.dueForRevoke(11_500, 9), [4n]);
    assert.deepEqual(lessor.dueForRevoke(12_000, 9), [3n]);
  });

  it("ignores the failure of a lease command that this member proposed in an earlier term", () => {
    const lessor = createFloating();
    const tick = lessor.nextTick(6_000)!;
    assert.equal(tick.fixed.length, 1);
    assert.deepEqual(lessor.dueForRevoke(11_000, 9), [1n]);
    lessor.demote();
    lessor.promote(20_000);
    lessor.revokeFailed(1n);
    lessor.tickFailed(tick);
    assert.equal(lessor.nextWakeMs(), undefined);
    assert.deepEqual(lessor.renew(1n, 20_000), { kind: "renewed", ttlSeconds: 10 });
    assert.equal(lessor.nextWakeMs(), 30_000);
  });

  it("reports a renewed lease's new TTL only after a quorum has confirmed that this member is still the leader", () => {
    const lessor = createLeader();
    assert.deepEqual(lessor.renew(1n, 6_000), { kind: "needsFloat" });
    assert.equal(lessor.timeToLive(1n, 6_000, false)?.ttlSeconds, 5);
    lessor.float([1n]);
    assert.deepEqual(lessor.renew(1n, 6_000), { kind: "renewed", ttlSeconds: 10 });
    assert.equal(lessor.timeToLive(1n, 6_000, false)?.ttlSeconds, 5);
    lessor.confirmed(1n, 6_000);
    lessor.confirmed(1n, 5_000);
    lessor.confirmed(7n, 6_000);
    assert.equal(lessor.timeToLive(1n, 6_000, false)?.ttlSeconds, 10);
  });

  it("gives a lease its full TTL after a leader change if its deadline was kept only in the old leader's memory", () => {
    const lessor = createFloating();
    const next = restart(lessor);
    promote(next, 70_000);
    assert.equal(next.nextWakeMs(), 80_000);
    assert.deepEqual(next.renew(1n, 71_000), { kind: "renewed", ttlSeconds: 10 });
  });

  it("forgets expiry times and pending expirations when it is demoted", () => {
    const lessor = createLeader();
    assert.deepEqual(lessor.dueForRevoke(11_000, 1), [1n]);
    lessor.demote();
    assert.equal(lessor.nextWakeMs(), undefined);
    promote(lessor, 20_000);
    assert.deepEqual(lessor.renew(1n, 20_000), { kind: "needsFloat" });
  });
});

describe("Lessor: renewals", () => {
  it("renews a lease in the leader's memory alone, unless the lease's current deadline is stored in the Raft log", () => {
    const lessor = createLeader();
    assert.deepEqual(lessor.renew(1n, 4_000), { kind: "needsFloat" });
    assert.equal(lessor.nextWakeMs(), 14_000, "the lease must not expire while the renewal is in flight");
    lessor.float([1n, 7n]);
    assert.deepEqual(lessor.renew(1n, 4_100), { kind: "renewed", ttlSeconds: 10 });
    assert.deepEqual(lessor.renew(1n, 5_000), { kind: "renewed", ttlSeconds: 10 });
    assert.equal(lessor.nextWakeMs(), 15_000);
    lessor.float([1n]);
    assert.equal(lessor.nextTick(5_000), undefined, "no tick is needed without a fixed lease");
  });

  it("reports a revoked or never granted lease as unknown", () => {
    const lessor = createFloating();
    lessor.revoke(1n);
    assert.deepEqual(lessor.renew(1n, 1_000), { kind: "unknown" });
    assert.deepEqual(lessor.renew(2n, 1_000), { kind: "unknown" });
  });

  it("does not renew an expired lease, whether or not its revocation has started", () => {
    const lessor = createFloating();
    assert.deepEqual(lessor.renew(1n, 11_000), { kind: "expiring" });
    assert.deepEqual(lessor.dueForRevoke(11_000, 1), [1n]);
    lessor.float([1n]);
    assert.deepEqual(lessor.renew(1n, 11_000), { kind: "expiring" });
    lessor.revokeFailed(1n);
    assert.deepEqual(lessor.renew(1n, 11_000), { kind: "expiring" });
  });

  it("does not write a lease's deadline to the Raft log while the lease is being revoked", () => {
    const lessor = createLeader();
    assert.deepEqual(lessor.dueForRevoke(11_000, 1), [1n]);
    lessor.float([1n]);
    assert.equal(lessor.nextTick(30_000), undefined);
  });
});

describe("The periodic Raft log entry that records the deadlines of idle leases", () => {
  it("includes a lease that has not been renewed for 40 % of its TTL", () => {
    const lessor = createFloating();
    assert.equal(lessor.nextTick(4_999), undefined);
    const tick = lessor.nextTick(5_000);
    assert.deepEqual(tick, { leaseTimeMs: 4_000, fixed: [{ id: 1n, deadlineMs: 10_000 }] });
    assert.equal(lessor.nextTick(5_100), undefined, "a lease must be listed in only one tick");
    lessor.tick(tick!);
    assert.deepEqual([...lessor.openSnapshot().leases], [{ id: 1n, ttlSeconds: 10, deadlineMs: 10_000 }]);
    assert.deepEqual(lessor.nextTick(6_000), { leaseTimeMs: 5_000, fixed: [] });
  });

  it("omits a lease that is renewed frequently", () => {
    const lessor = createFloating();
    for (let nowMs = 1_000; nowMs < 60_000; nowMs += 3_333) {
      assert.equal(lessor.renew(1n, nowMs).kind, "renewed");
      assert.equal(lessor.nextTick(nowMs), undefined);
    }
  });

  it("forces renewals of the leases that it lists to go through the Raft log while it is in flight", () => {
    const lessor = createFloating();
    const tick = lessor.nextTick(5_000)!;
    assert.deepEqual(lessor.renew(1n, 5_100), { kind: "needsFloat" });
    assert.equal(lessor.nextTick(9_500), undefined, "no second tick may fix the lease meanwhile");
    lessor.tick(tick);
    lessor.float([1n]);
    assert.deepEqual(lessor.renew(1n, 9_600), { kind: "renewed", ttlSeconds: 10 });
    const next = restart(lessor);
    promote(next, 0);
    assert.equal(next.nextWakeMs(), 10_000);
  });

  it("keeps a listed lease's renewals going through the Raft log, even if an earlier renewal is applied before the entry", () => {
    const lessor = createFloating();
    const tick = lessor.nextTick(5_000)!;
    lessor.float([1n]);
    assert.deepEqual(lessor.renew(1n, 5_200), { kind: "needsFloat" });
    lessor.tick(tick);
    assert.deepEqual(lessor.renew(1n, 5_300), { kind: "needsFloat" });
  });

  it("includes a lease again if proposing the previous entry for that lease failed", () => {
    const lessor = createFloating();
    const tick = lessor.nextTick(5_000)!;
    lessor.tickFailed(tick);
    assert.deepEqual(lessor.renew(1n, 5_100), { kind: "renewed", ttlSeconds: 10 });
    assert.equal(lessor.nextTick(5_200), undefined);
    assert.equal(lessor.nextTick(9_100)?.fixed.length, 1);
    lessor.revoke(1n);
    lessor.tickFailed(tick);
  });

  it("omits a lease whose deadline an earlier entry has already recorded", () => {
    const lessor = createFloating();
    lessor.tick({ leaseTimeMs: 100, fixed: [{ id: 1n, deadlineMs: 9_000 }] });
    assert.deepEqual(lessor.nextTick(9_000), { leaseTimeMs: 8_000, fixed: [] });
  });

  it("lists a limited number of leases (leasesPerCommandMax) and leaves the rest to the next entry", () => {
    const lessor = new Lessor();
    const ids = Array.from({ length: limits.leasesPerCommandMax + 1 }, (_, i) => BigInt(i + 1));
    for (const id of ids) lessor.grant(id, 10, 0);
    lessor.float(ids);
    promote(lessor, 0);
    assert.equal(lessor.nextTick(4_000)?.fixed.length, limits.leasesPerCommandMax);
    assert.equal(lessor.nextTick(5_000)?.fixed.length, 1);
  });

  it("records the current time as the deadline of a lease that has already expired", () => {
    const lessor = createFloating();
    assert.deepEqual(lessor.nextTick(30_000), {
      leaseTimeMs: 29_000,
      fixed: [{ id: 1n, deadlineMs: 29_000 }],
    });
  });
});

describe("Lessor: many leases", () => {
  it("grants, renews and expires 100,000 leases quickly", () => {
    assertCpuMsBelow(5_000, () => {
      const lessor = new Lessor();
      promote(lessor, 0);
      const count = 100_000;
      for (let i = 1; i <= count; i++) lessor.grant(BigInt(i), 60 + (i % 97), 0);
      lessor.float(Array.from({ length: count }, (_, i) => BigInt(i + 1)));
      for (let i = 1; i <= count; i++) lessor.renew(BigInt(i), 1_000);
      let expired = 0;
      for (let due = lessor.dueForRevoke(1e9, 500); due.length > 0; due = lessor.dueForRevoke(1e9, 500)) {
        for (const id of due) lessor.revoke(id);
        expired += due.length;
      }
      assert.equal(expired, count);
    });
  });
});
