import assert from "node:assert/strict";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { ChangeLogFixture, engines, frequentSnapshots, SEED } from "./change-log-fixture.ts";

/** Stops every save of the leader at its first step, and returns the function that lets them continue. */
function holdSaves({ cluster }: ChangeLogFixture): () => void {
  const { changeLog } = cluster.leader.node;
  const { pause } = changeLog;
  const released = Promise.withResolvers<void>();
  Object.assign(changeLog, { pause: (backlog?: number) => released.promise.then(() => pause(backlog)) });
  return released.resolve;
}

for (const engine of engines) {
  describe(`Reads of the past during a save (${engine}, seed ${SEED})`, function () {
    this.timeout(60_000);
    let fixture: ChangeLogFixture;
    /** The last revision of each second with writes, and its commit time. */
    let moments: { revision: number; timeMs: number }[];

    async function writeAndCompact(): Promise<void> {
      for (let second = 0; second < 3; second++) {
        await fixture.writeRandomly(5);
        await fixture.put("a/1", `at ${fixture.revision}`);
        const { revision, cluster } = fixture;
        moments.push({ revision, timeMs: cluster.leader.node.commitTimes.timeOf(revision)! });
        await cluster.pass(2_000);
      }
      await fixture.put("a/1", "last");
      await fixture.compact();
    }

    async function assertTimes(expected: typeof moments): Promise<void> {
      const { cluster } = fixture;
      const { changeLog } = cluster.leader.node;
      for (const { revision, timeMs } of expected)
        assert.equal(await cluster.settle(changeLog.revisionAt(timeMs + 1_500)), revision);
      assert.deepEqual(
        await cluster.settle(changeLog.timesOf(expected.map(({ revision }) => revision))),
        expected.map(({ timeMs }) => timeMs),
      );
    }

    beforeEach(async () => {
      fixture = await ChangeLogFixture.start({ engine, settings: frequentSnapshots });
      moments = [];
      await writeAndCompact();
      await fixture.waitForCompaction();
    });

    it("return the state and the time of saved and unsaved revisions, without waiting", async () => {
      const release = holdSaves(fixture);
      await writeAndCompact();
      await writeAndCompact();
      const member = fixture.cluster.leader;
      const assertPast = async () => {
        await assertTimes(moments);
        for (let revision = 2; revision < fixture.revision; revision += 3)
          await fixture.assertPastRange(member, { revision, limit: 3 });
      };
      await assertPast();
      assert.equal(member.node.kv.isWaitingForSave, true);
      release();
      await fixture.waitForCompaction();
      await assertPast();
    });

    it("return the times of revisions that were unsaved at a restart", async () => {
      holdSaves(fixture);
      await writeAndCompact();
      for (let i = 0; i < 20; i++) await fixture.put("b/1", `${i}`);
      await fixture.restart(1n, "dropped");
      await assertTimes(moments.toReversed());
    });

    it("do not return an erased value that is still in the store", async () => {
      const release = holdSaves(fixture);
      await fixture.put("secret", "old");
      const { revision, cluster } = fixture;
      await fixture.put("secret", "new");
      await fixture.forget(fixture.revision, ["secret"]);
      const reading = fixture.readPast(cluster.leader, {
        key: fromUtf8("secret"),
        rangeEnd: EMPTY,
        revision,
      });
      await cluster.pass(100);
      release();
      const { records } = await cluster.settle(reading);
      assert.deepEqual(
        records.map(({ value, isErased }) => ({ value, isErased })),
        [{ value: "", isErased: true }],
      );
    });
  });
}
