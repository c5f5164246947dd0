import assert from "node:assert/strict";
import { createPrng } from "../../../src/lib/prng.ts";
import { type Message, messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { keyValues, put, ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";
import { digestOf } from "../members/state-member.ts";

const ELECTION_MS = 1_000;

/** Three members that know what they have applied, and their roles. */
async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const { leader } = cluster;
  await cluster.pass(200);
  const [asked, other] = cluster.followers as [ScriptedMember, ScriptedMember];
  return { cluster, leader, asked, other };
}

/** How often each key was written. */
async function versions(member: ScriptedMember): Promise<Record<string, number>> {
  return Object.fromEntries((await keyValues(member)).map(({ key, version }) => [key, version]));
}

describe("A write that a follower has passed on when the leader dies", () => {
  const cases: { readonly name: string; readonly passes: (message: Message) => boolean }[] = [
    { name: "never reached it", passes: ({ type }) => type !== messageType.prop },
    {
      name: "was in its log alone",
      passes: ({ type, entries }) => type !== messageType.app || entries.length === 0,
    },
    { name: "was committed, which nobody has heard", passes: ({ type }) => type !== messageType.appResp },
  ];
  for (const { name, passes } of cases) {
    it(`is answered within two election timeouts, and applied once, where it ${name}`, async () => {
      const { cluster, leader, asked } = await setUp();
      cluster.passes = (_from, _to, message) => passes(message);
      const writes = ["a", "b", "c"].map((key) => put(asked, key));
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

  it("is applied once, where the old leader comes back with it in its sockets", async () => {
    const { cluster, leader, asked, other } = await setUp();
    leader.pause();
    const write = put(asked, "a");
    await cluster.settle(write);
    assert.notEqual(asked.node.leaderId, leader.id);
    await cluster.settle(put(other, "b"));
    // The member that was asked would know that it has its answer.
    asked.node.moveLeader(other.id).catch(() => {});
    await cluster.until(() => other.isLeader);
    await cluster.pass(300);
    // The old leader hears of the new one first, and passes on to it what it was asked for.
    const { id: from, node } = other;
    const heartbeat = makeMessage({ type: messageType.heartbeat, to: leader.id, from, term: node.term });
    leader.resume(() => leader.handler?.receive([heartbeat]));
    await cluster.pass(2_000);
    const digests = await cluster.settle(Promise.all(cluster.members.map(({ state }) => digestOf(state))));
    assert.equal(new Set(digests).size, 1);
    assert.deepEqual(await versions(asked), { a: 1, b: 1 });
  });
});

describe("A write that a follower has passed on, where the leader stays", () => {
  it("is answered within two election timeouts and applied once, after a hand-over that failed", async () => {
    const { cluster, leader, asked, other } = await setUp();
    cluster.passes = (_from, _to, { type }) => type !== messageType.timeoutNow;
    const transfer = leader.node.moveLeader(other.id).catch((error: Error) => error.message);
    await cluster.pass(5);
    const fromMs = cluster.clock.nowMs();
    await cluster.settle(Promise.all(["a", "b", "c"].map((key) => put(asked, key))));
    const tookMs = cluster.clock.nowMs() - fromMs;
    assert.ok(tookMs <= 2 * ELECTION_MS, `${tookMs} ms`);
    assert.equal(cluster.leader, leader);
    assert.match(`${await cluster.settle(transfer)}`, /leader transfer took too long/);
    assert.ok(cluster.clock.nowMs() - fromMs <= 2 * ELECTION_MS);
    await cluster.pass(200);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1, c: 1 });
  });

  it("is answered soon where it was lost with the connection that it was on", async () => {
    const { cluster, asked } = await setUp();
    cluster.passes = (_from, _to, { type }) => type !== messageType.prop;
    const writes = ["a", "b", "c"].map((key) => put(asked, key));
    await cluster.pass(10);
    cluster.passes = () => true;
    const fromMs = cluster.clock.nowMs();
    await cluster.settle(Promise.all(writes));
    assert.ok(cluster.clock.nowMs() - fromMs <= ELECTION_MS);
    await cluster.pass(200);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1, c: 1 });
  });

  it("is asked for again one at a time while a cluster is slow to answer", async () => {
    const { cluster, leader, asked, other } = await setUp();
    let handedOn = 0;
    cluster.onSend = (from, { type, entries }) => {
      if (from === asked.id && type === messageType.prop) handedOn += entries.length;
    };
    // Both disks that a majority needs.
    other.holdDisk();
    asked.holdDisk();
    const writes = Array.from({ length: 200 }, (_, at) => put(asked, `k${at}`));
    await cluster.pass(4_000);
    asked.releaseDisk();
    other.releaseDisk();
    await cluster.settle(Promise.all(writes));
    assert.equal(cluster.leader, leader);
    assert.ok(handedOn <= 200 + 4 * 2, `${handedOn} commands were handed on`);
    assert.equal(new Set(Object.values(await versions(asked))).size, 1);
  });
});

describe("A leader whose disk hangs", () => {
  it("hands over to a member whose disk works, and its lease renewals and writes of others go on", async () => {
    const { cluster, leader, asked } = await setUp();
    await cluster.pass(5 * ELECTION_MS);
    leader.holdDisk();
    const unsure = put(leader, "a").catch(() => {});
    await cluster.pass(3 * ELECTION_MS);
    assert.notEqual(asked.node.leaderId, leader.id);
    await cluster.settle(put(asked, "b"));
    leader.releaseDisk();
    await cluster.settle(unsure);
    await cluster.pass(500);
    for (const member of cluster.members) assert.deepEqual(await versions(member), { a: 1, b: 1 });
  });

  it("goes on leading where the others cannot do without it", async () => {
    const { cluster, leader, asked, other } = await setUp();
    cluster.kill(other.id, "clean");
    leader.holdDisk();
    const write = put(asked, "a");
    await cluster.pass(3 * ELECTION_MS);
    assert.equal(asked.node.leaderId, leader.id);
    leader.releaseDisk();
    await cluster.settle(write);
  });

  it("has it for a while before it hands over: leadership does not go round where disks hang now and then", async () => {
    const { cluster, leader } = await setUp();
    const leaders = [leader];
    for (let passedMs = 0; passedMs < 20_000; passedMs += 50) {
      for (const member of cluster.members) {
        // Each hangs half of the time, one after the other.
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

  it("goes on leading where the disks of all are slow: an election would wait for them too", async () => {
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

describe("A membership change that a follower has asked for when the leader's disk breaks", () => {
  it("is not refused because of itself: whoever asked is told that the outcome is unknown", async () => {
    const { cluster, leader, asked } = await setUp();
    leader.holdDisk();
    const added = asked.node.memberAdd([urlOf(4n)], true).then(
      () => "done",
      (error: Error) => error.message,
    );
    await cluster.pass(50);
    leader.node.fail(new Error("the disk is broken"));
    await cluster.pass(10);
    cluster.kill(leader.id, "clean");
    assert.match(await cluster.settle(added), /request timed out/);
    await cluster.until(() => asked.node.members().length === 4);
  });
});

describe("Removing the leader", () => {
  it("succeeds if the successor has not yet applied the entries of the previous term", async () => {
    const { cluster, leader, asked } = await setUp();
    // The followers receive the write but not its commit index, and the successor cannot commit anything.
    const { raftIndex } = leader.node;
    cluster.passes = (from, to, { type, commit }) =>
      type === messageType.appResp ? to === leader.id : from !== leader.id || commit <= raftIndex;
    put(leader, "a").catch(() => {});
    const removal = asked.node.memberRemove(leader.id);
    removal.catch(() => {});
    await cluster.until(() => asked.node.leaderId !== leader.id && asked.node.leaderId !== 0n);
    await cluster.pass(200);
    cluster.passes = () => true;
    assert.equal((await cluster.settle(removal)).length, 2);
  });
});
