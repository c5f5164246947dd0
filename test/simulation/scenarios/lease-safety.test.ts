import assert from "node:assert/strict";
import { messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";

describe("Renewing a revoked lease", () => {
  it("returns TTL 0 even if the leader's slow disk delays applying the revocation", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { leader } = cluster;
    const [follower] = cluster.followers as [ScriptedMember];
    await cluster.settle(leader.node.leases.grant(7n, 60));
    assert.equal(await cluster.settle(leader.node.leases.renew(7n)), 60);
    leader.holdDisk();
    await cluster.settle(follower.node.proposer.propose({ kind: "leaseRevoke", request: { id: 7n } }));
    const renewal = leader.node.leases.renew(7n);
    await cluster.pass(100);
    leader.releaseDisk();
    const ttl = await cluster.settle(renewal);
    assert.equal(ttl, 0);
  });
});

describe("A lease that reuses the id of an expired lease", () => {
  it("survives even if stalled follower disks delayed the revocation of the old lease", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { leader, followers } = cluster;
    await cluster.settle(leader.node.leases.grant(7n, 2));
    for (const follower of followers) follower.holdDisk();
    // The revocation is proposed after 2 s, times out 7 s later, and would be proposed again after another 7
    // s.
    await cluster.pass(13_000);
    const grant = leader.node.leases.grant(7n, 60);
    await cluster.pass(5_000);
    for (const follower of followers) follower.releaseDisk();
    await cluster.settle(grant);
    await cluster.pass(2_000);
    for (const { state } of cluster.members) assert.equal(state.lessor.has(7n), true);
  });
});

for (const hasDatabase of [false, true]) {
  describe(`A lease that reuses the id of a revoked lease before the leader has applied the revocation (${hasDatabase ? "disk" : "memory"} engine)`, () => {
    /**
     * Grants lease 7 through a follower. After `delayMs`, stalls the leader's disk, revokes the lease and grants it
     * again. The followers commit both commands without the leader.
     */
    async function regranted(ttls: { old: number; new: number }, delayMs: number) {
      const cluster = new ScriptedCluster([1n, 2n, 3n], () => ({ hasDatabase }));
      await cluster.begin();
      const { leader } = cluster;
      const [follower] = cluster.followers as [ScriptedMember];
      await cluster.settle(follower.node.leases.grant(7n, ttls.old));
      await cluster.pass(delayMs);
      leader.holdDisk();
      await cluster.settle(follower.node.proposer.propose({ kind: "leaseRevoke", request: { id: 7n } }));
      await cluster.settle(follower.node.leases.grant(7n, ttls.new));
      return { cluster, leader, follower };
    }

    it("is not revoked when the old lease expires", async () => {
      const { cluster, leader } = await regranted({ old: 2, new: 600 }, 1_900);
      await cluster.pass(700);
      assert.equal(leader.state.lessor.timeToLive(7n, 0, false)?.grantedTtlSeconds, 2);
      leader.releaseDisk();
      await cluster.pass(1_000);
      for (const { state } of cluster.members) assert.equal(state.lessor.has(7n), true);
    });

    it("does not get the deadline of the old lease, which the next leader would enforce", async () => {
      // The leader replicates the deadline of the idle old lease 2.5 s after its grant. Its disk must respond
      // within an election timeout, or it would transfer leadership by itself.
      const { cluster, leader, follower } = await regranted({ old: 5, new: 600 }, 1_900);
      await cluster.pass(800);
      leader.releaseDisk();
      await cluster.settle(leader.node.leaderTransfer.transferTo(follower.id));
      const { ttl } = await cluster.settle(follower.node.leases.timeToLive(7n, false));
      assert.ok(ttl > 590, `${ttl} s remain of 600 s`);
    });

    for (const [condition, ttls] of [
      ["has expired", { old: 2, new: 600 }],
      ["has a longer TTL", { old: 600, new: 3 }],
    ] as const) {
      it(`is renewed with its own TTL if the old lease ${condition}`, async () => {
        const { cluster, leader, follower } = await regranted(ttls, 1_900);
        await cluster.pass(200);
        const renewal = follower.node.leases.renew(7n);
        await cluster.pass(100);
        leader.releaseDisk();
        assert.equal(await cluster.settle(renewal), ttls.new);
      });
    }
  });
}

describe("A renewal that a deposed leader receives behind a pending read", () => {
  it("reaches the new leader, although that leader confirms the read index of the renewal", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { leader: old, followers } = cluster;
    await cluster.settle(old.node.leases.grant(7n, 60));
    await cluster.settle(old.node.leases.renew(7n));
    // This read occupies the current ReadIndex round, so the renewal joins the next one, which goes to the new leader.
    cluster.passes = (from) => from !== old.id;
    const read = assert.rejects(old.node.reads.waitForReadIndex(), /leader changed/);
    cluster.clock.runDeferred();
    old.pause();
    await cluster.pass(5_000);
    const next = followers.find(({ isLeader }) => isLeader)!;
    cluster.passes = () => true;
    const renewal = old.node.leases.renew(7n);
    old.resume();
    await cluster.settle(read);
    assert.equal(await cluster.settle(renewal), 60);
    const { ttl } = await cluster.settle(next.node.leases.timeToLive(7n, false));
    assert.ok(ttl >= 59, `${ttl} s remain of 60 s`);
  });
});

describe("An expired lease", () => {
  it("is revoked while a client keeps trying to grant its id", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const { node } = cluster.leader;
    await cluster.settle(node.leases.grant(7n, 2));
    await cluster.pass(1_900);
    let isGranted = false;
    const grant = async (): Promise<void> => {
      while (!isGranted)
        await node.leases.grant(7n, 60).then(
          () => (isGranted = true),
          () => {},
        );
    };
    await cluster.settle(Promise.all([grant(), grant()]), 1_000);
  });
});

const TTL = 10;

/** Requests a lease from a member that has led for 100 seconds, while it transfers leadership. */
async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const old = cluster.leader;
  const [next] = cluster.followers as [ScriptedMember];
  await cluster.pass(100_000);
  old.node.leaderTransfer.transferTo(next.id).catch(() => {});
  const grant = old.node.leases.grant(7n, TTL);
  await cluster.until(() => next.isLeader);
  return { cluster, next, grant };
}

describe("A lease that is granted during a leader change", () => {
  it("has no more than the requested TTL", async () => {
    const { cluster, next, grant } = await setUp();
    await cluster.settle(grant);
    const { ttl } = await cluster.settle(next.node.leases.timeToLive(7n, false));
    assert.ok(ttl <= TTL, `${ttl} s remain of ${TTL} s`);
  });

  it("does not make other leases expire early", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    const [next, third] = cluster.followers as [ScriptedMember, ScriptedMember];
    await cluster.pass(100_000);
    old.node.leaderTransfer.transferTo(next.id).catch(() => {});
    const grant = old.node.leases.grant(7n, TTL);
    cluster.clock.runDeferred();
    // The old leader pauses for two seconds, during which the new leader grants a lease.
    old.pause();
    await cluster.until(() => next.isLeader);
    await cluster.pass(1_000);
    await cluster.settle(next.node.leases.grant(8n, 60));
    await cluster.pass(1_000);
    old.resume();
    await cluster.settle(grant);
    next.node.leaderTransfer.transferTo(third.id).catch(() => {});
    await cluster.until(() => third.isLeader);
    await cluster.pass(3_000);
    const { ttl } = await cluster.settle(third.node.leases.timeToLive(8n, false));
    assert.ok(ttl > 50, `${ttl} s remain of 60 s, after 6 s`);
  });

  it("does not exceed its requested TTL if the request goes to a deposed leader that resumes from a pause", async () => {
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
      grant = old.node.leases.grant(7n, TTL);
    });
    await cluster.settle(grant as Promise<unknown>);
    const { ttl } = await cluster.settle(next.node.leases.timeToLive(7n, false));
    assert.ok(ttl <= TTL, `${ttl} s remain of ${TTL} s`);
  });
});

describe("A lease grant that an isolated leader could not replicate before it was deposed", () => {
  /**
   * Isolates the leader with a pending grant, lets the new leader grant lease 8 for 60 s, and heals the
   * partition.
   */
  async function deposed() {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    await cluster.pass(100_000);
    cluster.passes = (from, to) => from !== old.id && to !== old.id;
    const grant = old.node.leases.grant(7n, TTL);
    await cluster.until(() => cluster.members.some((each) => each !== old && each.isLeader));
    const next = cluster.members.find((each) => each !== old && each.isLeader) as ScriptedMember;
    // The new leader's lease clock starts only once it has applied the first entry of its term.
    await cluster.pass(1_000);
    await cluster.settle(next.node.leases.grant(8n, 60));
    const healedMs = cluster.clock.nowMs();
    cluster.passes = () => true;
    return { cluster, old, next, grant, healedMs };
  }

  it("succeeds with the full TTL soon after the network partition heals", async () => {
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

  it("does not shorten the TTL of another lease when the leader changes again", async () => {
    const { cluster, old, next, grant } = await deposed();
    await cluster.settle(grant);
    const third = cluster.members.find((each) => each !== old && each !== next) as ScriptedMember;
    next.node.leaderTransfer.transferTo(third.id).catch(() => {});
    await cluster.until(() => third.isLeader);
    const { ttl } = await cluster.settle(third.node.leases.timeToLive(8n, false));
    assert.ok(ttl > 50, `${ttl} s remain of 60 s`);
  });
});
