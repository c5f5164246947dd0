import assert from "node:assert/strict";
import { createDeferred } from "../../../../../src/lib/async/deferred.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import type { Lessor } from "../../../../../src/server/lease/index.ts";
import { LeaseManager } from "../../../../../src/server/node/leader/lease-manager.ts";
import type { Command } from "../../../../../src/server/state/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { createState } from "../../../../simulation/members/state-member.ts";

function setUp() {
  const clock = new SimClock();
  const state = createState();
  const lessor: Lessor = state.lessor;
  const proposed: Command[] = [];
  const world = {
    refusal: undefined as Error | undefined,
    lost: undefined as Error | undefined,
    isLeader: true,
    confirmation: Promise.resolve(),
    /** If set, proposals wait for this promise before they are applied. */
    underWay: undefined as Promise<never> | undefined,
  };
  const propose = (async (command: Command) => {
    proposed.push(command);
    await world.underWay;
    if (world.refusal !== undefined) throw world.refusal;
    lessor.observe(clock.nowMs());
    const answer = state.apply(command);
    if (command.kind === "leaseRevoke") keeper.revokeApplied(command.request.id);
    return answer;
  }) as never;
  const keeper: LeaseManager = new LeaseManager({
    lessor,
    clock,
    log: silentLogger,
    propose,
    proposeAsLeader: propose,
    readBarrier: async () => {
      await world.confirmation;
      if (world.lost !== undefined) throw world.lost;
    },
    isLeaderOf: () => world.isLeader,
    loggedIndex: () => 1,
    appliedIndex: () => 1,
    memberId: 0x1234n,
    minTtlSeconds: 2,
    timeoutMs: 7_000,
    requestSizeBytesMax: limits.requestSizeBytesMax,
  });
  keeper.promote(1);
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
  return { clock, lessor, keeper, proposed, world, pass, settle, kinds };
}

describe("LeaseManager", () => {
  it("generates distinct positive ids and raises a short TTL to the minimum", async () => {
    const { keeper } = setUp();
    const ids = new Set<bigint>();
    for (let i = 0; i < 600; i++) {
      const { id, ttl } = await keeper.grant(0n, -5);
      assert.ok(id > 0n && id < 2n ** 63n);
      assert.equal(ttl, 2);
      ids.add(id);
    }
    assert.equal(ids.size, 600);
  });

  it("uses the client's id, and rejects an id in use or a TTL above leaseTtlSecondsMax", async () => {
    const { keeper } = setUp();
    assert.equal((await keeper.grant(-7n, 10)).id, -7n);
    await assert.rejects(keeper.grant(-7n, 10), /already exists/);
    await assert.rejects(keeper.grant(1n, limits.leaseTtlSecondsMax + 1), /too large lease TTL/);
  });

  it("revokes an expired lease with one log entry, and not before its TTL has passed", async () => {
    const { keeper, lessor, pass, kinds } = setUp();
    await keeper.grant(1n, 5);
    await pass(4_900);
    assert.equal(lessor.has(1n), true);
    await pass(1_000);
    assert.equal(lessor.has(1n), false);
    assert.equal(kinds("leaseRevoke"), 1);
    assert.equal(keeper.expiredTotal, 1);
  });

  it("renews a lease without a log entry after the first keep-alive", async () => {
    const { keeper, lessor, pass, settle, kinds } = setUp();
    await keeper.grant(1n, 6);
    for (let i = 0; i < 20; i++) {
      await pass(2_000);
      assert.equal(await settle(keeper.renew(1n)), 6);
    }
    assert.equal(lessor.has(1n), true);
    assert.equal(kinds("leaseFloat"), 1);
  });

  it("makes all leases renewed in one event-loop iteration floating with one command", async () => {
    const { keeper, settle, kinds } = setUp();
    for (const id of [1n, 2n, 3n]) await keeper.grant(id, 60);
    const renewals = [1n, 2n, 3n].map((id) => keeper.renew(id));
    assert.deepEqual(await settle(Promise.all(renewals)), [60, 60, 60]);
    assert.equal(kinds("leaseFloat"), 1);
  });

  it("proposes a lease clock tick once per second only while a lease needs it", async () => {
    const { keeper, pass, kinds } = setUp();
    await pass(5_000);
    assert.equal(kinds("leaseTick"), 0);
    await keeper.grant(1n, 100);
    await pass(5_000);
    assert.ok(kinds("leaseTick") >= 4 && kinds("leaseTick") <= 6);
  });

  it("returns TTL 0 when renewing an unknown lease or a lease that has just expired", async () => {
    const { keeper, clock, pass, settle } = setUp();
    assert.equal(await keeper.renew(99n), 0);
    await keeper.grant(1n, 2);
    await pass(1_900);
    clock.advance(150);
    const late = keeper.renew(1n);
    await pass(1_000);
    assert.equal(await settle(late), 0);
  });

  it("retries a failed revocation and times out a renewal that waits for it", async () => {
    const { keeper, lessor, world, pass } = setUp();
    await keeper.grant(1n, 2);
    world.refusal = new RequestError("timeout");
    await pass(2_600);
    const waiting = keeper.renew(1n);
    waiting.catch(() => {});
    await pass(7_200);
    await assert.rejects(waiting, /timed out/);
    assert.equal(lessor.has(1n), true);
    world.refusal = undefined;
    await pass(8_000);
    assert.equal(lessor.has(1n), false);
  });

  it("proposes no further revocations after losing leadership, including queued ones", async () => {
    const { keeper, pass, world, kinds } = setUp();
    for (let id = 1n; id <= 40n; id++) await keeper.grant(id, 2);
    const deposed = createDeferred<never>();
    deposed.promise.catch(() => {});
    world.underWay = deposed.promise;
    await pass(3_000);
    const begun = kinds("leaseRevoke");
    assert.ok(begun > 0 && begun < 40, `${begun} revokes`);
    keeper.demote();
    deposed.reject(new RequestError("notLeader"));
    await pass(100);
    assert.equal(kinds("leaseRevoke"), begun);
  });

  it("does not revoke a new lease that reuses the id of an expired lease queued for revocation", async () => {
    const { keeper, lessor, proposed, pass, world } = setUp();
    const ids = Array.from({ length: 40 }, (_, i) => BigInt(i + 1));
    for (const id of ids) await keeper.grant(id, 2);
    const slow = createDeferred<never>();
    world.underWay = slow.promise;
    await pass(3_000);
    // While the first revocations are in flight, a client revokes its lease and grants it again with the same
    // id.
    const begun = proposed.flatMap((command) => (command.kind === "leaseRevoke" ? [command.request.id] : []));
    const waiting = ids.find((id) => !begun.includes(id)) as bigint;
    lessor.revoke(waiting);
    lessor.grant(waiting, 60, -1);
    world.underWay = undefined;
    slow.resolve(undefined as never);
    await pass(1_000);
    assert.deepEqual([lessor.size, lessor.has(waiting)], [1, true]);
  });

  it("makes a lease floating again if a timed-out tick that fixes its deadline may still be applied", async () => {
    const { keeper, lessor, proposed, world, pass, settle, kinds } = setUp();
    await keeper.grant(1n, 10);
    await settle(keeper.renew(1n));
    assert.equal(kinds("leaseFloat"), 1);
    world.refusal = new RequestError("timeout");
    await pass(6_000);
    world.refusal = undefined;
    const tick = proposed.findLast((command) => command.kind === "leaseTick")!;
    const renewal = keeper.renew(1n);
    lessor.tick(tick);
    assert.equal(await settle(renewal), 10);
    assert.equal(kinds("leaseFloat"), 2);
    assert.equal([...lessor.openSnapshot().leases][0]!.deadlineMs, undefined);
  });

  it("keeps renewing in memory if the tick that would fix the deadline was definitely rejected", async () => {
    for (const code of ["tooManyRequests", "notLeader", "requestTooLarge", "leaderChanged"] as const) {
      const { keeper, world, pass, settle, kinds } = setUp();
      await keeper.grant(1n, 10);
      await settle(keeper.renew(1n));
      world.refusal = new RequestError(code);
      await pass(6_000);
      assert.ok(kinds("leaseTick") > 0);
      world.refusal = undefined;
      assert.equal(await settle(keeper.renew(1n)), 10, code);
      assert.equal(kinds("leaseFloat"), 1, code);
    }
  });

  it("splits more than leasesPerCommandMax leases over several leaseFloat commands", async () => {
    const { keeper, lessor, settle, kinds } = setUp();
    const ids = Array.from({ length: limits.leasesPerCommandMax + 1 }, (_, i) => BigInt(i + 1));
    for (const id of ids) lessor.grant(id, 60, 0);
    const answers = await settle(Promise.all(ids.map((id) => keeper.renew(id))));
    assert.deepEqual(new Set(answers), new Set([60]));
    assert.equal(kinds("leaseFloat"), 2);
  });

  it("on a follower, expires no leases, rejects renewals and grants floating leases", async () => {
    const { keeper, lessor, pass } = setUp();
    await keeper.grant(1n, 2);
    keeper.demote();
    await pass(10_000);
    assert.equal(lessor.has(1n), true);
    assert.equal((await keeper.grant(2n, 10)).id, 2n);
    const granted = [...lessor.openSnapshot().leases].find(({ id }) => id === 2n);
    assert.deepEqual(granted, { id: 2n, ttlSeconds: 10, deadlineMs: undefined });
    await assert.rejects(keeper.renew(1n), /not a primary lessor/);
  });

  it("completes a renewal only if a quorum confirms its leadership", async () => {
    const { keeper, settle, world } = setUp();
    await keeper.grant(1n, 10);
    await settle(keeper.renew(1n));
    world.lost = new RequestError("leaderChanged");
    await assert.rejects(settle(keeper.renew(1n)), /leader changed/);
    await assert.rejects(settle(keeper.renew(7n)), /leader changed/);
    world.lost = undefined;
    assert.equal(await settle(keeper.renew(1n)), 10);
  });

  it("counts the full TTL from the renewal's response, however slow the quorum was", async () => {
    const { keeper, lessor, world, pass, settle } = setUp();
    await keeper.grant(1n, 4);
    const confirmed = createDeferred<void>();
    world.confirmation = confirmed.promise;
    const renewal = keeper.renew(1n);
    await pass(3_000);
    confirmed.resolve();
    assert.equal(await settle(renewal), 4);
    await pass(3_800);
    assert.equal(lessor.has(1n), true);
    await pass(600);
    assert.equal(lessor.has(1n), false);
  });

  it("preserves the full TTL across a leader change if a tick fixed the deadline during the renewal", async () => {
    const { clock, keeper, lessor, world, pass, settle, kinds } = setUp();
    await keeper.grant(1n, 20);
    await settle(keeper.renew(1n));
    const confirmed = createDeferred<void>();
    world.confirmation = confirmed.promise;
    const renewal = keeper.renew(1n);
    await pass(9_500);
    assert.equal(lessor.openSnapshot().leases[Symbol.iterator]().next().value?.deadlineMs, 20_000);
    confirmed.resolve();
    assert.equal(await settle(renewal), 20);
    assert.equal(kinds("leaseFloat"), 2);
    lessor.demote();
    lessor.promote(clock.nowMs());
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 20);
  });

  it("resets floating leases to their full TTL only when promoted in a new term", async () => {
    const { keeper, clock, settle, lessor } = setUp();
    await keeper.grant(1n, 10);
    await settle(keeper.renew(1n));
    clock.advance(3_000);
    keeper.promote(1);
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 7);
    keeper.promote(2);
    assert.equal(lessor.timeToLive(1n, clock.nowMs(), false)?.ttlSeconds, 10);
  });

  it("eventually revokes all leases if more than leaseRevokesPerScanMax expire together", async () => {
    const { keeper, lessor, pass } = setUp();
    const count = limits.leaseRevokesPerScanMax + 100;
    for (let i = 1; i <= count; i++) await keeper.grant(BigInt(i), 2);
    await pass(10_000);
    assert.equal(lessor.size, 0);
    assert.equal(keeper.expiredTotal, count);
  });

  it("yields to the event loop while taking over or listing many leases, and runs one listing at a time", async () => {
    const { keeper, lessor, clock } = setUp();
    for (let i = 1; i <= 20_000; i++) lessor.grant(BigInt(i), 10, -1);
    const defer = clock.defer.bind(clock);
    let turns = 1;
    clock.defer = (fn) => {
      turns++;
      defer(fn);
    };
    keeper.promote(2);
    clock.runDeferred();
    assert.equal(lessor.takeOver(0), false);
    assert.ok(turns >= 4, `${turns} event-loop iterations`);
    const first = keeper.leases();
    const others: Promise<bigint[]>[] = [];
    let isListed = false;
    first.then(() => {
      isListed = true;
    });
    for (turns = 0; !isListed; turns++) {
      if (turns === 1) others.push(keeper.leases(), keeper.leases());
      clock.runDeferred();
      await new Promise((resolve) => setImmediate(resolve));
    }
    assert.ok(turns > 10, `${turns} event-loop iterations`);
    assert.equal((await first).length, 20_000);
    assert.equal(others[0], others[1], "calls made during a listing share the next one");
    assert.notEqual(others[0], first);
  });

  it("revokes leases and proposes ticks in a new leadership epoch even if old proposals never complete", async () => {
    const { keeper, lessor, pass, world, kinds } = setUp();
    for (let id = 1n; id <= 20n; id++) await keeper.grant(id, 2);
    await keeper.grant(99n, 60);
    world.underWay = new Promise(() => {});
    await pass(3_000);
    world.underWay = undefined;
    keeper.demote();
    keeper.promote(2);
    const ticks = kinds("leaseTick");
    await pass(3_000);
    assert.equal(lessor.size, 1);
    assert.ok(kinds("leaseTick") > ticks);
  });

  it("returns a lease's remaining time and lists leases by remaining time", async () => {
    const { keeper, pass, settle } = setUp();
    await keeper.grant(1n, 100);
    await keeper.grant(2n, 10);
    await pass(3_000);
    assert.deepEqual(await keeper.timeToLive(1n, true), {
      header: undefined,
      id: 1n,
      ttl: 97,
      grantedTtl: 100,
      keys: [],
    });
    assert.equal((await keeper.timeToLive(3n, false)).ttl, -1);
    assert.deepEqual(await settle(keeper.leases()), [2n, 1n]);
  });
});
