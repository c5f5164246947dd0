import assert from "node:assert/strict";
import { messageType } from "../../../../../src/server/raft/index.ts";
import {
  put,
  ScriptedCluster,
  type ScriptedMember,
} from "../../../../simulation/members/scripted-cluster.ts";

const YEAR_MS = 365 * 86_400_000;

for (const hasDatabase of [false, true]) {
  describe(`The recorded commit times of revisions in a cluster with the ${hasDatabase ? "disk" : "memory"} engine`, function () {
    this.timeout(120_000);
    let cluster: ScriptedCluster;

    async function begin(founders: bigint[]): Promise<void> {
      const node = { settings: { snapshotCount: 10, snapshotLogBytesMin: 1, snapshotCatchUpEntries: 2 } };
      cluster = new ScriptedCluster(founders, () => ({ hasDatabase, node }));
      await cluster.begin();
      await cluster.settle(cluster.leader.node.publish([]));
      await cluster.until(() => cluster.members.every(({ state }) => state.commitTimes.size > 0));
      await cluster.pass(200);
    }

    /** Writes through `member` in a new second. Returns the revision, and the true times before and after it. */
    async function write(member: ScriptedMember) {
      await cluster.pass(1_000 - (cluster.clock.wallMs() % 1_000) + 10);
      const beforeMs = cluster.clock.wallMs();
      const { header } = await cluster.settle(put(member, "key"));
      return { revision: header!.revision, beforeMs, afterMs: cluster.clock.wallMs() };
    }

    async function assertOnEveryMember(writes: readonly Awaited<ReturnType<typeof write>>[]): Promise<void> {
      await cluster.until(() => cluster.members.every(({ isServing }) => isServing));
      for (const { id, node, state, failures } of cluster.members) {
        await cluster.settle(node.reads.waitForReadIndex());
        for (const { revision, beforeMs, afterMs } of writes) {
          const found = [beforeMs - 5, afterMs].map((timeMs) => node.commitTimes.revisionAt(timeMs));
          assert.deepEqual(found, [revision - 1, revision], `member ${id}`);
        }
        assert.deepEqual(state.commitTimes.encode(), cluster.leader.state.commitTimes.encode());
        assert.deepEqual(failures, []);
      }
    }

    it("are equal on all members after a leader change, a snapshot transfer and a restart", async () => {
      await begin([1n, 2n, 3n]);
      const writes = [await write(cluster.leader), await write(cluster.followers[0]!)];
      const { id } = cluster.leader;
      cluster.kill(id, "clean");
      // No leader is known when this write arrives, so it is proposed after the election.
      await cluster.settle(put(cluster.members.find(({ isRunning }) => isRunning)!, "key"));
      for (let i = 0; i < 30; i++) await cluster.settle(put(cluster.leader, "key"));
      writes.push(await write(cluster.leader));
      let snapshots = 0;
      cluster.passes = (_from, _to, { type }) => {
        if (type === messageType.snap) snapshots++;
        return true;
      };
      await cluster.start(id);
      await assertOnEveryMember(writes);
      assert.ok(snapshots > 0);
      for (const member of cluster.members) cluster.kill(member.id, "clean");
      for (const member of cluster.members) await cluster.start(member.id);
      await assertOnEveryMember(writes);
    });

    for (const skewMs of [-30 * YEAR_MS, 30 * YEAR_MS]) {
      it(`follow the other members' clocks if the leader's clock jumps ${skewMs < 0 ? "back" : "ahead"}`, async () => {
        await begin([1n, 2n, 3n]);
        const writes = [await write(cluster.leader)];
        cluster.leader.clockSkewMs = skewMs;
        writes.push(await write(cluster.leader), await write(cluster.followers[0]!));
        await assertOnEveryMember(writes);
      });
    }

    it("do not go backwards if the only member's clock is set back, even after a restart", async () => {
      await begin([1n]);
      const member = cluster.leader;
      const [first, second] = [await write(member), await write(member)];
      member.clockSkewMs = -YEAR_MS;
      const third = await write(member);
      cluster.kill(1n, "clean");
      await cluster.start(1n);
      await assertOnEveryMember([first]);
      const { commitTimes } = member.node;
      assert.equal(commitTimes.timeOf(third.revision), second.beforeMs);
      await cluster.settle(member.node.publish([]));
      member.clockSkewMs = 0;
      const fourth = await write(member);
      await assertOnEveryMember([first, await write(member)]);
      assert.throws(() => commitTimes.revisionAt(fourth.beforeMs - 5), /is ambiguous/);
    });

    it("add one Raft log entry for each second that has writes, and none while idle", async () => {
      await begin([1n]);
      const { node } = cluster.leader;
      const entriesOf = async (work: () => Promise<unknown>): Promise<number> => {
        const before = node.appliedIndex;
        await work();
        return node.appliedIndex - before;
      };
      assert.equal(await entriesOf(() => cluster.pass(2_000)), 0);
      assert.equal(await entriesOf(() => write(cluster.leader)), 2);
      assert.equal(await entriesOf(() => cluster.settle(put(cluster.leader, "key"))), 1);
    });
  });
}
