import assert from "node:assert/strict";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { keyValues, put, ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";

async function served(hasDatabase: boolean): Promise<ScriptedCluster> {
  const cluster = new ScriptedCluster([1n, 2n, 3n], () => ({ hasDatabase }));
  await cluster.begin();
  for (const { node, id } of cluster.members) await cluster.settle(node.publish([`http://m${id}:2379`]));
  await cluster.pass(200);
  return cluster;
}

const keysOf = async (member: ScriptedMember): Promise<string[]> =>
  (await keyValues(member)).map(({ key }) => toUtf8(key));

for (const hasDatabase of [false, true]) {
  describe(`Cluster members that have lost their data or hold outdated data (${hasDatabase ? "disk" : "memory"} storage engine)`, () => {
    it("cannot form a quorum with a lagging member, so no acknowledged write is lost", async () => {
      const cluster = await served(hasDatabase);
      cluster.kill(1n, "dropped");
      await cluster.until(() => cluster.members.some(({ isLeader }) => isLeader));
      await cluster.settle(put(cluster.leader, "acked"));
      for (const id of [2n, 3n]) cluster.kill(id, "dropped");
      cluster.loseDisk(3n);
      for (const id of [1n, 3n]) await cluster.start(id);
      await cluster.pass(5_000);
      assert.match(String(cluster.member(3n).failures[0]), /member 3 has already been bootstrapped/);
      assert.ok(!cluster.member(1n).isServing);
      cluster.kill(3n, "dropped");
      await cluster.start(2n);
      await cluster.until(() => cluster.member(1n).isServing && cluster.member(2n).isServing);
      assert.deepEqual(await keysOf(cluster.member(1n)), ["acked"]);
    });

    it("refuse to restart after losing their disk, even if the only reachable peer does not know that the latest writes were committed", async () => {
      const cluster = new ScriptedCluster([1n, 2n, 3n], () => ({ hasDatabase }));
      for (const id of [1n, 2n]) await cluster.start(id);
      await cluster.until(() => [1n, 2n].every((id) => cluster.member(id).isServing));
      await cluster.pass(500);
      const { id: first, node } = cluster.leader;
      await cluster.settle(put(cluster.leader, "before"));
      await cluster.pass(200);
      const known = node.raftIndex;
      cluster.passes = (from, _to, { commit }) => from !== first || commit <= known;
      const published = node.publish([`http://m${first}:2379`]);
      await cluster.settle(Promise.all([published, put(cluster.leader, "acked")]));
      cluster.kill(first, "dropped");
      cluster.loseDisk(first);
      // Let the messages that the member sent before the crash arrive.
      await cluster.pass(10);
      cluster.passes = () => true;
      await cluster.start(first);
      await cluster.pass(3_000);
      assert.match(String(cluster.member(first).failures[0]), /has already been bootstrapped/);
    });

    it("refuse to serve clients if the other members have since formed a new cluster from empty disks", async () => {
      const cluster = await served(hasDatabase);
      await cluster.settle(put(cluster.leader, "old"));
      await cluster.pass(200);
      for (const id of [1n, 2n, 3n]) cluster.kill(id, "dropped");
      for (const id of [1n, 2n]) {
        cluster.loseDisk(id);
        await cluster.start(id);
      }
      await cluster.until(() => cluster.member(1n).isServing && cluster.member(2n).isServing);
      await cluster.settle(put(cluster.leader, "real"));
      await cluster.start(3n);
      await cluster.pass(3_000);
      assert.match(String(cluster.member(3n).failures[0]), /belongs to a different cluster/);
      assert.ok(!cluster.member(3n).isServing);
      for (const id of [1n, 2n]) assert.deepEqual(await keysOf(cluster.member(id)), ["real"]);
    });

    it("do not take over a newly bootstrapped cluster that has not committed any write yet", async () => {
      const cluster = await served(hasDatabase);
      await cluster.settle(put(cluster.leader, "old"));
      await cluster.pass(200);
      for (const id of [1n, 2n, 3n]) cluster.kill(id, "dropped");
      for (const id of [1n, 2n]) {
        cluster.loseDisk(id);
        await cluster.start(id);
      }
      // Block all commands until the member with the old data has started.
      cluster.passes = (_from, _to, { entries }) => entries.every(({ data }) => data.length === 0);
      await cluster.until(() => cluster.members.some(({ isLeader }) => isLeader));
      await cluster.start(3n);
      await cluster.pass(3_000);
      cluster.passes = () => true;
      await cluster.pass(3_000);
      assert.ok(!cluster.member(3n).isServing);
      for (const id of [1n, 2n])
        assert.match(String(cluster.member(id).failures[0]), /already been bootstrapped/);
    });
  });
}
