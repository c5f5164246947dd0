import assert from "node:assert/strict";
import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { timelineReason } from "../../../src/lib/timeline.ts";
import { inspectBackup } from "../../../src/server/backup/index.ts";
import { forceNewCluster } from "../../../src/server/bootstrap/force-new-cluster.ts";
import { openMemberStorage } from "../../../src/server/bootstrap/open-storage.ts";
import { describeState, Recording, replay, startCluster } from "../../support/archive/recording.ts";
import { fileOf } from "../../unit/server/backup/backup-fixture.ts";
import { put, type ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";
import { memberStateOver } from "../members/state-member.ts";

/** The survivor's last revision. The lost members have three more. */
const SURVIVED = 4;

async function force({ clock }: ScriptedCluster, { fs, database }: ScriptedMember): Promise<void> {
  const storage = await openMemberStorage({
    fs,
    path: "/data",
    engine: database === undefined ? "memory" : "rocksdb",
    identify: assert.fail,
    openState: () => memberStateOver(database, clock, assert.fail),
    clock,
    log: silentLogger,
    segmentBytes: 16_384,
    onFailure: assert.fail,
  });
  await forceNewCluster({
    storage,
    failure: new Promise(() => {}),
    clock,
    prng: createPrng(1),
    log: silentLogger,
  });
}

/** Watches the key that the test writes, and collects the compact revisions with which the watch is cancelled. */
function cancellationsOf({ node }: ScriptedMember, startRevision: number): number[] {
  const compactRevisions: number[] = [];
  const stream = node.watchHub.openStream({
    send: ({ canceled, compactRevision }) => !canceled || compactRevisions.push(compactRevision) > 0,
  });
  const options = { progressNotify: false, filters: [], prevKv: false, watchId: 0, fragment: false };
  stream.create({ ...options, key: fromUtf8("k"), rangeEnd: EMPTY, startRevision });
  return compactRevisions;
}

for (const hasDatabase of [false, true]) {
  describe(`A forced recovery of a member that lacks acknowledged writes (records ${hasDatabase ? "on disk" : "in memory"})`, function () {
    this.timeout(60_000);
    const parentRecording = new Recording();
    const recording = new Recording();
    let cluster: ScriptedCluster;
    let survivor: ScriptedMember;
    let outageMs: number;
    let firstRevision: number;

    async function write(member: ScriptedMember, count: number): Promise<void> {
      for (let i = 0; i < count; i++) await cluster.settle(put(member, "k", `${i}`));
    }

    async function archive(chain: Recording): Promise<void> {
      void chain.follow(survivor.node);
      await cluster.until(() => chain.hasCaughtUpWith(survivor.node));
      chain.disconnect();
    }

    async function restartSurvivor(): Promise<void> {
      cluster.kill(survivor.id, "clean");
      await cluster.start(survivor.id);
      await cluster.until(() => survivor.isServing);
    }

    before(async () => {
      cluster = await startCluster(3, { hasDatabase });
      const { leader } = cluster;
      const [first, other] = cluster.followers as [ScriptedMember, ScriptedMember];
      survivor = first;
      await write(leader, SURVIVED - 1);
      await cluster.until(() => survivor.node.kv.currentRevision === SURVIVED);
      await archive(parentRecording);
      // The next write takes the survivor's commit index to its disk.
      await cluster.settle(survivor.node.publish([]));
      cluster.kill(survivor.id, "clean");
      await write(leader, 3);
      for (const { id } of [leader, other]) cluster.kill(id, "clean");
      await cluster.pass(1_500);
      outageMs = cluster.clock.wallMs();
      await cluster.pass(100);
      await cluster.settle(force(cluster, survivor));
      await restartSurvivor();
      ({ firstRevision } = survivor.state.timelines.records[0]!);
      await archive(recording);
      await write(survivor, 3);
      await archive(recording);
    });

    it("begins a timeline that forks from its parent at the survivor's last revision", () => {
      const [record, ...ancestors] = survivor.state.timelines.records;
      const parent = parentRecording.start!.timeline!;
      assert.deepEqual(ancestors, [parent]);
      assert.deepEqual(
        [record!.reason, record!.parentId, record!.forkRevision],
        [timelineReason.forced, parent.id, SURVIVED],
      );
    });

    it("continues above every revision that clients have seen, and jumps only once across restarts", async () => {
      assert.ok(firstRevision > SURVIVED + 3);
      await restartSurvivor();
      const { currentRevision, compactRevision } = survivor.node.kv;
      assert.deepEqual([currentRevision, compactRevision], [firstRevision + 3, firstRevision]);
    });

    it("cancels a watch that resumes after a lost revision", async () => {
      const cancellations = cancellationsOf(survivor, SURVIVED + 4);
      await cluster.until(() => cancellations.length > 0);
      assert.deepEqual(cancellations, [firstRevision]);
    });

    it("gives a new member the same state and hash, and cancels a watch that it had before the jump", async () => {
      await cluster.settle(survivor.node.members.add([urlOf(4n)], true));
      const added = await cluster.start(4n);
      const cancellations = cancellationsOf(added, SURVIVED + 4);
      await cluster.until(() => added.isServing && cancellations.length > 0);
      assert.deepEqual(cancellations, [firstRevision]);
      const summaryOf = ({ state }: ScriptedMember) =>
        cluster.settle(Promise.all([describeState(state), state.store.hashKv(0)]));
      assert.deepEqual(await summaryOf(added), await summaryOf(survivor));
    });

    it("does not continue the archive chain of the parent timeline", async () => {
      const error = await cluster.settle(parentRecording.follow(survivor.node));
      assert.match(error.message, /belongs to another timeline/);
    });

    it("restores each revision of the new timeline from a new chain", async () => {
      for (const revision of [firstRevision, firstRevision + 1, firstRevision + 3]) {
        const target = { kind: "revision", revision } as const;
        assert.equal(await replay(recording.source(), target, ({ point }) => point.revision), revision);
      }
    });

    it("records the first revision in a backup, although no key has it", async () => {
      const backup = await replay(
        recording.source(),
        { kind: "revision", revision: firstRevision },
        async (replayed) => {
          const pieces: Buffer[] = [];
          for await (const piece of replayed.backup()) pieces.push(Buffer.from(piece));
          return Buffer.concat(pieces);
        },
      );
      const { revision, keys } = await inspectBackup(fileOf(backup));
      assert.deepEqual([revision, keys], [firstRevision, 1]);
    });

    it("gives the archive the member's hash, and the writes after the jump their own commit time", async () => {
      const { hash, compactRevision } = await cluster.settle(survivor.node.kv.hashKv(0));
      assert.equal(
        await replay(recording.source(), { kind: "latest" }, (each) => each.hashKv(compactRevision)),
        hash,
      );
      const { commitTimes } = survivor.state;
      assert.ok(commitTimes.timeOf(firstRevision + 1)! > outageMs);
      assert.deepEqual(
        [commitTimes.revisionAt(outageMs), commitTimes.timeOf(SURVIVED)],
        [firstRevision, undefined],
      );
    });
  });
}

describe("A member that restarts after a forced recovery", () => {
  it("rejects the removed members while it replays the log that precedes their removal", async () => {
    const cluster = await startCluster(3);
    const { leader } = cluster;
    const [survivor, other] = cluster.followers as [ScriptedMember, ScriptedMember];
    // The deletion of each key takes an event-loop iteration, which makes the replay slow.
    await cluster.settle(Promise.all(Array.from({ length: 200 }, (_, i) => put(leader, `k${i}`))));
    const request = { key: fromUtf8("k"), rangeEnd: fromUtf8("l"), prevKv: false };
    await cluster.settle(leader.node.proposer.propose({ kind: "deleteRange", request }));
    await cluster.until(() => survivor.node.appliedIndex === leader.node.appliedIndex);
    cluster.kill(survivor.id, "clean");
    await cluster.settle(force(cluster, survivor));
    cluster.kill(survivor.id, "clean");
    // The other members continue in the same term as the recovery, and their log becomes longer.
    await cluster.settle(leader.node.leaderTransfer.transferTo(other.id));
    await cluster.until(() => other.isLeader);
    for (let i = 0; i < 10; i++) await cluster.settle(put(other, "lost"));
    await cluster.start(survivor.id);
    await cluster.until(() => survivor.isServing);
    const { stableLog } = survivor.node;
    const entries = stableLog.entries(stableLog.firstIndex(), stableLog.lastIndex() + 1, 1e9);
    assert.equal(entries.filter(({ data }) => Buffer.from(data).includes("lost")).length, 0);
  });
});
