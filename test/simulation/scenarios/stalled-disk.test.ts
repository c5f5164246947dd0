/** Clusters of production members in which disks hang or are slow. */

import assert from "node:assert/strict";
import { type Logger, silentLogger } from "../../../src/lib/logger.ts";
import { put, ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";

const ELECTION_MS = 1_000;
const LEASE = 7n;

async function begin(ids = [1n, 2n, 3n], hasDatabase = false, log: Logger = silentLogger) {
  const cluster = new ScriptedCluster(ids, () => ({ hasDatabase, node: { log } }));
  cluster.stepMs = 10;
  await cluster.begin();
  // A put reads the database only if the cache lacks some key, and this value is too large for it.
  if (hasDatabase) await cluster.settle(put(cluster.leader, "large", "v".repeat(8_000)));
  const [near, far] = cluster.followers as [ScriptedMember, ScriptedMember];
  return { cluster, leader: cluster.leader, near, far };
}

/** Makes the member's database operations of the given kinds hang, and returns a function that ends the hang. */
function holdDatabase(member: ScriptedMember, kinds = ["getMany", "next"]): () => void {
  let release = (): void => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  member.databaseDelay = (operation) => (kinds.includes(operation) ? held : Promise.resolve());
  return release;
}

function slowDown({ clock }: ScriptedCluster, member: ScriptedMember, delayMs: number): void {
  member.diskDelay = () => new Promise((resolve) => clock.after(delayMs, resolve));
}

function cut(cluster: ScriptedCluster, ...ends: ScriptedMember[]): void {
  cluster.isCut = (from, to) => ends.every(({ id }) => id === from || id === to);
}

/** Writes a new key through `member` ten times per second. Returns the times at which the writes succeeded. */
function keepWriting({ clock }: ScriptedCluster, member: ScriptedMember): number[] {
  const acknowledgedMs: number[] = [];
  clock.every(100, () => {
    put(member, `key${clock.nowMs()}`).then(
      () => acknowledgedMs.push(clock.nowMs()),
      () => {},
    );
  });
  return acknowledgedMs;
}

/**
 * Grants a lease and renews it as etcd's client does: one renewal at a time, a third of the TTL after each response.
 * Returns the times of the responses.
 */
async function keepAlive(cluster: ScriptedCluster, member: ScriptedMember, ttl: number): Promise<number[]> {
  const { clock } = cluster;
  const renewedMs: number[] = [];
  const renew = async (): Promise<void> => {
    if ((await member.node.leases.renew(LEASE).catch(() => 0)) > 0) renewedMs.push(clock.nowMs());
    clock.after((ttl * 1_000) / 3, renew);
  };
  await cluster.settle(member.node.leases.grant(LEASE, ttl));
  await cluster.settle(renew());
  return renewedMs;
}

/** Returns the longest interval without an event, from the first event until now. */
function longestGapMs({ clock }: ScriptedCluster, timesMs: readonly number[]): number {
  assert.notEqual(timesMs.length, 0);
  return Math.max(...timesMs.map((atMs, i) => (timesMs[i + 1] ?? clock.nowMs()) - atMs));
}

describe("a cluster with one sick disk", () => {
  const faults = {
    "log hangs": (_: ScriptedCluster, member: ScriptedMember) => member.holdDisk(),
    "database reads hang": (_: ScriptedCluster, member: ScriptedMember) => void holdDatabase(member),
    "syncs take 850 ms": (cluster: ScriptedCluster, member: ScriptedMember) => slowDown(cluster, member, 850),
  };
  for (const [fault, inject] of Object.entries(faults)) {
    for (const isLinkLost of [false, true]) {
      it(`replaces a leader whose ${fault} and keeps a 3 s lease${isLinkLost ? ", if the leader has also lost a link" : ""}`, async () => {
        const { cluster, leader, near, far } = await begin(undefined, fault.startsWith("database"));
        const renewals = await keepAlive(cluster, near, 3);
        const writes = keepWriting(cluster, near);
        await cluster.pass(500);
        const { term } = leader.node;
        inject(cluster, leader);
        if (isLinkLost) cut(cluster, leader, far);
        await cluster.pass(8_000);
        assert.notEqual(cluster.leader.id, leader.id);
        assert.equal(near.node.term, term + 1);
        assert.ok(longestGapMs(cluster, writes) < 2 * ELECTION_MS);
        assert.ok(longestGapMs(cluster, renewals) < 3_000);
        assert.ok(near.state.lessor.has(LEASE));
      });
    }
  }

  it("replaces a leader whose log hangs and expires leases", async () => {
    const { cluster, leader, near } = await begin();
    await cluster.settle(near.node.leases.grant(LEASE, 3));
    leader.holdDisk();
    keepWriting(cluster, near);
    await cluster.until(() => !leader.isLeader, 2 * ELECTION_MS);
    await cluster.until(() => !near.state.lessor.has(LEASE), 8_000);
  });

  it("does not choose a successor that lacks committed entries", async () => {
    const { cluster, leader, near: lagging, far } = await begin();
    cluster.passes = (from, to) => from !== leader.id || to !== lagging.id;
    await cluster.settle(put(leader, "key"));
    leader.holdDisk();
    keepWriting(cluster, far);
    await cluster.until(() => far.isLeader, 2 * ELECTION_MS);
  });

  it("keeps a leader with a hung log and the leases that it cannot renew, if it is the only link between the followers", async () => {
    const { cluster, leader, near, far } = await begin();
    await keepAlive(cluster, near, 3);
    const writes = keepWriting(cluster, near);
    await cluster.pass(500);
    leader.holdDisk();
    cut(cluster, near, far);
    await cluster.pass(12_000);
    assert.ok(leader.isLeader);
    assert.ok(longestGapMs(cluster, writes) < ELECTION_MS);
    cut(cluster, leader, far);
    await cluster.until(() => near.isLeader, 3 * ELECTION_MS);
    await cluster.pass(2_000);
    assert.ok(near.state.lessor.has(LEASE));
  });

  it("keeps its leader if a follower's log hangs, and only that follower reports a stall", async () => {
    const { cluster, leader, near, far } = await begin();
    const writes = keepWriting(cluster, near);
    far.holdDisk();
    await cluster.pass(4_000);
    assert.ok(leader.isLeader);
    assert.ok(longestGapMs(cluster, writes) < ELECTION_MS);
    assert.deepEqual(
      cluster.members.filter(({ node }) => node.diskStall !== undefined),
      [far],
    );
  });

  it("does not make a member that cannot apply the leader, until its disk responds again", async () => {
    const { cluster, leader, near } = await begin(undefined, true);
    const release = holdDatabase(near);
    await cluster.settle(put(leader, "key"));
    await cluster.pass(1_500);
    await assert.rejects(cluster.settle(leader.node.leaderTransfer.transferTo(near.id)), {
      code: "leaderTransferTimeout",
    });
    release();
    await cluster.pass(300);
    await cluster.settle(leader.node.leaderTransfer.transferTo(near.id));
  });
});

describe("a cluster whose disks are equally slow", () => {
  for (const delayMs of [850, 2_000]) {
    it(`keeps its leader and a renewed lease, and reports no stall, if each write takes ${delayMs} ms`, async () => {
      const { cluster, leader, near } = await begin();
      await keepAlive(cluster, near, 2);
      const { term } = leader.node;
      for (const member of cluster.members) slowDown(cluster, member, delayMs);
      const writes = keepWriting(cluster, near);
      const isStalled = (): boolean => cluster.members.some(({ node }) => node.diskStall !== undefined);
      await cluster.until(() => isStalled() || writes.length > 100);
      assert.deepEqual([isStalled(), near.node.term, near.state.lessor.has(LEASE)], [false, term, true]);
    });
  }

  it("expires a lease that is not renewed", async () => {
    const { cluster, near } = await begin();
    await cluster.settle(near.node.leases.grant(LEASE, 2));
    for (const member of cluster.members) slowDown(cluster, member, 2_000);
    keepWriting(cluster, near);
    await cluster.until(() => !near.state.lessor.has(LEASE), 10_000);
  });

  it("keeps its leader if all disks hang and then respond again", async () => {
    const { cluster, leader, near } = await begin();
    const { term } = leader.node;
    const writes = keepWriting(cluster, near);
    for (const member of cluster.members) member.holdDisk();
    await cluster.pass(6_000);
    for (const member of cluster.members) member.releaseDisk();
    await cluster.pass(2_000);
    assert.equal(near.node.term, term);
    assert.notEqual(writes.length, 0);
  });
});

describe("a single member", () => {
  it("logs the operation that hangs, and serves writes and its lease again when the disk responds", async () => {
    const logged: unknown[] = [];
    const log: Logger = { ...silentLogger, error: (_message, fields) => logged.push(fields) };
    const { cluster, leader } = await begin([1n], true, log);
    await keepAlive(cluster, leader, 2);
    const release = holdDatabase(leader);
    const written = put(leader, "key");
    await cluster.pass(5_000);
    assert.equal(leader.node.diskStall?.operation, "read of db");
    assert.deepEqual(logged, [{ operation: "read", path: "/data/member/db", durationMs: 3_000 }]);
    release();
    await cluster.settle(written);
    await cluster.pass(1_000);
    assert.deepEqual([leader.node.diskStall, leader.state.lessor.has(LEASE)], [undefined, true]);
  });
});
