import assert from "node:assert/strict";
import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { authChange, memberItself } from "../../../src/server/auth/index.ts";
import { inspectBackup } from "../../../src/server/backup/index.ts";
import { forceNewCluster } from "../../../src/server/bootstrap/force-new-cluster.ts";
import { openMemberStorage } from "../../../src/server/bootstrap/open-storage.ts";
import { describeState, Recording, replay, startCluster } from "../../support/archive/recording.ts";
import { fileOf } from "../../unit/server/backup/backup-fixture.ts";
import { put, type ScriptedCluster, type ScriptedMember, urlOf } from "../members/scripted-cluster.ts";
import { memberStateOver } from "../members/state-member.ts";

/** The survivor's last revision. The lost members have three more. */
const SURVIVED = 4;
const BUMPED = SURVIVED + 1e9;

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
  await forceNewCluster({ storage, failure: new Promise(() => {}), clock, log: silentLogger });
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
    const recording = new Recording();
    let cluster: ScriptedCluster;
    let survivor: ScriptedMember;
    let outageMs: number;

    async function write(member: ScriptedMember, count: number): Promise<void> {
      for (let i = 0; i < count; i++) await cluster.settle(put(member, "k", `${i}`));
    }

    async function archive(): Promise<void> {
      void recording.follow(survivor.node);
      await cluster.until(() => recording.hasCaughtUpWith(survivor.node));
      recording.disconnect();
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
      await archive();
      const change = authChange("roleAdd", { role: "r" });
      await cluster.settle(leader.node.proposer.propose({ kind: "auth", change }, memberItself));
      await write(leader, SURVIVED - 1);
      await cluster.until(() => survivor.node.kv.currentRevision === SURVIVED);
      await archive();
      cluster.kill(survivor.id, "clean");
      await write(leader, 3);
      for (const { id } of [leader, other]) cluster.kill(id, "clean");
      await cluster.pass(1_500);
      outageMs = cluster.clock.wallMs();
      await cluster.pass(100);
      await cluster.settle(force(cluster, survivor));
      await restartSurvivor();
      await write(survivor, 3);
      await archive();
    });

    it("continues above every revision that clients have seen, and bumps it only once across restarts", async () => {
      await restartSurvivor();
      const { currentRevision, compactRevision } = survivor.node.kv;
      assert.deepEqual([currentRevision, compactRevision], [BUMPED + 3, BUMPED]);
    });

    it("advances the auth revision too, so that a password change revokes the tokens of the lost members", () => {
      assert.equal(survivor.node.authorizer.users.revision, 2 + 1e9);
    });

    it("cancels a watch that resumes after a lost revision", async () => {
      const cancellations = cancellationsOf(survivor, SURVIVED + 4);
      await cluster.until(() => cancellations.length > 0);
      assert.deepEqual(cancellations, [BUMPED]);
    });

    it("gives a new member the same state and hash, and cancels a watch that it had before the bump", async () => {
      await cluster.settle(survivor.node.members.add([urlOf(4n)], true));
      const added = await cluster.start(4n);
      const cancellations = cancellationsOf(added, SURVIVED + 4);
      await cluster.until(() => added.isServing && cancellations.length > 0);
      assert.deepEqual(cancellations, [BUMPED]);
      const summaryOf = ({ state }: ScriptedMember) =>
        cluster.settle(Promise.all([describeState(state), state.store.hashKv(0)]));
      assert.deepEqual(await summaryOf(added), await summaryOf(survivor));
    });

    it("restores each revision before and after the bump from an archive that spans it", async () => {
      for (const revision of [SURVIVED - 1, SURVIVED, BUMPED, BUMPED + 1, BUMPED + 3]) {
        const target = { kind: "revision", revision } as const;
        assert.equal(await replay(recording.source(), target, ({ point }) => point.revision), revision);
      }
    });

    it("rejects the restore of a revision that the bump has skipped", async () => {
      for (const revision of [SURVIVED + 1, BUMPED - 1]) {
        await assert.rejects(
          replay(recording.source(), { kind: "revision", revision }, () => {}),
          { message: new RegExp(`^cannot restore revision ${revision}: .* from ${SURVIVED} to ${BUMPED}$`) },
        );
      }
    });

    it("restores a time during the outage with the history from before the bump", async () => {
      const { currentRevision, compactRevision } = await replay(
        recording.source(),
        { kind: "time", timeMs: outageMs },
        ({ state }) => state.meta(),
      );
      assert.deepEqual([currentRevision, compactRevision], [SURVIVED, -1]);
    });

    it("records the bumped revision in a backup, although no key has it", async () => {
      const backup = await replay(
        recording.source(),
        { kind: "revision", revision: BUMPED },
        async (replayed) => {
          const pieces: Buffer[] = [];
          for await (const piece of replayed.backup()) pieces.push(Buffer.from(piece));
          return Buffer.concat(pieces);
        },
      );
      const { revision, keys } = await inspectBackup(fileOf(backup));
      assert.deepEqual([revision, keys], [BUMPED, 1]);
    });

    it("gives the archive the member's hash, and the writes after the bump their own commit time", async () => {
      const { hash, compactRevision } = await cluster.settle(survivor.node.kv.hashKv(0));
      assert.equal(
        await replay(recording.source(), { kind: "latest" }, (each) => each.hashKv(compactRevision)),
        hash,
      );
      const { commitTimes } = survivor.state;
      assert.ok(commitTimes.timeOf(BUMPED + 1)! > outageMs);
      assert.deepEqual([commitTimes.revisionAt(outageMs), commitTimes.timeOf(SURVIVED)], [BUMPED, undefined]);
    });
  });
}
