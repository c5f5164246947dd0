import assert from "node:assert/strict";
import { createPrng } from "../../../src/lib/prng.ts";
import { type Message, messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { keyValues, put, ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";
import { digestOf } from "../members/state-member.ts";

const ELECTION_MS = 1_000;

/** Starts an idle three-member cluster and returns its leader and followers. */
async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const { leader } = cluster;
  await cluster.pass(200);
  const [origin, other] = cluster.followers as [ScriptedMember, ScriptedMember];
  return { cluster, leader, origin, other };
}

/** Returns the version of each key, which is the number of times it was written. */
async function versions(member: ScriptedMember): Promise<Record<string, number>> {
  return Object.fromEntries((await keyValues(member)).map(({ key, version }) => [key, version]));
}

describe("A forwarded write whose leader crashes", () => {
  const cases: { readonly name: string; readonly passes: (message: Message) => boolean }[] = [
    { name: "never reached the leader", passes: ({ type }) => type !== messageType.prop },
    {
      name: "was only in the leader's log",
      passes: ({ type, entries }) => type !== messageType.app || entries.length === 0,
    },
    {
      name: "was replicated but not known to be committed",
      passes: ({ type }) => type !== messageType.appResp,
    },
  ];
  for (const { name, passes } of cases) {
    it(`is applied once within two election timeouts if the write ${name}`, async () => {
      const { cluster, leader, origin } = await setUp();
      cluster.passes = (_from, _to, message) => passes(message);
      const writes = ["a", "b", "c"].map((key) => put(origin, key));
      await cluster.pass(10);
      cluster.kill(leader.id, "clean");
      cluster.passes = () => true;
      const fromMs = cluster.clock.nowMs();
      await cluster.settle(Promise.all(writes));
      const tookMs = cluster.clock.nowMs() - fromMs;
      assert.ok(tookMs <= 2 * ELECTION_MS, `${tookMs} ms`);
      await cluster.start(leader.id);
      await cluster.until(() => leader.isServing);
      await cluster.pass(500);
      for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1, c: 1 });
    });
  }

  it("is not applied twice if the old leader was only paused and reads the write from its socket later", async () => {
    const { cluster, leader, origin, other } = await setUp();
    leader.pause();
    const write = put(origin, "a");
    await cluster.settle(write);
    assert.notEqual(origin.node.leaderId, leader.id);
    await cluster.settle(put(other, "b"));
    // Move leadership away from the originating member, which would recognize its own completed write.
    origin.node.leaderTransfer.transferTo(other.id).catch(() => {});
    await cluster.until(() => other.isLeader);
    await cluster.pass(300);
    // The old leader first learns of the new leader, and then forwards the queued proposal to it.
    const { id: from, node } = other;
    const heartbeat = makeMessage({ type: messageType.heartbeat, to: leader.id, from, term: node.term });
    leader.resume(() => leader.handler?.receive([heartbeat]));
    await cluster.pass(2_000);
    const digests = await cluster.settle(Promise.all(cluster.members.map(({ state }) => digestOf(state))));
    assert.equal(new Set(digests).size, 1);
    assert.deepEqual(await versions(origin), { a: 1, b: 1 });
  });
});

describe("A write that a follower forwards while the leader does not change", () => {
  it("is applied once within two election timeouts if it is sent during a leadership transfer that fails", async () => {
    const { cluster, leader, origin, other } = await setUp();
    cluster.passes = (_from, _to, { type }) => type !== messageType.timeoutNow;
    const transfer = leader.node.leaderTransfer.transferTo(other.id).catch((error: Error) => error.message);
    await cluster.pass(5);
    const fromMs = cluster.clock.nowMs();
    await cluster.settle(Promise.all(["a", "b", "c"].map((key) => put(origin, key))));
    const tookMs = cluster.clock.nowMs() - fromMs;
    assert.ok(tookMs <= 2 * ELECTION_MS, `${tookMs} ms`);
    assert.equal(cluster.leader, leader);
    assert.match(`${await cluster.settle(transfer)}`, /leader transfer took too long/);
    assert.ok(cluster.clock.nowMs() - fromMs <= 2 * ELECTION_MS);
    await cluster.pass(200);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1, c: 1 });
  });

  it("completes within one election timeout if the forwarding message was lost", async () => {
    const { cluster, origin } = await setUp();
    cluster.passes = (_from, _to, { type }) => type !== messageType.prop;
    const writes = ["a", "b", "c"].map((key) => put(origin, key));
    await cluster.pass(10);
    cluster.passes = () => true;
    const fromMs = cluster.clock.nowMs();
    await cluster.settle(Promise.all(writes));
    assert.ok(cluster.clock.nowMs() - fromMs <= ELECTION_MS);
    await cluster.pass(200);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1, c: 1 });
  });

  it("is rarely forwarded again while commits are slow: 200 pending writes cause at most 8 retries", async () => {
    const { cluster, leader, origin, other } = await setUp();
    let forwarded = 0;
    cluster.onSend = (from, { type, entries }) => {
      if (from === origin.id && type === messageType.prop) forwarded += entries.length;
    };
    // Stall both followers' disks, so that no majority can persist the writes.
    other.holdDisk();
    origin.holdDisk();
    const writes = Array.from({ length: 200 }, (_, at) => put(origin, `k${at}`));
    await cluster.pass(4_000);
    origin.releaseDisk();
    other.releaseDisk();
    await cluster.settle(Promise.all(writes));
    assert.equal(cluster.leader, leader);
    assert.ok(forwarded <= 200 + 4 * 2, `${forwarded} commands were forwarded`);
    assert.equal(new Set(Object.values(await versions(origin))).size, 1);
  });
});

describe("A leader whose disk stalls", () => {
  it("transfers leadership to a member with a working disk, so that writes continue", async () => {
    const { cluster, leader, origin } = await setUp();
    await cluster.pass(5 * ELECTION_MS);
    leader.holdDisk();
    const unsure = put(leader, "a").catch(() => {});
    await cluster.pass(3 * ELECTION_MS);
    assert.notEqual(origin.node.leaderId, leader.id);
    await cluster.settle(put(origin, "b"));
    leader.releaseDisk();
    await cluster.settle(unsure);
    await cluster.pass(500);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1 });
  });

  it("stays leader if the other members have no quorum without it", async () => {
    const { cluster, leader, origin, other } = await setUp();
    cluster.kill(other.id, "clean");
    leader.holdDisk();
    const write = put(origin, "a");
    await cluster.pass(3 * ELECTION_MS);
    assert.equal(origin.node.leaderId, leader.id);
    leader.releaseDisk();
    await cluster.settle(write);
  });

  it("does not cause constant leader changes if all disks stall intermittently: at most 4 in 20 seconds", async () => {
    const { cluster, leader } = await setUp();
    const leaders = [leader];
    for (let passedMs = 0; passedMs < 20_000; passedMs += 50) {
      for (const member of cluster.members) {
        // Each disk stalls half of the time, with staggered phases.
        const phaseMs = (passedMs + 800 * Number(member.id)) % 2_400;
        if (phaseMs === 0) member.holdDisk();
        if (phaseMs === 1_200) member.releaseDisk();
        put(member, `k${passedMs}`).catch(() => {});
      }
      await cluster.pass(50);
      const now = cluster.members.find(({ isLeader }) => isLeader);
      if (now !== undefined && now !== leaders.at(-1)) leaders.push(now);
    }
    assert.ok(leaders.length <= 5, `${leaders.length} leaders`);
  });

  it("stays leader if all disks are slow, because an election would wait for them too", async () => {
    const { cluster, leader } = await setUp();
    const prng = createPrng(1);
    for (const member of cluster.members) {
      member.diskDelay = () =>
        new Promise((resolve) => cluster.clock.after(ELECTION_MS / 2 + prng.below(ELECTION_MS), resolve));
    }
    for (let round = 0; round < 20; round++) {
      for (const member of cluster.members) put(member, `k${round}`).catch(() => {});
      await cluster.pass(ELECTION_MS);
      assert.ok(leader.isLeader, `after ${round} rounds`);
    }
  });
});

describe("A membership change forwarded to a leader whose disk then fails", () => {
  it('fails with a timeout, not with a "change already in progress" error', async () => {
    const { cluster, leader, origin } = await setUp();
    leader.holdDisk();
    const added = origin.node.members.add([urlOf(4n)], true).then(
      () => "done",
      (error: Error) => error.message,
    );
    await cluster.pass(50);
    leader.node.fail(new Error("the disk is broken"));
    await cluster.pass(10);
    cluster.kill(leader.id, "clean");
    assert.match(await cluster.settle(added), /request timed out/);
    await cluster.until(() => origin.node.state.membership.list().length === 4);
  });
});

describe("Removing the leader", () => {
  it("succeeds even if the next leader has not yet applied the old leader's last entries", async () => {
    const { cluster, leader, origin } = await setUp();
    // The followers receive the write but not its commit index, and the successor cannot commit anything.
    const { raftIndex } = leader.node;
    cluster.passes = (from, to, { type, commit }) =>
      type === messageType.appResp ? to === leader.id : from !== leader.id || commit <= raftIndex;
    put(leader, "a").catch(() => {});
    const removal = origin.node.members.remove(leader.id);
    removal.catch(() => {});
    await cluster.until(() => origin.node.leaderId !== leader.id && origin.node.leaderId !== 0n);
    await cluster.pass(200);
    cluster.passes = () => true;
    assert.equal((await cluster.settle(removal)).length, 2);
  });
});
