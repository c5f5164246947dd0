import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { alarmCostBytes, leaseCostBytes } from "../../../../src/server/mvcc/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { digestOf, simIdentity } from "../../../simulation/members/state-member.ts";
import { NodeFixture } from "./node-fixture.ts";

const stopped = { name: "RequestError", message: "etcdserver: server stopped" };

describe("MemberNode as a single-member cluster", () => {
  let world: NodeFixture;

  beforeEach(async () => {
    world = new NodeFixture();
    await world.start();
  });

  it("becomes the leader immediately and publishes its name and client URLs", () => {
    assert.equal(world.node.leaderId, simIdentity.memberId);
    assert.ok(world.clock.nowMs() < 1_000, "startup must not wait for an election timeout");
    assert.deepEqual(world.node.members(), [
      {
        id: simIdentity.memberId,
        name: "sim",
        peerUrls: ["http://127.0.0.1:2380"],
        clientUrls: ["http://127.0.0.1:2379"],
        isLearner: false,
      },
    ]);
    assert.equal(world.node.stats().leaderChanges, 1);
    assert.equal(world.node.raftIndex, world.node.appliedIndex);
  });

  it("resolves a proposal with its result once it is applied", async () => {
    const { header } = await world.settle(world.put("a", "1"));
    assert.equal(header?.revision, 2);
    assert.equal(world.value("a"), "1");
    assert.equal(world.node.kv.currentRevision, 2);
  });

  it("rejects a proposal that the state machine rejects, and keeps serving", async () => {
    await assert.rejects(world.settle(world.put("a", "1", 99n)), /requested lease not found/);
    assert.deepEqual(world.member.failures, []);
    await world.settle(world.put("a", "1"));
    assert.equal(world.node.stats().proposalsPending, 0);
  });

  it("applies concurrent proposals in the order in which they were made", async () => {
    const answers = await world.settle(
      Promise.all(Array.from({ length: 100 }, (_, i) => world.put("a", `${i}`))),
    );
    assert.deepEqual(
      answers.map(({ header }) => header?.revision),
      Array.from({ length: 100 }, (_, i) => i + 2),
    );
    assert.equal(world.value("a"), "99");
  });

  it("sees every acknowledged write after a read barrier", async () => {
    const write = world.put("a", "1");
    const barrier = world.node.readBarrier();
    await world.settle(Promise.all([write, barrier]));
    await world.settle(world.node.readBarrier());
    assert.equal(world.value("a"), "1");
  });

  it("rejects a command larger than requestSizeBytesMax and accepts one just below it", async () => {
    const overhead = 12;
    const largest = limits.requestSizeBytesMax - overhead;
    await world.settle(world.put("a", "x".repeat(largest)));
    await assert.rejects(world.put("a", "x".repeat(limits.requestSizeBytesMax + 64)), /request is too large/);
    assert.equal(world.value("a")?.length, largest);
  });

  it("rejects commands beyond proposalsInFlightMax and completes the accepted ones", async () => {
    const taken = Array.from({ length: limits.proposalsInFlightMax }, () =>
      world.node.propose({ kind: "leaseTick", leaseTimeMs: 0, fixed: [] }),
    );
    assert.equal(world.node.stats().proposalsPending, limits.proposalsInFlightMax);
    await assert.rejects(world.put("a"), /too many requests/);
    assert.equal(world.node.stats().proposalsFailed, 1);
    await world.settle(Promise.all(taken));
    await world.settle(world.put("a"));
  });

  it("rejects commands while more than applyLagEntriesMax committed entries await applying", async () => {
    // Every clock read exceeds the cycle's time budget, so each cycle applies only one batch of about a
    // thousand entries.
    const value = "x".repeat(1_000);
    const taken = Array.from({ length: limits.applyLagEntriesMax + 3_000 }, () => world.put("a", value));
    world.clock.stepMs = 20;
    let refused: Error | undefined;
    const defer = world.clock.defer.bind(world.clock);
    world.clock.defer = (fn) =>
      defer(() => {
        const { raftIndex, appliedIndex } = world.node;
        if (refused === undefined && raftIndex - appliedIndex > limits.applyLagEntriesMax) {
          world.put("b").catch((error: Error) => {
            refused = error;
          });
        }
        fn();
      });
    await world.settle(Promise.all(taken));
    assert.equal(refused?.message, "etcdserver: too many requests");
    world.clock.stepMs = 0;
    await world.settle(world.put("b"));
  });

  it("times out a command after 5 s plus two election timeouts if the disk hangs", async () => {
    const waiting = world.put("a");
    waiting.catch(() => {});
    world.fs.crash();
    await world.pass(6_900);
    assert.equal(world.node.stats().proposalsPending, 1);
    await world.pass(700);
    await assert.rejects(waiting, /request timed out/);
  });

  it("starts no timers if start() is called after stop()", async () => {
    await world.restart();
    await world.node.stop();
    let timers = 0;
    world.clock.every = () => {
      timers++;
      return { cancel() {} };
    };
    await assert.rejects(world.settle(world.node.start()), /stopped/);
    assert.equal(timers, 0);
  });

  it("rejects pending and later requests with 'server stopped' after stop()", async () => {
    const waiting = [world.put("a"), world.node.readBarrier()].map((each) => assert.rejects(each, stopped));
    await world.node.stop();
    await Promise.all(waiting);
    await assert.rejects(world.put("b"), stopped);
    await assert.rejects(world.node.readBarrier(), stopped);
    await world.node.stop();
    assert.deepEqual(world.member.failures, []);
  });

  it("keeps keys, leases, alarms and members across a restart", async () => {
    await world.settle(world.node.leaseGrant(5n, 100));
    await world.settle(world.put("a", "1", 5n));
    const raise = { action: alarmAction.activate, memberId: 1n, alarm: alarmType.noSpace };
    await world.settle(world.node.propose({ kind: "alarm", request: raise }));
    const before = await world.settle(digestOf(world.member.state));
    const members = world.node.members();
    const { term } = world.node;
    await world.restart();
    assert.equal(await world.settle(digestOf(world.member.state)), before);
    assert.deepEqual(world.node.members(), members);
    assert.deepEqual(await world.settle(world.node.leases()), [5n]);
    assert.deepEqual(world.node.alarms(), [{ memberId: 1n, alarm: alarmType.noSpace }]);
    assert.ok(world.node.term > term);
    await assert.rejects(world.settle(world.put("b")), /database space exceeded/);
    const clear = { ...raise, action: alarmAction.deactivate };
    await world.settle(world.node.propose({ kind: "alarm", request: clear }));
    await world.settle(world.put("b"));
  });

  it("does not mistake a previous incarnation's command for its own after a crash", async () => {
    const lost = world.put("a", "lost");
    lost.catch(() => {});
    await world.crash();
    const answers = await world.settle(Promise.all([world.put("b", "1"), world.put("b", "2")]));
    const [first, second] = answers.map(({ header }) => header?.revision ?? 0) as [number, number];
    assert.equal(second, first + 1);
    assert.equal(world.node.kv.currentRevision, second);
  });

  it("publishes a new name and new client URLs after a restart", async () => {
    await world.restart({ name: "renamed" });
    await world.settle(world.node.publish(["https://a:1", "https://b:2"]));
    const [member] = world.node.members();
    assert.deepEqual([member?.name, member?.clientUrls], ["renamed", ["https://a:1", "https://b:2"]]);
  });

  it("accepts writes that fit in the quota, and any write if the quota is unlimited", async () => {
    assert.equal(world.node.fitsQuota(limits.quotaBytes), true);
    await world.restart({ quotaBytes: 1_000 });
    const { sizeBytes } = world.node.kv.stats();
    assert.equal(world.node.fitsQuota(999 - sizeBytes), true);
    assert.equal(world.node.quotaRejections, 0);
    assert.equal(world.node.fitsQuota(1_000 - sizeBytes), false);
    assert.equal(world.node.quotaRejections, 1);
    assert.equal(world.node.fitsQuota(0), true);
    await world.restart({ quotaBytes: Number.POSITIVE_INFINITY });
    assert.equal(world.node.fitsQuota(Number.MAX_SAFE_INTEGER), true);
  });

  it("counts leases and alarms against the quota", async () => {
    await world.restart({ quotaBytes: 10_000 });
    const before = world.node.usedBytes;
    for (let id = 1n; id <= 50n; id++) await world.settle(world.node.leaseGrant(id, 60));
    assert.equal(world.node.usedBytes, before + 50 * leaseCostBytes);
    assert.equal(world.node.fitsQuota(5_000), false);
    await world.settle(world.node.propose({ kind: "leaseRevoke", request: { id: 7n } }));
    const raise = { action: alarmAction.activate, memberId: 0n, alarm: alarmType.corrupt };
    await world.settle(world.node.propose({ kind: "alarm", request: raise }));
    assert.equal(world.node.usedBytes, before + 49 * leaseCostBytes + alarmCostBytes);
  });

  it("resolves compactionFinished only after the compacted records are removed", async () => {
    for (let i = 0; i < 20; i++) await world.settle(world.put("a", `${i}`));
    await world.settle(world.node.propose({ kind: "compaction", request: { revision: 21, physical: true } }));
    await world.settle(world.node.compactionFinished());
    assert.equal(world.node.kv.stats().records, 1);
    await world.settle(world.node.defragment());
  });

  it("counts and logs a command that took longer to apply than --warning-apply-duration", async () => {
    const lines: string[] = [];
    const note = (text: string): void => {
      lines.push(text);
    };
    await world.restart({ slowApplyMs: 100, log: { debug: note, info: note, warn: note, error: note } });
    await world.settle(world.put("a"));
    assert.equal(world.node.stats().slowApplies, 0);
    world.clock.stepMs = 150;
    await world.settle(world.put("a"));
    assert.equal(world.node.stats().slowApplies, 1);
    assert.ok(lines.includes("apply request took too long"));
  });
});

describe("The log that MemberNode recovers at a restart", () => {
  it("is released from memory once it is applied", async () => {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    const buffersBytes = async (): Promise<number> => {
      await new Promise((resolve) => setImmediate(resolve));
      collect();
      collect();
      return process.memoryUsage().arrayBuffers;
    };
    const world = new NodeFixture();
    const settings = { snapshotEntriesMin: Number.POSITIVE_INFINITY };
    await world.start(settings);
    const refused = "x".repeat(100_000);
    for (let i = 0; i < 300; i++) await assert.rejects(world.settle(world.put("a", refused, 99n)));
    const before = await buffersBytes();
    await world.restart(settings);
    const grown = (await buffersBytes()) - before;
    assert.ok(grown < 15_000_000, `memory grew by ${grown} bytes for a log of 30 MB`);
    assert.equal(world.node.kv.currentRevision, 1);
  });
});

describe("Leases on a single MemberNode", () => {
  let world: NodeFixture;

  beforeEach(async () => {
    world = new NodeFixture();
    await world.start();
  });

  it("expire and delete their keys after the TTL, and not before", async () => {
    await world.settle(world.node.leaseGrant(1n, 5));
    await world.settle(world.put("a", "v", 1n));
    await world.pass(4_900);
    assert.equal(world.value("a"), "v");
    await world.pass(1_200);
    assert.equal(world.value("a"), undefined);
    assert.equal(await world.ttl(1n), -1);
    const { leasesGranted, leasesRevoked, leasesExpired } = world.node.stats();
    assert.deepEqual([leasesGranted, leasesRevoked, leasesExpired], [1, 1, 1]);
  });

  it("keep their remaining time across a restart, to within a second, and never expire early", async () => {
    for (const kind of ["close", "crash"] as const) {
      await world.settle(world.node.leaseGrant(1n, 60));
      await world.settle(world.put("a", "v", 1n));
      await world.pass(20_000);
      if (kind === "close") await world.restart();
      else await world.crash();
      const left = await world.ttl(1n);
      assert.ok(left >= 39 && left <= 41, `${left} s left after ${kind}`);
      await world.pass(39_500);
      assert.equal(world.value("a"), "v", `the lease must last 40 s after ${kind}`);
      await world.pass(2_500);
      assert.equal(world.value("a"), undefined, `the lease must expire within 42 s after ${kind}`);
    }
  });

  it("get their full TTL after a restart if they were renewed recently", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    for (let i = 0; i < 3; i++) {
      await world.pass(15_000);
      assert.equal(await world.settle(world.node.leaseRenew(1n)), 60);
    }
    await world.pass(10_000);
    await world.crash();
    const left = await world.ttl(1n);
    assert.ok(left >= 59 && left <= 60, `${left} s left`);
    assert.equal(world.node.stats().leasesRenewed, 0);
    await world.pass(59_000);
    assert.deepEqual(await world.settle(world.node.leases()), [1n]);
    await world.pass(2_500);
    assert.deepEqual(await world.settle(world.node.leases()), []);
  });

  it("do not get their full TTL after a restart if they have not been renewed for a long time", async () => {
    await world.settle(world.node.leaseGrant(1n, 60));
    await world.settle(world.node.leaseRenew(1n));
    await world.pass(40_000);
    await world.crash();
    const left = await world.ttl(1n);
    assert.ok(left >= 19 && left <= 21, `${left} s left`);
  });

  it("get generated ids that are not reused after a restart", async () => {
    const { id: first } = await world.settle(world.node.leaseGrant(0n, 60));
    await world.settle(world.node.propose({ kind: "leaseRevoke", request: { id: first } }));
    await world.pass(1_000);
    await world.restart();
    const { id: second } = await world.settle(world.node.leaseGrant(0n, 60));
    assert.ok(first > 0n && second > 0n);
    assert.notEqual(first, second);
  });
});

describe("Leases on a MemberNode with the smallest --max-request-bytes", () => {
  /** Negative ids have the longest varint encoding. */
  const ids = Array.from({ length: 200 }, (_, i) => -BigInt(i + 1));
  let world: NodeFixture;

  beforeEach(async () => {
    world = new NodeFixture();
    await world.start({ requestSizeBytesMax: limits.requestSizeBytesMin });
    for (const id of ids) await world.settle(world.node.leaseGrant(id, 20));
  });

  it("can all be renewed concurrently", async () => {
    const ttls = await world.settle(Promise.all(ids.map((id) => world.node.leaseRenew(id))));
    assert.deepEqual(new Set(ttls), new Set([20]));
  });

  it("can be renewed and then expire after all of them were idle at the same time", async () => {
    for (const id of ids) await world.settle(world.node.leaseRenew(id));
    await world.pass(12_000);
    const before = world.node.raftIndex;
    const renewal = world.node.leaseRenew(ids[0] as bigint);
    await world.pass(30_000);
    // The log gets one revocation per lease and one lease clock tick per second.
    assert.ok(world.node.raftIndex - before < ids.length + 60, `${world.node.raftIndex - before} entries`);
    assert.deepEqual(await world.settle(world.node.leases()), []);
    assert.equal(await world.settle(renewal), 20);
  });
});

describe("Snapshots of a single MemberNode", () => {
  const files = (world: NodeFixture, folder: string): Promise<string[]> =>
    world.fs.readDirectory(`/data/member/${folder}`);

  it("are taken after enough log, release WAL segments, and restore the state at a restart", async () => {
    const world = new NodeFixture();
    await world.start();
    const firstSegment = (await files(world, "wal"))[0];
    for (let i = 0; i < 400; i++) await world.settle(world.put(`key${i % 50}`, "x".repeat(300)));
    await world.pass(500);
    const snapshots = await files(world, "snap");
    assert.equal(snapshots.length, 1, `only the newest snapshot must remain: ${snapshots}`);
    const segments = await files(world, "wal");
    assert.ok(!segments.includes(firstSegment ?? ""), `${firstSegment} is still there: ${segments}`);
    const before = await world.settle(digestOf(world.member.state));
    const members = world.node.members();
    await world.restart();
    assert.equal(await world.settle(digestOf(world.member.state)), before);
    assert.deepEqual(world.node.members(), members);
    await world.settle(world.put("after", "1"));
    await world.crash();
    assert.equal(world.value("after"), "1");
    assert.equal(world.value("key49"), "x".repeat(300));
  });

  it("cause no failure if one becomes due while the member stops", async () => {
    const world = new NodeFixture();
    await world.start();
    await world.settle(Promise.all(Array.from({ length: 60 }, () => world.put("a", "x".repeat(300)))));
    await world.settle(world.member.close());
    assert.deepEqual(world.member.failures, []);
  });
});

describe("MemberNode after a fatal error", () => {
  /** Returns the number of disk operations that a startup performs. */
  const operationsOfStart = async (): Promise<number> => {
    const world = new NodeFixture();
    await world.start();
    return world.fs.operations;
  };

  it("rejects all requests after a failed WAL write and reports the failure once", async () => {
    const operation = (await operationsOfStart()) + 1;
    const world = new NodeFixture(new SimFs({ seed: 1, failAt: { operation, code: "EIO" } }));
    await world.start();
    const refused = [world.put("a"), world.put("b"), world.node.readBarrier()].map((each) =>
      each.then(
        () => "answered",
        (error: Error) => error.message,
      ),
    );
    const [first, second] = await world.settle(Promise.all(refused));
    assert.deepEqual([first, second], [stopped.message, stopped.message]);
    await assert.rejects(world.put("c"), stopped);
    await assert.rejects(world.node.readBarrier(), stopped);
    await world.pass(2_000);
    assert.deepEqual(
      world.member.failures.map((error) => error.name),
      ["StorageFailure"],
    );
    assert.equal(world.value("a"), undefined);
    await world.node.stop();
  });

  it("rejects start() with the storage failure if a WAL write fails during startup", async () => {
    const total = await operationsOfStart();
    const world = new NodeFixture(new SimFs({ seed: 1, failAt: { operation: total, code: "ENOSPC" } }));
    await assert.rejects(world.start(), (error: Error) => {
      assert.equal(error.name, "StorageFailure");
      assert.notEqual((error as Error & { hint: string }).hint, "");
      return true;
    });
  });

  it("fails if applying a command throws anything other than a RequestError", async () => {
    const world = new NodeFixture();
    await world.start();
    const { store } = world.member.state;
    store.put = () => {
      throw new TypeError("a bug");
    };
    await assert.rejects(world.settle(world.put("a")), stopped);
    assert.deepEqual(
      world.member.failures.map((error) => error.message),
      ["a bug"],
    );
    world.node.fail(new Error("another"));
    assert.equal(world.member.failures.length, 1);
  });

  it("fails if a snapshot cannot be written", async () => {
    const world = new NodeFixture();
    await world.start({
      snapshots: {
        write: () => Promise.reject(new Error("no space for the snapshot")),
        open: () => Promise.reject(new Error("no snapshot is opened in this test")),
        removeBefore: async () => {},
      },
    });
    await world.settle(Promise.allSettled(Array.from({ length: 60 }, () => world.put("a", "x".repeat(300)))));
    await world.pass(100);
    assert.deepEqual(
      world.member.failures.map((error) => error.message),
      ["no space for the snapshot"],
    );
    await assert.rejects(world.put("b"), stopped);
  });
});
