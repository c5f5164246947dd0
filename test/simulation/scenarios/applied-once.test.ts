import assert from "node:assert/strict";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { keyValues, put, ScriptedCluster, type ScriptedMember } from "../members/scripted-cluster.ts";
import { digestOf } from "../members/state-member.ts";

async function digests(cluster: ScriptedCluster) {
  return await cluster.settle(Promise.all(cluster.members.map(({ state }) => digestOf(state))));
}

describe("A snapshot that starts during a large range deletion", () => {
  it("does not mark the unfinished deletion as applied, so a member restarted from the snapshot matches its peers", async () => {
    let snapshotsDuringDelete = 0;
    // Only member 3 takes snapshots, after each batch of entries.
    const cluster = new ScriptedCluster([1n, 2n, 3n], (id) =>
      id === 3n ? { node: { settings: { snapshotCount: 1, snapshotLogBytesMin: 1 } } } : {},
    );
    await cluster.begin();
    const { leader } = cluster;
    for (let i = 0; i < 60; i++) await cluster.settle(put(leader, `a${100 + i}`));
    await cluster.pass(500);
    const member = cluster.member(3n);
    const { store } = member.state;
    const openSnapshot = store.openSnapshot.bind(store);
    store.openSnapshot = (after) => {
      if (store.isWriting) snapshotsDuringDelete++;
      return openSnapshot(after);
    };
    // Force two apply batches: Raft hands out at most 1 MiB at a time.
    const isPaused = member !== leader;
    assert.ok(isPaused);
    member.pause();
    const last = put(leader, "b", "v".repeat(1_200_000));
    const deletion = leader.node.proposer.propose({
      kind: "deleteRange",
      request: { key: fromUtf8("a"), rangeEnd: fromUtf8("b"), prevKv: false },
    });
    await cluster.settle(Promise.all([last, deletion]));
    await cluster.pass(200);
    member.resume();
    await cluster.until(() => member.node.appliedIndex === leader.node.appliedIndex);
    await cluster.until(() => !store.isWriting);
    // Kill the member before it writes its next snapshot.
    await cluster.pass(20);
    assert.equal(new Set(await digests(cluster)).size, 1, "before the restart");
    assert.equal(snapshotsDuringDelete, 1, "expected one snapshot to start during the deletion");
    cluster.kill(member.id, "clean");
    await cluster.start(member.id, { node: { settings: { snapshotCount: 1e9 } } });
    await cluster.until(() => member.isServing);
    await cluster.pass(1_000);
    assert.equal(new Set(cluster.members.map(({ node }) => node.appliedIndex)).size, 1);
    const after = await digests(cluster);
    assert.deepEqual(
      after,
      after.map(() => after[0]),
      "after the restart",
    );
  });

  it("leaves a follower that installs the snapshot with the same data as the other members", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n], () => ({
      node: { settings: { snapshotCatchUpEntries: 1 } },
    }));
    await cluster.begin();
    await cluster.pass(500);
    const { leader } = cluster;
    const behind = cluster.followers[0] as ScriptedMember;
    cluster.passes = (from, to) => from !== behind.id && to !== behind.id;
    for (let i = 0; i < 300; i++) await cluster.settle(put(leader, `a${1000 + i}`));
    const deletion = leader.node.proposer.propose({
      kind: "deleteRange",
      request: { key: fromUtf8("a"), rangeEnd: fromUtf8("b"), prevKv: false },
    });
    await cluster.until(() => leader.state.store.isWriting);
    cluster.passes = () => true;
    await cluster.settle(deletion);
    await cluster.pass(3_000);
    assert.equal(new Set(cluster.members.map(({ node }) => node.appliedIndex)).size, 1);
    const after = await digests(cluster);
    assert.deepEqual(
      after,
      after.map(() => after[0]),
    );
  });
});

describe("A member that restarts twice after its wall clock was set back", () => {
  it("does not confuse its new proposals with those that it made before the last restart", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const old = cluster.leader;
    const [member, other] = cluster.followers as [ScriptedMember, ScriptedMember];
    await cluster.settle(put(member, "first"));

    // The clock goes back by an hour, and the member starts again.
    const { clock } = cluster;
    const wallMs = clock.wallMs.bind(clock);
    clock.wallMs = () => wallMs() - 3_600_000;
    cluster.kill(member.id, "clean");
    await cluster.start(member.id);
    await cluster.until(() => member.isServing);
    // The member learns that its incarnation id is outdated, and starts a new incarnation.
    put(member, "second").catch(() => {});
    await cluster.pass(100);
    // Pause the leader, so that forwarded proposals queue up in its sockets.
    old.pause();
    for (const key of ["lost1", "lost2", "lost3"]) put(member, key).catch(() => {});
    await cluster.pass(5);
    // The member crashes and restarts before a new leader is elected.
    cluster.kill(member.id, "clean");
    await cluster.start(member.id);
    await cluster.until(() => member.isServing);
    await cluster.pass(3_000);
    if (member.isLeader) {
      member.node.leaderTransfer.transferTo(other.id).catch(() => {});
      await cluster.until(() => other.isLeader);
      await cluster.pass(300);
    }
    await cluster.settle(put(member, "third").catch(() => {}));
    await cluster.settle(put(member, "fourth"));

    // The old leader resumes, learns of the new leader, and forwards the queued proposals.
    let outcome = "";
    cluster.onSend = (from, { type }) => {
      if (from !== old.id || type !== messageType.prop || outcome !== "") return;
      outcome = "?";
      put(member, "fifth").then(
        () => (outcome = "yes"),
        (error: Error) => (outcome = error.message),
      );
    };
    old.resume(() =>
      old.handler?.receive([
        makeMessage({ type: messageType.heartbeat, to: old.id, from: other.id, term: other.node.term }),
      ]),
    );
    await cluster.until(() => outcome !== "" && outcome !== "?");
    await cluster.pass(2_000);
    const digests = await cluster.settle(Promise.all(cluster.members.map(({ state }) => digestOf(state))));
    assert.equal(new Set(digests).size, 1, "the members differ");
    for (const each of cluster.members) {
      const found = (await keyValues(each)).some(({ key }) => key === "fifth");
      assert.ok(outcome !== "yes" || found, `member ${each.id} has lost an acknowledged write`);
    }
  });
});

describe("A member whose wall clock shows the same time at every start", () => {
  it("applies its new writes instead of treating them as duplicates of writes from before a restart", async () => {
    const cluster = new ScriptedCluster([1n, 2n, 3n]);
    await cluster.begin();
    const [member] = cluster.followers as [ScriptedMember];
    const { clock } = cluster;
    const wallMs = clock.wallMs.bind(clock);
    for (const run of ["a", "b", "c"]) {
      clock.wallMs = () => 1_000;
      cluster.kill(member.id, "clean");
      await cluster.start(member.id);
      clock.wallMs = wallMs;
      await cluster.until(() => member.isServing);
      for (const key of ["1", "2"]) await cluster.settle(put(member, run + key));
    }
    const keys = (await keyValues(member)).map(({ key }) => key);
    assert.deepEqual(keys, ["a1", "a2", "b1", "b2", "c1", "c2"]);
  });
});

describe("A write that never reached the old leader", () => {
  for (const snapshotCatchUpEntries of [5_000, 1]) {
    it(`is forwarded to the new leader after the member ${snapshotCatchUpEntries === 1 ? "installs a snapshot" : "catches up from the log"}`, async () => {
      const cluster = new ScriptedCluster([1n, 2n, 3n], () => ({
        node: { settings: { snapshotCatchUpEntries } },
      }));
      await cluster.begin();
      const { leader } = cluster;
      await cluster.pass(200);
      const [origin, next] = cluster.followers as [ScriptedMember, ScriptedMember];
      cluster.passes = (from, to) => from !== origin.id && to !== origin.id;
      const write = put(origin, "a");
      await cluster.pass(5);
      leader.node.leaderTransfer.transferTo(next.id).catch(() => {});
      await cluster.until(() => next.isLeader);
      await cluster.pass(100);
      await cluster.settle(Promise.all(Array.from({ length: 300 }, (_, i) => put(next, `b${i}`))));
      await cluster.settle(Promise.all(Array.from({ length: 300 }, (_, i) => put(next, `c${i}`))));
      cluster.passes = () => true;
      await cluster.settle(write);
    });
  }
});
