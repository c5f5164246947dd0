import assert from "node:assert/strict";
import { entryType, messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { keyValues, put, ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";

describe("The leader of a two-member cluster", () => {
  it("writes its commit index to disk before telling the follower that the follower's removal is committed", async () => {
    const cluster = new ScriptedCluster([1n, 2n]);
    await cluster.begin();
    const { leader } = cluster;
    const [other] = cluster.followers as [ScriptedMember];
    // Both logs contain the change, but the leader does not know that yet.
    cluster.passes = (from, _to, { type }) => !(from === other.id && type === messageType.appResp);
    leader.node.members.remove(other.id).catch(() => {});
    const index = leader.node.raftIndex + 1;
    await cluster.pass(10);
    // The change is committed while a write stalls on the leader's disk.
    leader.holdDisk();
    cluster.passes = () => true;
    put(leader, "a").catch(() => {});
    await cluster.until(() => leader.node.raftIndex === index);
    await cluster.pass(5);
    assert.equal(other.node.raftIndex, index - 1, "the commit must not be announced yet");
    // That write completes, and the next one, which holds the commit index, stalls too.
    leader.releaseDisk();
    leader.holdDisk();
    await cluster.pass(100);
    const isAnnounced = other.node.raftIndex >= index;
    await cluster.pass(1_500);
    if (other.failures.length > 0) cluster.kill(other.id, "clean");
    cluster.kill(leader.id, "dropped");
    await cluster.start(leader.id);
    await cluster.until(() => leader.isServing);
    assert.ok(!isAnnounced);
  });

  it("leaves the other member able to lead if its removal was requested before its election", async () => {
    const cluster = new ScriptedCluster([1n, 2n]);
    await cluster.begin();
    const removed = cluster.leader;
    const [left] = cluster.followers as [ScriptedMember];
    cluster.passes = () => false;
    // The longer log decides the next election.
    put(removed, "a").catch(() => {});
    await cluster.until(() => cluster.members.every(({ node }) => node.leaderId === 0n));
    left.node.members.remove(removed.id).catch(() => {});
    // The network fails when the removal is committed.
    let removalIndex = Number.POSITIVE_INFINITY;
    cluster.passes = (_from, _to, { entries, commit }) => {
      removalIndex = entries.find(({ type }) => type === entryType.confChange)?.index ?? removalIndex;
      return commit < removalIndex;
    };
    await cluster.until(() => cluster.members.some(({ state }) => state.membership.isRemoved(removed.id)));
    cluster.kill(removed.id, "clean");
    await cluster.settle(put(left, "b"));
  });
});

describe("A membership change that would break the quorum", () => {
  const strict = { node: { settings: { isStrictReconfig: true, learnersMax: 1 } } };

  it("is rejected even by a member that has not yet learned of the previous change", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n, 4n], () => strict);
    await cluster.begin();
    const { leader } = cluster;
    const [gone, late, down] = cluster.followers as [ScriptedMember, ScriptedMember, ScriptedMember];
    await cluster.settle(Promise.all(cluster.members.map(({ node }) => node.publish([]))));
    await cluster.pass(6_000);
    cluster.kill(down.id, "clean");
    // The member appends the change to its log and is then cut off.
    let isCutOff = false;
    cluster.passes = (_from, to) => to !== late.id || !isCutOff;
    cluster.onSend = (from, { type }) => {
      isCutOff ||= from === late.id && type === messageType.appResp;
    };
    await cluster.settle(leader.node.members.remove(gone.id));
    assert.equal(late.node.state.membership.list().length, 4, "the member must not have applied the removal");
    const rejected = assert.rejects(late.node.members.remove(late.id), /unhealthy cluster/);
    await cluster.pass(50);
    cluster.passes = () => true;
    await cluster.settle(rejected);
    await cluster.settle(put(leader, "a"));
  });

  it("is rejected if it promotes an unreachable learner whose vote would be needed", async () => {
    const cluster = new ScriptedCluster([1n], () => strict);
    await cluster.begin();
    const lone = cluster.member(1n);
    await cluster.settle(lone.node.publish([]));
    await cluster.settle(lone.node.members.add(["http://127.0.0.1:2382"], true));
    const learner = await cluster.start(2n);
    await cluster.until(() => learner.isServing);
    await cluster.settle(learner.node.publish([]));
    await cluster.pass(200);
    cluster.kill(2n, "clean");
    await assert.rejects(cluster.settle(lone.node.members.promote(2n)), /in sync with leader/);
    await cluster.settle(put(lone, "a"));
    await cluster.start(2n);
    await cluster.pass(100);
    assert.equal((await cluster.settle(lone.node.members.promote(2n))).length, 2);
  });
});

describe("A leader that has been removed from the cluster", () => {
  it("serves no stale read while it cannot reach the one remaining member", async () => {
    const cluster = new ScriptedCluster([1n, 2n]);
    await cluster.begin();
    const left = cluster.leader;
    const [removed] = cluster.followers as [ScriptedMember];
    // The first command is followed by a commit time, which must not delay the transfer.
    await cluster.settle(put(left, "first"));
    await cluster.pass(100);
    // Remove the follower and concurrently transfer leadership to it.
    left.node.members.remove(removed.id).catch(() => {});
    left.node.leaderTransfer.transferTo(removed.id).catch(() => {});
    await cluster.until(() => removed.isLeader && removed.node.state.membership.list().length === 1);
    await cluster.until(() => left.node.state.membership.list().length === 1);
    await cluster.pass(5);
    // From now on, a firewall between the members refuses connections.
    cluster.passes = () => false;
    left.handler?.peerExited(removed.id);
    await cluster.until(() => left.isLeader);
    await cluster.settle(put(left, "a"));
    const revision = left.state.store.currentRevision;
    const read = removed.node.reads.waitForReadIndex().then(
      () => removed.state.store.currentRevision,
      () => undefined,
    );
    const seen = await cluster.settle(read);
    assert.ok(
      seen === undefined || seen >= revision,
      `a write at revision ${revision} was acknowledged, but the read saw revision ${seen}`,
    );
  });
});

async function read(member: ScriptedMember): Promise<string[]> {
  return (await keyValues(member)).map(({ key, value, version }) => `${key}=${value} v${version}`);
}

describe("A write sent by a member that is later removed", () => {
  it("is not applied a second time when a paused former leader wakes up and receives it late", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n, 4n]);
    await cluster.begin();
    const old = cluster.leader;
    const [origin, next] = cluster.followers as [ScriptedMember, ScriptedMember];
    await cluster.pass(200);
    old.pause();
    await cluster.settle(put(origin, "a", "old"));
    await cluster.until(() => cluster.members.some((each) => each !== old && each.isLeader));
    if (!next.isLeader) {
      const leader = cluster.members.find((each) => each !== old && each.isLeader);
      leader?.node.leaderTransfer.transferTo(next.id).catch(() => {});
      await cluster.until(() => next.isLeader);
      await cluster.pass(300);
    }
    await cluster.settle(next.node.members.remove(origin.id));
    await cluster.settle(put(next, "a", "new"));
    await cluster.pass(2_000);
    const before = await read(next);
    const heartbeat = { type: messageType.heartbeat, to: old.id, from: next.id, term: next.node.term };
    // Heartbeats use a separate stream, so they can overtake messages queued on the log stream.
    old.resume(() => old.handler?.receive([makeMessage(heartbeat)]));
    await cluster.pass(2_000);
    assert.deepEqual(before, ["a=new v2"]);
    assert.deepEqual(await read(next), before);
  });
});
