import assert from "node:assert/strict";
import type { ClientCall, MemberNode } from "../../../src/server/node/index.ts";
import { messageType } from "../../../src/server/raft/index.ts";
import { putRequest } from "../../unit/server/node/node-fixture.ts";
import { keyValues, ScriptedCluster, urlOf } from "../members/scripted-cluster.ts";

async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const { leader } = cluster;
  await cluster.pass(200);
  return { cluster, leader, follower: cluster.followers[0]!, call: { isAbandoned: false } };
}

const put = (node: MemberNode, call: ClientCall) =>
  node.proposer.propose<"put">({ kind: "put", request: putRequest("key", "old") }, undefined, call);
const timesOut = (write: Promise<unknown>) => assert.rejects(write, { code: "timeout" });

describe("A write whose client has cancelled or timed out", () => {
  it("is not proposed when the member finds a leader again", async () => {
    const { cluster, leader, follower, call } = await setUp();
    const { node } = follower;
    cluster.passes = (from, to) => from !== follower.id && to !== follower.id;
    await cluster.until(() => node.leaderId === 0n);
    const { raftIndex } = leader.node;
    const writes = [
      put(node, call),
      node.leases.grant(7n, 60, undefined, call),
      node.members.add([urlOf(4n)], true, call),
      node.members.update(leader.id, [urlOf(5n)], call),
      node.members.remove(follower.id, call),
    ].map(timesOut);
    await cluster.pass(10);
    call.isAbandoned = true;
    cluster.passes = () => true;
    await cluster.settle(Promise.all(writes));
    await timesOut(put(leader.node, call));
    await cluster.pass(200);
    assert.equal(leader.node.raftIndex, raftIndex);
  });

  for (const isLeaderReplaced of [true, false]) {
    it(`is not resent to ${isLeaderReplaced ? "a new" : "the same"} leader if the network dropped the original Raft proposal`, async () => {
      const { cluster, leader, follower, call } = await setUp();
      cluster.passes = (_from, _to, { type }) => type !== messageType.prop;
      const write = timesOut(put(follower.node, call));
      await cluster.pass(10);
      call.isAbandoned = true;
      cluster.passes = () => true;
      if (isLeaderReplaced) {
        leader.node.leaderTransfer.transferTo(follower.id).catch(() => {});
        await cluster.until(() => follower.isLeader);
      }
      await cluster.settle(write);
      await cluster.pass(200);
      assert.deepEqual(await keyValues(follower), []);
    });
  }
});
