import assert from "node:assert/strict";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { put, ScriptedCluster, urlOf } from "../members/scripted-cluster.ts";

const SLOW = 3n;

describe("A member that receives a snapshot while it is still applying older membership changes", () => {
  it("ends up with the set of voters that the snapshot records", async () => {
    let gate: Promise<void> | undefined;
    const cluster = new ScriptedCluster([1n, 2n, SLOW], (id) => ({
      node: {
        settings: {
          snapshotCatchUpEntries: 5,
          memory: { ...defaultConfig().memory, appliedLogBytes: 20_000 },
        },
        failpoints: id === SLOW ? { beforeApply: () => gate } : undefined,
      },
    }));
    await cluster.begin();
    if (cluster.leader.id !== 1n) await cluster.settle(cluster.leader.node.leaderTransfer.transferTo(1n));
    const leader = cluster.member(1n);
    const slow = cluster.member(SLOW);
    const cutOff = (from: bigint, to: bigint): boolean => from !== SLOW && to !== SLOW;

    cluster.passes = cutOff;
    for (const id of [4n, 5n]) {
      await cluster.settle(leader.node.members.add([urlOf(id)], true));
      await cluster.start(id);
      await cluster.until(() => cluster.member(id).isServing);
    }
    const changesEnd = leader.node.raftIndex;
    let release = (): void => {};
    gate = new Promise((resolve) => {
      release = resolve;
    });
    cluster.passes = () => true;
    await cluster.until(() => slow.node.raftIndex >= changesEnd);
    await cluster.pass(50);

    cluster.passes = cutOff;
    for (const id of [4n, 5n]) await cluster.settle(leader.node.members.promote(id));
    for (let i = 0; i < 300; i++) await cluster.settle(put(leader, `k${i}`, "x".repeat(200)));
    cluster.passes = () => true;
    await cluster.until(() => slow.node.raftIndex > changesEnd + 200);
    gate = undefined;
    release();
    await cluster.until(() => slow.node.appliedIndex >= leader.node.appliedIndex);

    assert.deepEqual([...slow.node.raft.confState.voters].sort(), [1n, 2n, 3n, 4n, 5n]);
    assert.deepEqual([...slow.state.position.confState.voters].sort(), [1n, 2n, 3n, 4n, 5n]);
  });
});
