import assert from "node:assert/strict";
import { ScriptedCluster } from "../members/scripted-cluster.ts";

describe("The only member of a cluster", () => {
  it("can be stopped before it has become the leader", async () => {
    const cluster = new ScriptedCluster([1n]);
    await cluster.begin();
    const member = cluster.member(1n);
    cluster.kill(1n, "clean");
    await cluster.start(1n);
    member.holdDisk();
    await cluster.pass(20);
    assert.equal(member.node.leaderId, 0n);
    const stopping = member.node.stop();
    member.releaseDisk();
    await cluster.settle(stopping);
    await cluster.until(() => member.failures.length > 0);
    assert.match(member.failures[0]!.message, /server stopped/);
  });
});
