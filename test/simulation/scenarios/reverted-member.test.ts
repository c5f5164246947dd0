import assert from "node:assert/strict";
import { messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { discardedProposals } from "../faults/memory-revert.ts";
import { keyValues, put, ScriptedCluster } from "../members/scripted-cluster.ts";

/** Returns a cluster with a paused follower whose next three ids are already in the log. */
async function setUp() {
  const cluster = new ScriptedCluster([1n, 2n, 3n]);
  await cluster.begin();
  const { leader } = cluster;
  const member = cluster.followers[0]!;
  await cluster.settle(put(member, "before"));
  member.pause();
  const entries = discardedProposals(member.id, member.state, 3).map((each) => ({
    term: 0,
    index: 0,
    ...each,
  }));
  leader.handler?.receive([makeMessage({ type: messageType.prop, from: member.id, to: leader.id, entries })]);
  await cluster.pass(50);
  return { cluster, member };
}

describe("A member that is rolled back to an earlier VM snapshot, memory included", () => {
  it("does not acknowledge a new write whose proposal id is already in the Raft log", async () => {
    const { cluster, member } = await setUp();
    const write = put(member, "dropped");
    member.resume();
    await assert.rejects(cluster.settle(write), /request timed out/);
    for (const each of cluster.members) {
      assert.deepEqual(
        (await keyValues(each)).map(({ key }) => key),
        ["before"],
      );
    }
  });

  it("accepts writes again as soon as it has caught up", async () => {
    const { cluster, member } = await setUp();
    member.resume();
    await cluster.pass(50);
    await cluster.settle(put(member, "after"));
  });
});
