import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { Operations } from "../../../../src/server/api/index.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import { QuotaMonitor } from "../../../../src/server/node/index.ts";
import { FakeContext, tableOptions } from "../api/fake-call.ts";
import { putRequest } from "../node/node-fixture.ts";
import { ChangeLogFixture, engines, SEED } from "./change-log-fixture.ts";
import { LogFaults } from "./log-faults.ts";

const QUOTA_BYTES = 200_000;
/** A value that takes a twentieth of the quota. */
const VALUE = "v".repeat(9_700);

/** Starts a member whose store is 95% full of old versions. */
async function setUp(engine: (typeof engines)[number]) {
  const faults = new LogFaults();
  const settings = {
    quotaBytes: QUOTA_BYTES,
    memory: { ...defaultConfig().memory, storeBytes: QUOTA_BYTES },
  };
  const fixture = await ChangeLogFixture.start({ engine, settings, fs: faults.wrap });
  const { cluster } = fixture;
  const member = cluster.leader;
  new QuotaMonitor(member.node, silentLogger, { wasSet: false, set() {} }).start();
  for (let i = 0; i < 19; i++) await fixture.put("old", VALUE);
  const call = Object.assign(new FakeContext(), { timeoutMs: 5_000 });
  const put = async () =>
    new Operations(member.node, tableOptions).put(putRequest("new", VALUE.repeat(3)), call);
  const resumed = Promise.withResolvers<void>();
  return {
    fixture,
    member,
    /** Makes the log's disk hang once the log has that many files. */
    hangAfter(fileCount: number): void {
      faults.before = (operation) =>
        operation === "open" && member.node.changeLog.files.length >= fileCount ? resumed.promise : undefined;
    },
    resume: resumed.resolve,
    putBeyondQuota: () => cluster.settle(put()),
  };
}

for (const engine of engines) {
  describe(`A save that delays a compaction near the quota (${engine}, METASTORE_SEED=${SEED})`, () => {
    it("is abandoned before a write times out, and leaves a gap", async () => {
      const { fixture, member, hangAfter, resume, putBeyondQuota } = await setUp(engine);
      hangAfter(0);
      await fixture.compact();
      await putBeyondQuota();
      resume();
      await fixture.cluster.pass(1_000);
      const gaps = await fixture.checkedGaps(member);
      assert.deepEqual(
        gaps.map(({ from, to, isStart }) => [from, to, isStart]),
        [[2, fixture.revision, false]],
      );
      fixture.assertNoFailures();
    });

    it("is abandoned before the writes of other members raise NOSPACE", async () => {
      const { fixture, member, hangAfter } = await setUp(engine);
      hangAfter(0);
      await fixture.compact();
      for (let i = 0; i < 10; i++) {
        await fixture.put("new", VALUE);
        await fixture.cluster.pass(200);
      }
      assert.deepEqual(member.node.state.alarms.list(), []);
    });

    it("loses nothing if the write can wait for it", async () => {
      const { fixture, member, hangAfter, resume, putBeyondQuota } = await setUp(engine);
      hangAfter(0);
      await fixture.compact();
      fixture.cluster.clock.after(1_000, resume);
      await putBeyondQuota();
      await fixture.assertComplete(member);
    });

    for (const isRestarted of [false, true]) {
      it(`loses nothing if the part that it has saved frees enough space${isRestarted ? ", and the member then restarts" : ""}`, async () => {
        const { fixture, member, hangAfter, resume, putBeyondQuota } = await setUp(engine);
        // The compactions that wait behind a delayed one become a single compaction, which has a file for each.
        const unpin = member.node.kv.pin();
        hangAfter(2);
        for (const revision of [2, 12, fixture.revision]) {
          await fixture.compact(revision);
          await fixture.cluster.pass(200);
        }
        unpin();
        await putBeyondQuota();
        assert.equal(member.node.kv.finishedCompactRevision, 12);
        if (isRestarted) fixture.cluster.kill(member.id, "clean");
        resume();
        if (isRestarted) await fixture.startMember(member.id);
        await fixture.waitForCompaction();
        await fixture.assertComplete(fixture.cluster.leader);
      });
    }
  });
}
