import assert from "node:assert/strict";
import { type ByteString, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { ChangeLogFixture, engines, SEED, under } from "./change-log-fixture.ts";

const LIMIT_BYTES = 2_000_000;
const VALUE_BYTES = 5_000;

for (const engine of engines) {
  describe(`A change log whose background thinning makes no progress (${engine}, seed ${SEED})`, function () {
    this.timeout(120_000);
    let fixture: ChangeLogFixture;
    let mistakeRevision: number;

    beforeEach(async () => {
      fixture = await ChangeLogFixture.start({ engine, changeLog: { sizeBytesMax: LIMIT_BYTES } });
      Object.assign(fixture.cluster.leader.node.changeLog, { enforceSizeLimit: () => new Promise(() => {}) });
      await fixture.put("config/a", "good");
      await fixture.put("config/a", "bad");
      mistakeRevision = fixture.revision;
      await fixture.compact();
      await fixture.waitForCompaction();
    });

    /** Writes a multiple of the limit in rounds of 20 keys. Each compaction must finish within two seconds. */
    async function runJob(multiple: number, keyOf: (round: number, index: number) => string): Promise<void> {
      const { random, cluster } = fixture;
      const noise = () =>
        String.fromCharCode(
          ...Array.from({ length: VALUE_BYTES }, () => random.between(0, 255)),
        ) as ByteString;
      for (let round = 1; round * 20 * VALUE_BYTES <= multiple * LIMIT_BYTES; round++) {
        const writes = Array.from({ length: 20 }, (_, index) => ({
          kind: "put" as const,
          key: fromUtf8(keyOf(round, index)),
          value: noise(),
          lease: 0n,
        }));
        await fixture.write(writes, { author: "job", note: "", operation: "" });
        if (round % 4 !== 0) continue;
        await fixture.compact(fixture.revision - 1);
        await fixture.waitForCompaction(2_000);
        const { sizeBytes } = cluster.leader.node.changeLog.directory;
        assert.ok(sizeBytes < 1.5 * LIMIT_BYTES, `the log has ${sizeBytes} bytes`);
      }
    }

    it("thins nothing below the limit", async () => {
      await runJob(0.4, (_, index) => `job/${index % 20}`);
      await fixture.assertComplete(fixture.cluster.leader);
    });

    it("loses no older change and no last value to a job that rewrites keys", async () => {
      await runJob(4, (_, index) => `job/${index}`);
      const member = fixture.cluster.leader;
      assert.deepEqual(member.node.changeLog.gaps, []);
      await fixture.assertPastRange(member, { revision: mistakeRevision - 1 });
      const lastRound = fixture.revision;
      await fixture.write([{ kind: "delete", ...under("job/") }]);
      await fixture.compact();
      await fixture.waitForCompaction();
      await fixture.assertPastRange(member, { revision: lastRound });
    });

    it("deletes its oldest files if a job writes values that cannot be thinned", async () => {
      await runJob(3, (round, index) => `job/${round}/${index}`);
      const member = fixture.cluster.leader;
      assert.equal((await fixture.checkedGaps(member)).length, 1);
      assert.ok(member.node.changeLog.directory.sizeBytes > LIMIT_BYTES);
    });
  });
}
