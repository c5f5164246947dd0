import assert from "node:assert/strict";
import { keyValues, put, ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";

describe("A voter added to a single-voter cluster", () => {
  it("stays a learner until it has started, so the cluster remains available, even across a restart", async () => {
    const cluster = new ScriptedCluster([1n]);
    await cluster.begin();
    const first = cluster.member(1n);
    const { member } = await cluster.settle(first.node.members.add([urlOf(2n)], false));
    assert.equal(member.isLearner, true);
    await cluster.settle(put(first, "a"));

    cluster.kill(1n, "clean");
    await cluster.start(1n);
    await cluster.until(() => first.isServing);
    await cluster.settle(put(first, "b"));

    const second = await cluster.start(2n);
    await cluster.until(() => second.isServing);
    assert.equal(second.node.isLearner, true);
    await cluster.settle(second.node.publish([]));
    assert.equal(second.node.isLearner, false);
    assert.deepEqual(first.state.position.confState.voters, [1n, 2n]);
    assert.deepEqual(await keyValues(second), await keyValues(first));
    assert.equal((await keyValues(second)).length, 2);
  });

  it("starts as a learner even if the member that receives the add request wrongly believes that there are two voters", async () => {
    const cluster = new ScriptedCluster([1n]);
    await cluster.begin();
    const first = cluster.member(1n);
    const second = await join(cluster, 2n, false);
    await cluster.until(() => !second.node.isLearner);
    const late = await join(cluster, 3n, true);
    cluster.passes = (_from, to) => to !== 3n;
    await cluster.settle(first.node.members.remove(2n));
    const added = late.node.members.add([urlOf(4n)], false);
    added.catch(() => {});
    await cluster.until(() => first.state.membership.get(4n) !== undefined);
    assert.deepEqual(first.state.position.confState.voters, [1n]);
    assert.deepEqual(first.state.membership.pendingVoters, [4n]);
    await cluster.settle(put(first, "a"));
  });
});

async function join(cluster: ScriptedCluster, id: bigint, isLearner: boolean): Promise<ScriptedMember> {
  await cluster.settle(cluster.member(1n).node.members.add([urlOf(id)], isLearner));
  const member = await cluster.start(id);
  await cluster.until(() => member.isServing);
  await cluster.settle(member.node.publish([]));
  await cluster.pass(6_000);
  return member;
}
