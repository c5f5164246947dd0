import assert from "node:assert/strict";
import { messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";

describe("a renewal of a lease that was revoked before", () => {
  it("says that it is gone, where the leader's disk is slower than the others'", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { leader } = cluster;
    const [follower] = cluster.followers as [ScriptedMember];
    await cluster.settle(leader.node.leaseGrant(7n, 60));
    assert.equal(await cluster.settle(leader.node.leaseRenew(7n)), 60);
    leader.holdDisk();
    await cluster.settle(follower.node.propose({ kind: "leaseRevoke", request: { id: 7n } }));
    const renewal = leader.node.leaseRenew(7n);
    await cluster.pass(100);
    leader.releaseDisk();
    const ttl = await cluster.settle(renewal);
    assert.equal(ttl, 0);
  });
});

describe("a lease that was granted under the id of one that is over", () => {
  it("has its time, where the log stood still for so long that the revoke of the old one timed out", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { leader, followers } = cluster;
    await cluster.settle(leader.node.leaseGrant(7n, 2));
    for (const follower of followers) follower.holdDisk();
    // Its revoke is proposed after 2 s, is given up after 7 more, and would be proposed again after another 7.
    await cluster.pass(13_000);
    const grant = leader.node.leaseGrant(7n, 60);
    await cluster.pass(5_000);
    for (const follower of followers) follower.releaseDisk();
    await cluster.settle(grant);
    await cluster.pass(2_000);
    for (const { state } of cluster.members) assert.equal(state.lessor.has(7n), true);
  });
});

const TTL = 10;

/** A member has led for 100 seconds, and is asked for a lease while it hands over. */
async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const old = cluster.leader;
  const [next] = cluster.followers as [ScriptedMember];
  await cluster.pass(100_000);
  old.node.moveLeader(next.id).catch(() => {});
  const grant = old.node.leaseGrant(7n, TTL);
  await cluster.until(() => next.isLeader);
  return { cluster, next, grant };
}

describe("a lease that is granted while leadership is handed over", () => {
  it("ends when its time is over", async () => {
    const { cluster, next, grant } = await setUp();
    await cluster.settle(grant);
    const { ttl } = await cluster.settle(next.node.leaseTimeToLive(7n, false));
    assert.ok(ttl <= TTL, `${ttl} s are left of ${TTL} s`);
  });

  it("does not end the leases of others before their time", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    const [next, third] = cluster.followers as [ScriptedMember, ScriptedMember];
    await cluster.pass(100_000);
    old.node.moveLeader(next.id).catch(() => {});
    const grant = old.node.leaseGrant(7n, TTL);
    cluster.clock.runDeferred();
    // It stands still for two seconds, in which the next leader grants a lease.
    old.pause();
    await cluster.until(() => next.isLeader);
    await cluster.pass(1_000);
    await cluster.settle(next.node.leaseGrant(8n, 60));
    await cluster.pass(1_000);
    old.resume();
    await cluster.settle(grant);
    next.node.moveLeader(third.id).catch(() => {});
    await cluster.until(() => third.isLeader);
    await cluster.pass(3_000);
    const { ttl } = await cluster.settle(third.node.leaseTimeToLive(8n, false));
    assert.ok(ttl > 50, `${ttl} s are left of 60 s, after 6 s`);
  });

  it("ends when its time is over, where the old leader stood still and hears of the new one in the same turn", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    await cluster.pass(100_000);
    old.pause();
    await cluster.until(() => cluster.members.some((each) => each !== old && each.isLeader));
    const next = cluster.members.find((each) => each !== old && each.isLeader) as ScriptedMember;
    await cluster.pass(500);
    const heartbeat = { type: messageType.heartbeat, to: old.id, from: next.id, term: next.node.term };
    let grant: Promise<unknown> | undefined;
    old.resume(() => {
      old.handler?.receive([makeMessage(heartbeat)]);
      grant = old.node.leaseGrant(7n, TTL);
    });
    await cluster.settle(grant as Promise<unknown>);
    const { ttl } = await cluster.settle(next.node.leaseTimeToLive(7n, false));
    assert.ok(ttl <= TTL, `${ttl} s are left of ${TTL} s`);
  });
});

describe("a lease that a leader was asked for and could tell no other member of before it was deposed", () => {
  /** The next leader has granted lease 8n, of 60 s, before it hears of the one that the old leader was asked for. */
  async function deposed() {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    await cluster.pass(100_000);
    cluster.passes = (from, to) => from !== old.id && to !== old.id;
    const grant = old.node.leaseGrant(7n, TTL);
    await cluster.until(() => cluster.members.some((each) => each !== old && each.isLeader));
    const next = cluster.members.find((each) => each !== old && each.isLeader) as ScriptedMember;
    // Until it has applied the first entry of its term it counts no lease time.
    await cluster.pass(1_000);
    await cluster.settle(next.node.leaseGrant(8n, 60));
    const healedMs = cluster.clock.nowMs();
    cluster.passes = () => true;
    return { cluster, old, next, grant, healedMs };
  }

  it("is granted by the next leader, a moment later, and has its whole time from then", async () => {
    const { cluster, next, grant, healedMs } = await deposed();
    const { id, ttl } = await cluster.settle(grant);
    assert.deepEqual([id, ttl], [7n, TTL]);
    const tookMs = cluster.clock.nowMs() - healedMs;
    assert.ok(tookMs <= 1_500, `${tookMs} ms`);
    await cluster.pass(TTL * 1_000 - 500);
    assert.equal(next.state.lessor.has(7n), true);
    await cluster.pass(2_000);
    for (const { state } of cluster.members) assert.equal(state.lessor.has(7n), false);
  });

  it("does not bring the old leader's lease clock along, which would end the leases of others", async () => {
    const { cluster, old, next, grant } = await deposed();
    await cluster.settle(grant);
    const third = cluster.members.find((each) => each !== old && each !== next) as ScriptedMember;
    next.node.moveLeader(third.id).catch(() => {});
    await cluster.until(() => third.isLeader);
    const { ttl } = await cluster.settle(third.node.leaseTimeToLive(8n, false));
    assert.ok(ttl > 50, `${ttl} s are left of 60 s`);
  });
});
