import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { DiskEngine } from "../../../../../src/server/storage/disk/engine.ts";
import { costOf } from "../../../../../src/server/storage/record-cost.ts";
import { put } from "../../../../contract/engine-fixture.ts";
import { SimDiskDatabase } from "../../../../simulation/environment/disk-database.ts";
import { open, openWith } from "./disk-engine-fixture.ts";
import { PlainDiskDatabase } from "./plain-disk-database.ts";

/** Returns a function that reports how often the database files have been rewritten since this call. */
function countRewrites(database: PlainDiskDatabase): () => number {
  let rewrites = 0;
  const { compact } = database;
  database.compact = () => {
    rewrites++;
    return compact.call(database);
  };
  return () => rewrites;
}

describe("Compaction in the disk storage engine", () => {
  it("reports no failure if a compaction finishes after close()", async () => {
    const failures: Error[] = [];
    const engine = await open(new SimDiskDatabase({ seed: 1 }), (failure) => failures.push(failure));
    await engine.loader.load([{ kind: "key", key: put("a", 2, 0).key, revision: undefined }]);
    for (let revision = 2; revision < 30; revision++) engine.append([put("a", revision, 0)]);
    await engine.sync();
    assert.equal(await engine.compactStep(29, 20), false);
    await engine.close(false);
    assert.equal(await engine.compactStep(29, 20), true);
    await nextIteration();
    assert.deepEqual(failures, []);
  });

  it("still knows its compaction revision after a crash if it had already removed records", async () => {
    let removed = 0;
    for (let seed = 1; seed <= 60; seed++) {
      const database = new SimDiskDatabase({ seed });
      const engine = await openWith(database, put("a", 2, 0));
      let compactRevision = -1;
      engine.setCheckpointSource(() => ({ meta: Buffer.from(`${compactRevision}`), changes: [] }));
      engine.append([put("a", 3, 0)]);
      await engine.sync();
      compactRevision = 3;
      await engine.compactStep(3, 10);
      const found = await open(database.reboot("torn", { seed }));
      const isKnown = found.recovered.meta?.toString() === "3";
      const { length } = await found.records(0, 9).next(9);
      assert.ok(length === 2 || isKnown, `seed ${seed}`);
      if (length < 2) removed++;
      await found.close();
    }
    assert.ok(removed > 5, `${removed} crashes came after the removal`);
  });

  it("removes each old version exactly once, with large and small batches and across a restart", async () => {
    const database = new SimDiskDatabase({ seed: 1 });
    const engine = await openWith(database, put("a", 2, 0));
    for (let revision = 3; revision <= 1_001; revision++) engine.append([put("a", revision, 0)]);
    for (const recordsMax of [300, 10, 300]) assert.equal(await engine.compactStep(900, recordsMax), false);
    await engine.sync();
    const found = await open(database.reboot("torn", { seed: 1 }));
    for (const revision of [900, 1_001]) {
      while (!(await found.compactStep(revision, 1_000)));
      const left = await found.records(0, 1_001).next(1_000);
      assert.deepEqual([left[0]?.modRevision, left.length], [revision, 1_002 - revision]);
      assert.equal(found.stats().records, left.length);
    }
    await found.close();
  });

  /** Opens an engine with `keys` keys that have two versions each. */
  async function openWithOldVersions(database: PlainDiskDatabase, keys: number): Promise<DiskEngine> {
    const engine = await open(database);
    const records = Array.from({ length: 2 * keys }, (_, i) => put(`k${i % keys}`, 2 + i, 0));
    await engine.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    for (const record of records) engine.append([record]);
    await engine.sync();
    return engine;
  }

  it("defragment() rewrites the files only if there is space to reclaim, and concurrent calls share one rewrite", async () => {
    const database = new PlainDiskDatabase(() => nextIteration());
    const rewrites = countRewrites(database);
    const engine = await openWithOldVersions(database, 500);
    await Promise.all([engine.defragment(), engine.defragment()]);
    assert.equal(rewrites(), 1);
    await engine.defragment();
    assert.equal(rewrites(), 1, "nothing has been removed since the last rewrite");
    await engine.compactStep(503, 10);
    await engine.defragment();
    assert.equal(rewrites(), 2);
    while (!(await engine.compactStep(1_001, 100)));
    await engine.defragment();
    assert.equal(rewrites(), 3, "defragment() must share the rewrite that the compaction started");
    await engine.close();
  });

  it("rewrites the database files to free space once the number of removed records exceeds 30 % of the number that remain", async () => {
    const database = new PlainDiskDatabase();
    const rewrites = countRewrites(database);
    const engine = await openWithOldVersions(database, 500);
    const removeTo = async (revision: number): Promise<void> => {
      while (!(await engine.compactStep(revision, 100)));
    };
    await removeTo(701);
    assert.deepEqual([engine.stats().records, rewrites()], [800, 0]);
    await removeTo(751);
    assert.deepEqual([engine.stats().records, rewrites()], [750, 1]);
    await removeTo(901);
    assert.deepEqual([engine.stats().records, rewrites()], [600, 1]);
    await removeTo(1_001);
    assert.deepEqual([engine.stats().records, rewrites()], [500, 2]);
    await engine.close();
  });

  it("lets a cursor that was opened earlier skip the records that it has removed", async () => {
    const database = new PlainDiskDatabase();
    await openWithOldVersions(database, 500);
    const options = { database, cacheSizeBytes: 0, yieldControl: nextIteration, onFailure: assert.fail };
    const engine = await DiskEngine.open(options);
    const cursor = engine.records(0, 1_001);
    assert.equal((await cursor.next(10)).length, 10);
    while (!(await engine.compactStep(1_001, 100)));
    assert.equal((await cursor.next(10))[0]?.modRevision, 502);
    cursor.close();
    await engine.close();
  });

  it("does not rewrite the files until a minimum number of records or bytes has been removed", async () => {
    for (const rewriteMin of [
      { records: 400, sizeBytes: Number.POSITIVE_INFINITY },
      { records: Number.POSITIVE_INFINITY, sizeBytes: 400 * costOf(put("k0", 2, 0)) },
    ]) {
      const database = new PlainDiskDatabase();
      const rewrites = countRewrites(database);
      await openWithOldVersions(database, 500);
      const options = { database, cacheSizeBytes: 0, yieldControl: nextIteration, onFailure: assert.fail };
      const engine = await DiskEngine.open({ ...options, rewriteMin });
      while (!(await engine.compactStep(801, 100)));
      assert.deepEqual([engine.stats().records, rewrites()], [700, 0]);
      while (!(await engine.compactStep(901, 100)));
      assert.deepEqual([engine.stats().records, rewrites()], [600, 1]);
      await engine.close();
    }
  });

  for (const [ending, expected] of [
    ["starts it when the delay ends", 2],
    ["drops it if Defragment has rewritten the files", 2],
    ["drops it if the engine has closed", 1],
  ] as const) {
    it(`postpones a rewrite that closely follows another, and ${ending}`, async () => {
      const database = new PlainDiskDatabase();
      const rewrites = countRewrites(database);
      await openWithOldVersions(database, 500);
      const delay = Promise.withResolvers<void>();
      const options = { database, cacheSizeBytes: 0, yieldControl: nextIteration, onFailure: assert.fail };
      const engine = await DiskEngine.open({ ...options, delayNextRewrite: () => delay.promise });
      for (const revision of [801, 1_001]) {
        while (!(await engine.compactStep(revision, 100)));
        await nextIteration();
        assert.equal(rewrites(), 1);
      }
      if (ending.includes("Defragment")) await engine.defragment();
      if (ending.includes("closed")) await engine.close();
      delay.resolve();
      await nextIteration();
      assert.equal(rewrites(), expected);
    });
  }

  it("keeps running if a full disk prevents rewriting the database files, and rewrites them on a later defragment()", async () => {
    const database = new PlainDiskDatabase();
    await (await openWithOldVersions(database, 500)).sync();
    const noSpace = Object.assign(new Error("no space"), { code: "ENOSPC" });
    const failures: Error[] = [];
    const skipped: Error[] = [];
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes: 0,
      yieldControl: nextIteration,
      onFailure: (error) => failures.push(error),
      onRewriteSkipped: (error) => skipped.push(error),
    });
    const { compact } = database;
    database.compact = () => Promise.reject(noSpace);
    while (!(await engine.compactStep(1_001, 100)));
    await assert.rejects(engine.defragment(), noSpace);
    assert.deepEqual({ failures, skipped }, { failures: [], skipped: [noSpace] });
    database.compact = compact;
    const rewrites = countRewrites(database);
    await engine.defragment();
    assert.equal(rewrites(), 1);
    await engine.close();
  });

  it("starts each compaction batch where the previous one ended", async () => {
    const database = new PlainDiskDatabase();
    const engine = await openWithOldVersions(database, 500);
    const starts: Uint8Array[] = [];
    const { iterate } = database;
    database.iterate = (range) => {
      starts.push(range.start);
      return iterate.call(database, range);
    };
    while (!(await engine.compactStep(1_001, 100)));
    assert.ok(starts.length >= 5, `${starts.length} batches`);
    for (let i = 1; i < starts.length - 1; i++) {
      assert.ok(Buffer.compare(starts[i - 1]!, starts[i]!) < 0, `batch ${i}`);
    }
    assert.equal(engine.stats().records, 500);
    await engine.close();
  });
});
