import assert from "node:assert/strict";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import type { Lessor } from "../../../../../src/server/lease/index.ts";
import { LeaseManager } from "../../../../../src/server/node/leader/lease-manager.ts";
import { type Entry, entryType } from "../../../../../src/server/raft/index.ts";
import { type Command, encodeCommand } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";

function setUp() {
  const clock = new SimClock();
  const state = createState();
  const lessor: Lessor = state.lessor;
  const proposed: Command[] = [];
  const warnings: string[] = [];
  const fixture = {
    rejection: undefined as Error | undefined,
    lost: undefined as Error | undefined,
    lessor,
    /** The entries in the leader's log, from index 1. The fixture does not apply them. */
    entries: [] as Entry[],
    appliedIndex: 0,
    confirmation: Promise.resolve(),
    /** If set, proposals wait for this promise before they are applied. */
    gate: undefined as Promise<never> | undefined,
  };
  const propose = (async (command: Command) => {
    proposed.push(command);
    await fixture.gate;
    if (fixture.rejection !== undefined) throw fixture.rejection;
    lessor.observe(clock.nowMs());
    const result = state.apply(command);
    if (command.kind === "leaseRevoke") manager.revokeApplied(command.request.id);
    return result;
  }) as never;
  const node = partialNode({
    memberId: 0x1234n,
    electionTicks: 10,
    clock,
    state: fixture,
    raft: { isLeader: true, term: 1, entriesAfter: (index) => fixture.entries.slice(index) },
    proposer: { propose, proposeAsLeader: propose },
    reads: {
      waitForReadIndex: async () => {
        await fixture.confirmation;
        if (fixture.lost !== undefined) throw fixture.lost;
      },
    },
    diskProgress: { isBlocked: false },
    log: { warn: (message) => void warnings.push(message) },
  });
  const manager: LeaseManager = new LeaseManager(node);
  manager.promote(1);
  const pass = async (durationMs: number): Promise<void> => {
    for (let passed = 0; passed < durationMs; passed += 100) {
      clock.advance(100);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const settle = async <T>(promise: Promise<T>): Promise<T> => {
    let isSettled = false;
    promise.then(
      () => {
        isSettled = true;
      },
      () => {
        isSettled = true;
      },
    );
    while (!isSettled) {
      clock.runDeferred();
      await new Promise((resolve) => setImmediate(resolve));
    }
    return promise;
  };
  const kinds = (kind: Command["kind"]): number => proposed.filter((command) => command.kind === kind).length;
  return { clock, lessor, manager, proposed, fixture, pass, settle, kinds, warnings };
}

describe("LeaseManager", () => {
  it("generates distinct positive ids and raises a short TTL to the minimum", async () => {
    const { manager } = setUp();
    const ids = new Set<bigint>();
    for (let i = 0; i < 600; i++) {
      const { id, ttl } = await manager.grant(0n, -5);
      assert.ok(id > 0n && id < 2n ** 63n);
      assert.equal(ttl, 2);
      ids.add(id);
    }
    assert.equal(ids.size, 600);
  });

  it("uses the client's id, and rejects an id in use or a TTL above leaseTtlSecondsMax", async () => {
    const { manager } = setUp();
    assert.equal((await manager.grant(-7n, 10)).id, -7n);
    await assert.rejects(manager.grant(-7n, 10), /already exists/);
    await assert.rejects(manager.grant(1n, limits.leaseTtlSecondsMax + 1), /too large lease TTL/);
  });

  it("revokes an expired lease with one log entry, and not before its TTL has passed", async () => {
    const { manager, lessor, pass, kinds } = setUp();
    await manager.grant(1n, 5);
    await pass(4_900);
    assert.equal(lessor.has(1n), true);
    await pass(1_000);
    assert.equal(lessor.has(1n), false);
    assert.equal(kinds("leaseRevoke"), 1);
    assert.equal(manager.expiredTotal.value, 1);
  });

  it("writes a Raft log entry only for the first of a lease's regular renewals", async () => {
    const { manager, lessor, pass, settle, kinds } = setUp();
    await manager.grant(1n, 6);
    for (let i = 0; i < 20; i++) {
      await pass(2_000);
      assert.equal(await settle(manager.renewAsLeader(1n)), 6);
    }
    assert.equal(lessor.has(1n), true);
    assert.equal(kinds("leaseFloat"), 1);
  });

  it("writes one Raft log entry for several leases that are first renewed in the same event-loop iteration", async () => {
    const { manager, settle, kinds } = setUp();
    for (const id of [1n, 2n, 3n]) await manager.grant(id, 60);
    const renewals = [1n, 2n, 3n].map((id) => manager.renewAsLeader(id));
    assert.deepEqual(await settle(Promise.all(renewals)), [60, 60, 60]);
    assert.equal(kinds("leaseFloat"), 1);
  });

  it("records the passing of time in the Raft log once per second, but only while leases exist", async () => {
    const { manager, pass, kinds } = setUp();
    await pass(5_000);
    assert.equal(kinds("leaseTick"), 0);
    await manager.grant(1n, 100);
    await pass(5_000);
    assert.ok(kinds("leaseTick") >= 4 && kinds("leaseTick") <= 6);
  });

  it("returns TTL 0 when renewing an unknown lease or a lease that has just expired", async () => {
    const { manager, clock, pass, settle } = setUp();
    assert.equal(await manager.renewAsLeader(99n), 0);
    await manager.grant(1n, 2);
    await pass(1_900);
    clock.advance(150);
    const late = manager.renewAsLeader(1n);
    await pass(1_000);
    assert.equal(await settle(late), 0);
  });

  it("keeps trying to revoke an expired lease after a failure, while a renewal of that lease times out", async () => {
    const { manager, lessor, fixture, pass } = setUp();
    await manager.grant(1n, 2);
    fixture.rejection = new RequestError("timeout");
    await pass(2_600);
    const waiting = manager.renewAsLeader(1n);
    waiting.catch(() => {});
    await pass(7_200);
    await assert.rejects(waiting, /timed out/);
    assert.equal(lessor.has(1n), true);
    fixture.rejection = undefined;
    await pass(8_000);
    assert.equal(lessor.has(1n), false);
  });

  it("neither proposes queued revocations nor announces retries of failed ones after losing leadership", async () => {
    const { manager, pass, fixture, kinds, warnings } = setUp();
    for (let id = 1n; id <= 40n; id++) await manager.grant(id, 2);
    const deposed = Promise.withResolvers<never>();
    deposed.promise.catch(() => {});
    fixture.gate = deposed.promise;
    await pass(3_000);
    const begun = kinds("leaseRevoke");
    assert.ok(begun > 0 && begun < 40, `${begun} revokes`);
    manager.demote();
    deposed.reject(new RequestError("notLeader"));
    await pass(100);
    assert.equal(kinds("leaseRevoke"), begun);
    assert.deepEqual(warnings, []);
  });

  it("does not revoke a new lease that reuses the id of an expired lease queued for revocation", async () => {
    const { manager, lessor, proposed, pass, fixture } = setUp();
    const ids = Array.from({ length: 40 }, (_, i) => BigInt(i + 1));
    for (const id of ids) await manager.grant(id, 2);
    const slow = Promise.withResolvers<never>();
    fixture.gate = slow.promise;
    await pass(3_000);
    // While the first revocations are in flight, a client revokes its lease and grants it again with the same
    // id.
    const begun = proposed.flatMap((command) => (command.kind === "leaseRevoke" ? [command.request.id] : []));
    const waiting = ids.find((id) => !begun.includes(id)) as bigint;
    lessor.revoke(waiting);
    lessor.grant(waiting, 60, -1);
    fixture.gate = undefined;
    slow.resolve(undefined as never);
    await pass(1_000);
    assert.deepEqual([lessor.size, lessor.has(waiting)], [1, true]);
  });

  it("expires a lease once a client's pending revocation of that lease has been rejected, and other leases meanwhile", async () => {
    const { manager, lessor, fixture, pass } = setUp();
    for (const id of [1n, 2n]) await manager.grant(id, 2);
    const revoke: Command = { kind: "leaseRevoke", request: { id: 1n } };
    const data = encodeCommand({ proposer: 2n, incarnationId: 1, sequence: 1 }, revoke);
    fixture.entries.push({ type: entryType.normal, term: 1, index: 1, data });
    await pass(4_000);
    assert.deepEqual([lessor.has(1n), lessor.has(2n)], [true, false]);
    fixture.appliedIndex = 1;
    await pass(500);
    assert.equal(lessor.has(1n), false);
  });

  it("writes a renewal to the Raft log if an earlier proposal to record the lease's expiry time has timed out and may still be applied", async () => {
    const { manager, lessor, proposed, fixture, pass, settle, kinds } = setUp();
    await manager.grant(1n, 10);
    await settle(manager.renewAsLeader(1n));
    assert.equal(kinds("leaseFloat"), 1);
    fixture.rejection = new RequestError("timeout");
    await pass(6_000);
    fixture.rejection = undefined;
    const tick = proposed.findLast((command) => command.kind === "leaseTick")!;
    const committed = Promise.withResolvers<never>();
    fixture.gate = committed.promise;
    const renewal = manager.renewAsLeader(1n);
    // The earlier proposal is applied only after the leader has decided how to renew the lease.
    await pass(100);
    lessor.tick(tick);
    committed.resolve(undefined as never);
    assert.equal(await settle(renewal), 10);
    assert.equal(kinds("leaseFloat"), 2);
    assert.equal([...lessor.openSnapshot().leases][0]!.deadlineMs, undefined);
  });

  it("renews a lease without a Raft log entry if an earlier proposal to record the lease's expiry time was rejected", async () => {
    for (const code of ["tooManyRequests", "notLeader", "requestTooLarge", "leaderChanged"] as const) {
      const { manager, fixture, pass, settle, kinds } = setUp();
      await manager.grant(1n, 10);
      await settle(manager.renewAsLeader(1n));
      fixture.rejection = new RequestError(code);
      await pass(6_000);
      assert.ok(kinds("leaseTick") > 0);
      fixture.rejection = undefined;
      assert.equal(await settle(manager.renewAsLeader(1n)), 10, code);
      assert.equal(kinds("leaseFloat"), 1, code);
    }
  });

  it("splits simultaneous lease renewals over several log entries if they exceed the limit per entry (leasesPerCommandMax)", async () => {
    const { manager, lessor, settle, kinds } = setUp();
    const ids = Array.from({ length: limits.leasesPerCommandMax + 1 }, (_, i) => BigInt(i + 1));
    for (const id of ids) lessor.grant(id, 60, 0);
    const results = await settle(Promise.all(ids.map((id) => manager.renewAsLeader(id))));
    assert.deepEqual(new Set(results), new Set([60]));
    assert.equal(kinds("leaseFloat"), 2);
  });

  it("neither expires nor renews leases on a follower, and records no expiry time for a lease granted there", async () => {
    const { manager, lessor, pass } = setUp();
    await manager.grant(1n, 2);
    manager.demote();
    await pass(10_000);
    assert.equal(lessor.has(1n), true);
    assert.equal((await manager.grant(2n, 10)).id, 2n);
    const granted = [...lessor.openSnapshot().leases].find(({ id }) => id === 2n);
    assert.deepEqual(granted, { id: 2n, ttlSeconds: 10, deadlineMs: undefined });
    await assert.rejects(manager.renewAsLeader(1n), /not a primary lessor/);
  });

  it("completes a renewal only if a quorum confirms its leadership", async () => {
    const { manager, settle, fixture } = setUp();
    await manager.grant(1n, 10);
    await settle(manager.renewAsLeader(1n));
    fixture.lost = new RequestError("leaderChanged");
    await assert.rejects(settle(manager.renewAsLeader(1n)), /leader changed/);
    await assert.rejects(settle(manager.renewAsLeader(7n)), /leader changed/);
    fixture.lost = undefined;
    assert.equal(await settle(manager.renewAsLeader(1n)), 10);
  });

  it("counts a renewed lease's TTL from the time of the response, even if confirming leadership delayed that response", async () => {
    const { manager, lessor, fixture, pass, settle } = setUp();
    await manager.grant(1n, 4);
    const confirmed = Promise.withResolvers<void>();
    fixture.confirmation = confirmed.promise;
    const renewal = manager.renewAsLeader(1n);
    await pass(3_000);
    confirmed.resolve();
    assert.equal(await settle(renewal), 4);
    await pass(3_800);
    assert.equal(lessor.has(1n), true);
    await pass(600);
    assert.equal(lessor.has(1n), false);
  });

  it("keeps a renewed lease's full TTL after a leader change, even if its old expiry time was written to the Raft log during the renewal", async () => {
    const { clock, manager, lessor, fixture, pass, settle, kinds } = setUp();
    await manager.grant(1n, 20);
    await settle(manager.renewAsLeader(1n));
    const confirmed = Promise.withResolvers<void>();
    fixture.confirmation = confirmed.promise;
    const renewal = manager.renewAsLeader(1n);
    // The scan that extends leases with a renewal in flight has not run, as after a pause of the process.
    manager.stop();
    await pass(9_500);
    lessor.tick(lessor.nextTick(clock.nowMs())!);
    assert.equal(lessor.openSnapshot().leases[Symbol.iterator]().next().value?.deadlineMs, 20_000);
    confirmed.resolve();
    assert.equal(await settle(renewal), 20);
    assert.equal(kinds("leaseFloat"), 2);
    lessor.demote();
    lessor.promote(clock.nowMs());
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 20);
  });

  it("gives a recently renewed lease its full TTL again only when the member becomes leader in a new term", async () => {
    const { manager, clock, settle, lessor } = setUp();
    await manager.grant(1n, 10);
    await settle(manager.renewAsLeader(1n));
    clock.advance(3_000);
    manager.promote(1);
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 7);
    manager.promote(2);
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 10);
  });

  it("spreads the revocations over several scans if more than leaseRevokesPerScanMax leases expire together", async () => {
    const { manager, lessor, pass } = setUp();
    const count = limits.leaseRevokesPerScanMax + 100;
    for (let i = 1; i <= count; i++) await manager.grant(BigInt(i), 2);
    await pass(2_400);
    assert.equal(lessor.size, 100);
    await pass(500);
    assert.equal(lessor.size, 0);
    assert.equal(manager.expiredTotal.value, count);
  });

  it("yields to the event loop while a new leader schedules the expiry of many leases, and while it lists them", async () => {
    const { manager, lessor, clock } = setUp();
    for (let i = 1; i <= 20_000; i++) lessor.grant(BigInt(i), 10, -1);
    const defer = clock.defer.bind(clock);
    let iterations = 1;
    clock.defer = (fn) => {
      iterations++;
      defer(fn);
    };
    manager.promote(2);
    clock.runDeferred();
    assert.equal(lessor.takeOver(0), false);
    assert.ok(iterations >= 4, `${iterations} event-loop iterations`);
    const first = manager.list();
    const others: Promise<bigint[]>[] = [];
    let isListed = false;
    first.then(() => {
      isListed = true;
    });
    for (iterations = 0; !isListed; iterations++) {
      if (iterations === 1) others.push(manager.list(), manager.list());
      clock.runDeferred();
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.ok(iterations > 10, `${iterations} event-loop iterations`);
    assert.equal((await first).length, 20_000);
    assert.equal(others[0], others[1], "calls made during a listing share the next one");
    assert.notEqual(others[0], first);
  });

  it("resumes expiring leases after the member is re-elected, even if its proposals from the earlier term never complete", async () => {
    const { manager, lessor, pass, fixture, kinds } = setUp();
    for (let id = 1n; id <= 20n; id++) await manager.grant(id, 2);
    await manager.grant(99n, 60);
    fixture.gate = new Promise(() => {});
    await pass(3_000);
    fixture.gate = undefined;
    manager.demote();
    manager.promote(2);
    const ticks = kinds("leaseTick");
    await pass(3_000);
    assert.equal(lessor.size, 1);
    assert.ok(kinds("leaseTick") > ticks);
  });

  it("returns a lease's remaining time and lists leases by remaining time", async () => {
    const { manager, pass, settle } = setUp();
    await manager.grant(1n, 100);
    await manager.grant(2n, 10);
    await pass(3_000);
    assert.deepEqual(await manager.timeToLiveAsLeader(1n, true), {
      header: undefined,
      id: 1n,
      ttl: 97,
      grantedTtl: 100,
      keys: [],
    });
    assert.equal((await manager.timeToLiveAsLeader(3n, false)).ttl, -1);
    assert.deepEqual(await settle(manager.list()), [2n, 1n]);
  });
});
