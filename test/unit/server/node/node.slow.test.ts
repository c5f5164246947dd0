import assert from "node:assert/strict";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { alarmCostBytes, leaseCostBytes } from "../../../../src/server/mvcc/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { digestOf, simIdentity } from "../../../simulation/members/state-member.ts";
import { collectGarbage } from "../../../support/harness/garbage.ts";
import { NodeFixture } from "./node-fixture.ts";

const stopped = { name: "RequestError", message: "etcdserver: server stopped" };

describe("MemberNode as a single-member cluster", () => {
  let fixture: NodeFixture;

  beforeEach(async () => {
    fixture = new NodeFixture();
    await fixture.start();
  });

  it("becomes the leader immediately and publishes its name and client URLs", () => {
    assert.equal(fixture.node.leaderId, simIdentity.memberId);
    assert.ok(fixture.clock.nowMs() < 1_000, "startup must not wait for an election timeout");
    assert.deepEqual(fixture.node.state.membership.list(), [
      {
        id: simIdentity.memberId,
        name: "sim",
        peerUrls: ["http://127.0.0.1:2380"],
        clientUrls: ["http://127.0.0.1:2379"],
        isLearner: false,
      },
    ]);
    assert.equal(fixture.node.raftIndex, fixture.node.appliedIndex);
  });

  it("resolves a proposal with its result once it is applied", async () => {
    const { header } = await fixture.settle(fixture.put("a", "1"));
    assert.equal(header?.revision, 2);
    assert.equal(fixture.value("a"), "1");
    assert.equal(fixture.node.kv.currentRevision, 2);
  });

  it("rejects a proposal that the state machine rejects, and keeps serving", async () => {
    await assert.rejects(fixture.settle(fixture.put("a", "1", 99n)), /requested lease not found/);
    assert.deepEqual(fixture.member.failures, []);
    await fixture.settle(fixture.put("a", "1"));
    assert.equal(fixture.node.proposals.pending, 0);
  });

  it("applies concurrent proposals in the order in which they were made", async () => {
    const results = await fixture.settle(
      Promise.all(Array.from({ length: 100 }, (_, i) => fixture.put("a", `${i}`))),
    );
    assert.deepEqual(
      results.map(({ header }) => header?.revision),
      Array.from({ length: 100 }, (_, i) => i + 2),
    );
    assert.equal(fixture.value("a"), "99");
  });

  it("shows an acknowledged write to a later linearizable read", async () => {
    const write = fixture.put("a", "1");
    const barrier = fixture.node.reads.waitForReadIndex();
    await fixture.settle(Promise.all([write, barrier]));
    await fixture.settle(fixture.node.reads.waitForReadIndex());
    assert.equal(fixture.value("a"), "1");
  });

  it("rejects a command larger than requestSizeBytesMax and accepts one just below it", async () => {
    const overhead = 12;
    const largest = limits.requestSizeBytesMax - overhead;
    await fixture.settle(fixture.put("a", "x".repeat(largest)));
    await assert.rejects(
      fixture.put("a", "x".repeat(limits.requestSizeBytesMax + 64)),
      /request is too large/,
    );
    assert.equal(fixture.value("a")?.length, largest);
  });

  it("rejects commands beyond proposalsInFlightMax and completes the accepted ones", async () => {
    const taken = Array.from({ length: limits.proposalsInFlightMax }, () =>
      fixture.node.proposer.propose({ kind: "leaseTick", leaseTimeMs: 0, fixed: [] }),
    );
    assert.equal(fixture.node.proposals.pending, limits.proposalsInFlightMax);
    await assert.rejects(fixture.put("a"), /too many requests/);
    assert.equal(fixture.node.proposals.failedTotal.value, 1);
    await fixture.settle(Promise.all(taken));
    await fixture.settle(fixture.put("a"));
  });

  it("rejects new writes while too many committed entries (over applyLagEntriesMax) are waiting to be applied", async () => {
    // Every clock read exceeds the cycle's time budget, so each cycle applies only one batch of about a
    // thousand entries.
    const value = "x".repeat(1_000);
    const taken = Array.from({ length: limits.applyLagEntriesMax + 3_000 }, () => fixture.put("a", value));
    fixture.clock.stepMs = 20;
    let rejected: Error | undefined;
    const defer = fixture.clock.defer.bind(fixture.clock);
    fixture.clock.defer = (fn) =>
      defer(() => {
        const { raftIndex, appliedIndex } = fixture.node;
        if (rejected === undefined && raftIndex - appliedIndex > limits.applyLagEntriesMax) {
          fixture.put("b").catch((error: Error) => {
            rejected = error;
          });
        }
        fn();
      });
    await fixture.settle(Promise.all(taken));
    assert.equal(rejected?.message, "etcdserver: too many requests");
    fixture.clock.stepMs = 0;
    await fixture.settle(fixture.put("b"));
  });

  it("times out a command after 5 s plus two election timeouts if the disk hangs", async () => {
    const waiting = fixture.put("a");
    waiting.catch(() => {});
    fixture.fs.crash();
    await fixture.pass(6_900);
    assert.equal(fixture.node.proposals.pending, 1);
    await fixture.pass(700);
    await assert.rejects(waiting, /request timed out/);
  });

  it("starts no timers if start() is called after stop()", async () => {
    await fixture.restart();
    await fixture.node.stop();
    let timers = 0;
    fixture.clock.every = () => {
      timers++;
      return { cancel() {} };
    };
    await assert.rejects(fixture.settle(fixture.node.start()), /stopped/);
    assert.equal(timers, 0);
  });

  it("rejects pending and later requests with 'server stopped' after stop()", async () => {
    const waiting = [fixture.put("a"), fixture.node.reads.waitForReadIndex()].map((each) =>
      assert.rejects(each, stopped),
    );
    await fixture.node.stop();
    await Promise.all(waiting);
    await assert.rejects(fixture.put("b"), stopped);
    await assert.rejects(fixture.node.reads.waitForReadIndex(), stopped);
    await fixture.node.stop();
    assert.deepEqual(fixture.member.failures, []);
  });

  it("keeps keys, leases, alarms and members across a restart", async () => {
    await fixture.settle(fixture.node.leases.grant(5n, 100));
    await fixture.settle(fixture.put("a", "1", 5n));
    const raise = { action: alarmAction.activate, memberId: 1n, alarm: alarmType.noSpace };
    await fixture.settle(fixture.node.proposer.propose({ kind: "alarm", request: raise }));
    const before = await fixture.settle(digestOf(fixture.member.state));
    const members = fixture.node.state.membership.list();
    const { term } = fixture.node;
    await fixture.restart();
    assert.equal(await fixture.settle(digestOf(fixture.member.state)), before);
    assert.deepEqual(fixture.node.state.membership.list(), members);
    assert.deepEqual(await fixture.settle(fixture.node.leases.list()), [5n]);
    assert.deepEqual(fixture.node.state.alarms.list(), [{ memberId: 1n, alarm: alarmType.noSpace }]);
    assert.ok(fixture.node.term > term);
    await assert.rejects(fixture.settle(fixture.put("b")), /database space exceeded/);
    const clear = { ...raise, action: alarmAction.deactivate };
    await fixture.settle(fixture.node.proposer.propose({ kind: "alarm", request: clear }));
    await fixture.settle(fixture.put("b"));
  });

  it("returns the right result for each write after a restart, even if another write was pending at the crash", async () => {
    const lost = fixture.put("a", "lost");
    lost.catch(() => {});
    await fixture.crash();
    const results = await fixture.settle(Promise.all([fixture.put("b", "1"), fixture.put("b", "2")]));
    const [first, second] = results.map(({ header }) => header?.revision ?? 0) as [number, number];
    assert.equal(second, first + 1);
    assert.equal(fixture.node.kv.currentRevision, second);
  });

  it("publishes a new name and new client URLs after a restart", async () => {
    await fixture.restart({ settings: { name: "renamed" } });
    await fixture.settle(fixture.node.publish(["https://a:1", "https://b:2"]));
    const [member] = fixture.node.state.membership.list();
    assert.deepEqual([member?.name, member?.clientUrls], ["renamed", ["https://a:1", "https://b:2"]]);
  });

  it("reports that a write does not fit only if it would fill the storage quota", async () => {
    assert.equal(fixture.node.fitsQuota(limits.quotaBytes), true);
    await fixture.restart({ settings: { quotaBytes: 1_000 } });
    const { sizeBytes } = fixture.node.kv.stats();
    assert.equal(fixture.node.fitsQuota(999 - sizeBytes), true);
    assert.equal(fixture.node.quotaRejections, 0);
    assert.equal(fixture.node.fitsQuota(1_000 - sizeBytes), false);
    assert.equal(fixture.node.quotaRejections, 1);
    assert.equal(fixture.node.fitsQuota(0), true);
    await fixture.restart({ settings: { quotaBytes: Number.POSITIVE_INFINITY } });
    assert.equal(fixture.node.fitsQuota(Number.MAX_SAFE_INTEGER), true);
  });

  it("counts leases and alarms against the quota", async () => {
    await fixture.restart({ settings: { quotaBytes: 10_000 } });
    const before = fixture.node.usedBytes;
    for (let id = 1n; id <= 50n; id++) await fixture.settle(fixture.node.leases.grant(id, 60));
    assert.equal(fixture.node.usedBytes, before + 50 * leaseCostBytes);
    assert.equal(fixture.node.fitsQuota(5_000), false);
    await fixture.settle(fixture.node.proposer.propose({ kind: "leaseRevoke", request: { id: 7n } }));
    const raise = { action: alarmAction.activate, memberId: 0n, alarm: alarmType.corrupt };
    await fixture.settle(fixture.node.proposer.propose({ kind: "alarm", request: raise }));
    assert.equal(fixture.node.usedBytes, before + 49 * leaseCostBytes + alarmCostBytes);
  });

  it("resolves compactionFinished only after the compacted records are removed", async () => {
    for (let i = 0; i < 20; i++) await fixture.settle(fixture.put("a", `${i}`));
    await fixture.settle(
      fixture.node.proposer.propose({ kind: "compaction", request: { revision: 21, physical: true } }),
    );
    await fixture.settle(fixture.node.kv.compactionFinished());
    assert.equal(fixture.node.kv.stats().records, 1);
    await fixture.settle(fixture.node.defragmenter.defragment());
  });

  it("counts and logs a command that took longer to apply than --warning-apply-duration", async () => {
    const lines: string[] = [];
    const note = (text: string): void => {
      lines.push(text);
    };
    await fixture.restart({
      settings: { slowApplyMs: 100 },
      log: { debug: note, info: note, warn: note, error: note },
    });
    await fixture.settle(fixture.put("a"));
    assert.equal(fixture.node.applier.slowTotal.value, 0);
    fixture.clock.stepMs = 150;
    await fixture.settle(fixture.put("a"));
    assert.equal(fixture.node.applier.slowTotal.value, 1);
    assert.ok(lines.includes("apply request took too long"));
  });
});

describe("The log that MemberNode recovers at a restart", () => {
  it("is released from memory once its entries have been applied", async () => {
    const buffersBytes = async (): Promise<number> => {
      await new Promise((resolve) => setImmediate(resolve));
      collectGarbage();
      collectGarbage();
      return process.memoryUsage().arrayBuffers;
    };
    const fixture = new NodeFixture();
    const settings = { snapshotCount: Number.POSITIVE_INFINITY };
    await fixture.start({ settings });
    const rejected = "x".repeat(100_000);
    for (let i = 0; i < 300; i++) await assert.rejects(fixture.settle(fixture.put("a", rejected, 99n)));
    const before = await buffersBytes();
    await fixture.restart({ settings });
    const grown = (await buffersBytes()) - before;
    assert.ok(grown < 15_000_000, `memory grew by ${grown} bytes for a log of 30 MB`);
    assert.equal(fixture.node.kv.currentRevision, 1);
  });
});

describe("Leases on a single MemberNode", () => {
  let fixture: NodeFixture;

  beforeEach(async () => {
    fixture = new NodeFixture();
    await fixture.start();
  });

  it("expire and delete their keys after the TTL, and not before", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 5));
    await fixture.settle(fixture.put("a", "v", 1n));
    await fixture.pass(4_900);
    assert.equal(fixture.value("a"), "v");
    await fixture.pass(1_200);
    assert.equal(fixture.value("a"), undefined);
    assert.equal(await fixture.ttl(1n), -1);
    const { grantedTotal, revokedTotal, expiredTotal } = fixture.node.leases;
    assert.deepEqual([grantedTotal.value, revokedTotal.value, expiredTotal.value], [1, 1, 1]);
  });

  it("keep their remaining time across a restart, to within a second, and never expire early", async () => {
    for (const kind of ["close", "crash"] as const) {
      await fixture.settle(fixture.node.leases.grant(1n, 60));
      await fixture.settle(fixture.put("a", "v", 1n));
      await fixture.pass(20_000);
      if (kind === "close") await fixture.restart();
      else await fixture.crash();
      const left = await fixture.ttl(1n);
      assert.ok(left >= 39 && left <= 41, `${left} s left after ${kind}`);
      await fixture.pass(39_500);
      assert.equal(fixture.value("a"), "v", `the lease must last 40 s after ${kind}`);
      await fixture.pass(2_500);
      assert.equal(fixture.value("a"), undefined, `the lease must expire within 42 s after ${kind}`);
    }
  });

  it("get their full TTL after a restart if they were renewed recently", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    for (let i = 0; i < 3; i++) {
      await fixture.pass(15_000);
      assert.equal(await fixture.settle(fixture.node.leases.renew(1n)), 60);
    }
    await fixture.pass(10_000);
    await fixture.crash();
    const left = await fixture.ttl(1n);
    assert.ok(left >= 59 && left <= 60, `${left} s left`);
    assert.equal(fixture.node.leases.renewedTotal.value, 0);
    await fixture.pass(59_000);
    assert.deepEqual(await fixture.settle(fixture.node.leases.list()), [1n]);
    await fixture.pass(2_500);
    assert.deepEqual(await fixture.settle(fixture.node.leases.list()), []);
  });

  it("do not get their full TTL back at a restart if their last renewal was long ago", async () => {
    await fixture.settle(fixture.node.leases.grant(1n, 60));
    await fixture.settle(fixture.node.leases.renew(1n));
    await fixture.pass(40_000);
    await fixture.crash();
    const left = await fixture.ttl(1n);
    assert.ok(left >= 19 && left <= 21, `${left} s left`);
  });

  it("get a server-generated id that differs from the ids generated before a restart", async () => {
    const { id: first } = await fixture.settle(fixture.node.leases.grant(0n, 60));
    await fixture.settle(fixture.node.proposer.propose({ kind: "leaseRevoke", request: { id: first } }));
    await fixture.pass(1_000);
    await fixture.restart();
    const { id: second } = await fixture.settle(fixture.node.leases.grant(0n, 60));
    assert.ok(first > 0n && second > 0n);
    assert.notEqual(first, second);
  });
});

describe("Leases on a MemberNode with the smallest --max-request-bytes", () => {
  /** Negative ids have the longest varint encoding. */
  const ids = Array.from({ length: 200 }, (_, i) => -BigInt(i + 1));
  let fixture: NodeFixture;

  beforeEach(async () => {
    fixture = new NodeFixture();
    await fixture.start({ settings: { requestSizeBytesMax: limits.requestSizeBytesMin } });
    for (const id of ids) await fixture.settle(fixture.node.leases.grant(id, 20));
  });

  it("can be renewed 200 at a time without exceeding the request size limit", async () => {
    const ttls = await fixture.settle(Promise.all(ids.map((id) => fixture.node.leases.renew(id))));
    assert.deepEqual(new Set(ttls), new Set([20]));
  });

  it("can still be renewed and still expire after 200 leases have gone without renewal at the same time", async () => {
    for (const id of ids) await fixture.settle(fixture.node.leases.renew(id));
    await fixture.pass(12_000);
    const before = fixture.node.raftIndex;
    const renewal = fixture.node.leases.renew(ids[0] as bigint);
    await fixture.pass(30_000);
    // The log gets one revocation per lease and one lease clock tick per second.
    assert.ok(
      fixture.node.raftIndex - before < ids.length + 60,
      `${fixture.node.raftIndex - before} entries`,
    );
    assert.deepEqual(await fixture.settle(fixture.node.leases.list()), []);
    assert.equal(await fixture.settle(renewal), 20);
  });
});

describe("Snapshots of a single MemberNode", () => {
  const files = (fixture: NodeFixture, folder: string): Promise<string[]> =>
    fixture.fs.readDirectory(`/data/member/${folder}`);

  it("replace the old WAL segments once the log has grown enough, and preserve the state across a restart", async () => {
    const fixture = new NodeFixture();
    await fixture.start();
    const firstSegment = (await files(fixture, "wal"))[0];
    for (let i = 0; i < 400; i++) await fixture.settle(fixture.put(`key${i % 50}`, "x".repeat(300)));
    await fixture.pass(500);
    const snapshots = await files(fixture, "snap");
    assert.equal(snapshots.length, 1, `only the newest snapshot must remain: ${snapshots}`);
    const segments = await files(fixture, "wal");
    assert.ok(!segments.includes(firstSegment ?? ""), `${firstSegment} is still there: ${segments}`);
    const before = await fixture.settle(digestOf(fixture.member.state));
    const members = fixture.node.state.membership.list();
    await fixture.restart();
    assert.equal(await fixture.settle(digestOf(fixture.member.state)), before);
    assert.deepEqual(fixture.node.state.membership.list(), members);
    await fixture.settle(fixture.put("after", "1"));
    await fixture.crash();
    assert.equal(fixture.value("after"), "1");
    assert.equal(fixture.value("key49"), "x".repeat(300));
  });

  it("do not make a shutdown fail if a snapshot becomes due during the shutdown", async () => {
    const fixture = new NodeFixture();
    await fixture.start();
    await fixture.settle(Promise.all(Array.from({ length: 60 }, () => fixture.put("a", "x".repeat(300)))));
    await fixture.settle(fixture.member.close());
    assert.deepEqual(fixture.member.failures, []);
  });
});

describe("MemberNode when a fatal error occurs", () => {
  /** Returns the number of disk operations that a startup performs. */
  const operationsOfStart = async (): Promise<number> => {
    const fixture = new NodeFixture();
    await fixture.start();
    return fixture.fs.operations;
  };

  it("rejects pending writes and later requests after a failed WAL write, and reports the failure once", async () => {
    const operation = (await operationsOfStart()) + 1;
    const fixture = new NodeFixture(new SimFs({ seed: 1, failAt: { operation, code: "EIO" } }));
    await fixture.start();
    const rejected = [fixture.put("a"), fixture.put("b"), fixture.node.reads.waitForReadIndex()].map((each) =>
      each.then(
        () => "succeeded",
        (error: Error) => error.message,
      ),
    );
    const [first, second] = await fixture.settle(Promise.all(rejected));
    assert.deepEqual([first, second], [stopped.message, stopped.message]);
    await assert.rejects(fixture.put("c"), stopped);
    await assert.rejects(fixture.node.reads.waitForReadIndex(), stopped);
    await fixture.pass(2_000);
    assert.deepEqual(
      fixture.member.failures.map((error) => error.name),
      ["StorageFailure"],
    );
    assert.equal(fixture.value("a"), undefined);
    await fixture.node.stop();
  });

  it("rejects start() with the storage failure if a WAL write fails during startup", async () => {
    const total = await operationsOfStart();
    const fixture = new NodeFixture(new SimFs({ seed: 1, failAt: { operation: total, code: "ENOSPC" } }));
    await assert.rejects(fixture.start(), (error: Error) => {
      assert.equal(error.name, "StorageFailure");
      assert.notEqual((error as Error & { hint: string }).hint, "");
      return true;
    });
  });

  it("fails if applying a command throws anything other than a RequestError", async () => {
    const fixture = new NodeFixture();
    await fixture.start();
    const { store } = fixture.member.state;
    store.put = () => {
      throw new TypeError("a bug");
    };
    await assert.rejects(fixture.settle(fixture.put("a")), stopped);
    assert.deepEqual(
      fixture.member.failures.map((error) => error.message),
      ["a bug"],
    );
    fixture.node.fail(new Error("another"));
    assert.equal(fixture.member.failures.length, 1);
  });

  it("fails if a snapshot cannot be written", async () => {
    const fixture = new NodeFixture();
    await fixture.start({
      snapshots: {
        write: () => Promise.reject(new Error("no space for the snapshot")),
        open: () => Promise.reject(new Error("no snapshot is opened in this test")),
        removeBefore: async () => {},
      },
    });
    await fixture.settle(
      Promise.allSettled(Array.from({ length: 60 }, () => fixture.put("a", "x".repeat(300)))),
    );
    await fixture.pass(100);
    assert.deepEqual(
      fixture.member.failures.map((error) => error.message),
      ["no space for the snapshot"],
    );
    await assert.rejects(fixture.put("b"), stopped);
  });
});
