import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { EMPTY, OPEN_END } from "../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { VersionedRecord } from "../../../../src/server/storage/engine.ts";
import { MemoryEngine } from "../../../../src/server/storage/memory-engine.ts";
import { RECORD_OVERHEAD_BYTES } from "../../../../src/server/storage/record-cost.ts";
import { put, tombstone } from "../../../contract/engine-fixture.ts";
import { engineSuite } from "../../../contract/engine-suite.ts";

engineSuite("MemoryEngine", () => ({ engine: new MemoryEngine() }));

describe("MemoryEngine", () => {
  it("counts a record's size as its key, its value and a fixed overhead", () => {
    const engine = new MemoryEngine();
    engine.append([put("key", 2, 0, "value")]);
    assert.equal(engine.stats().sizeBytes, 3 + 5 + RECORD_OVERHEAD_BYTES);
    engine.append([tombstone("key", 3, 0)]);
    assert.equal(engine.stats().sizeBytes, 3 + 5 + 3 + 2 * RECORD_OVERHEAD_BYTES);
    assert.equal(engine.storedBytes(), engine.stats().sizeBytes);
  });

  it("reads a large range at the latest revision in time slices, with or without a limit", () => {
    const engine = new MemoryEngine(10);
    for (let i = 0; i < 100; i++) engine.append([put(`k${i}`, 2 + i, 0)]);
    for (const limit of [0, 95]) {
      const slices =
        [...engine.rangeSliced({ start: put("k", 2, 0).key, end: OPEN_END }, 101, limit)].length + 1;
      assert.ok(slices >= 10, `${slices} slices with limit ${limit}`);
    }
  });

  it("finds any of 50,000 versions of one key, and removes the old ones in one compaction", () => {
    const engine = new MemoryEngine();
    for (let modRevision = 2; modRevision < 50_002; modRevision++)
      engine.append([put("hot", modRevision, 0)]);
    for (const modRevision of [2, 3, 25_000, 50_001])
      assert.equal(engine.at(put("hot", 2, 0).key, modRevision)?.modRevision, modRevision);
    let steps = 1;
    while (!engine.compactStep(50_000, 1_000)) steps++;
    assert.ok(steps >= 45 && steps <= 51, `${steps} batches of 1,000 records`);
    assert.equal(engine.stats().records, 2);
  });

  it("examines only the records written since the previous compaction", () => {
    const engine = new MemoryEngine();
    for (let i = 0; i < 20_000; i++) engine.append([put(`k${i}`, 2 + i, 0)]);
    let revision = 20_001;
    while (!engine.compactStep(revision, 1_000));
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < 900; i++) engine.append([put(`k${(i * 7 + round * 31) % 20_000}`, ++revision, 0)]);
      assert.equal(engine.compactStep(revision, 1_000), true, `round ${round}`);
      assert.equal(engine.stats().records, 20_000);
      assert.equal(engine.stats().sizeBytes, engine.stats().sizeInUseBytes);
    }
  });

  it("holds the same records after many compactions, some of them interrupted, as after one compaction at the last revision", () => {
    for (let seed = 1; seed <= 50; seed++) {
      const prng = createPrng(seed);
      const [engine, whole] = [new MemoryEngine(), new MemoryEngine()];
      let [revision, compacted] = [1, 0];
      for (let round = 0; round < 30; round++) {
        const records = Array.from({ length: prng.below(200) }, () => {
          const key = `k${prng.below(60)}`;
          revision++;
          return prng.below(10) < 3 ? tombstone(key, revision, 0) : put(key, revision, 0);
        });
        engine.append(records);
        whole.append(records);
        compacted = Math.max(compacted, prng.below(revision + 1));
        const isGivenUp = prng.below(3) === 0;
        while (!engine.compactStep(compacted, 1 + prng.below(50)) && !isGivenUp);
      }
      while (!engine.compactStep(compacted, 50));
      while (!whole.compactStep(compacted, 10_000));
      assert.deepEqual(
        engine.records(0, revision).next(10_000),
        whole.records(0, revision).next(10_000),
        `seed ${seed}`,
      );
      assert.deepEqual(engine.stats(), whole.stats(), `seed ${seed}`);
    }
  });

  it("lists the same surviving records for a compaction whether that compaction has not started, is running or has finished", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const prng = createPrng(seed);
      const history = Array.from({ length: 3_000 }, (_, i) => {
        const key = `k${prng.below(200)}`;
        return prng.below(10) < 3 ? tombstone(key, i + 2, 0) : put(key, i + 2, 0);
      });
      const [engine, compacted] = [new MemoryEngine(), new MemoryEngine()];
      engine.append(history);
      compacted.append(history);
      const revision = 2 + prng.below(3_000);
      while (!compacted.compactStep(revision, 10_000));
      const expected = compacted.records(0, 2_900).next(10_000);
      let isCompacted = false;
      for (let reading = 0; reading < 3; reading++) {
        const cursor = engine.kept(0, 2_900, revision);
        const kept: VersionedRecord[] = [];
        for (let isLast = false; !isLast;) {
          const batch = cursor.next(1 + prng.below(400));
          kept.push(...batch.records);
          ({ isLast } = batch);
          if (reading > 0 && !isCompacted) isCompacted = engine.compactStep(revision, 1 + prng.below(200));
        }
        assert.deepEqual(kept, expected, `seed ${seed}, reading ${reading}`);
      }
    }
  });

  it("has the same contents after restoring many records as after appending them", async () => {
    const prng = createPrng(5);
    const records: VersionedRecord[] = [];
    for (let modRevision = 2; modRevision < 30_002; modRevision++) {
      const key = `k${prng.below(20_000)}`;
      records.push(prng.below(5) === 0 ? tombstone(key, modRevision, 0) : put(key, modRevision, 0));
    }
    const appended = new MemoryEngine();
    appended.append(records);
    const engine = new MemoryEngine();
    const replacement = engine.beginReplacement();
    for (let i = 0; i < records.length; i += 500) await replacement.append(records.slice(i, i + 500));
    assert.throws(() => replacement.commit(), /before prepare\(\) had finished/);
    await replacement.prepare(nextIteration);
    replacement.commit();
    const whole = { start: EMPTY, end: OPEN_END };
    for (const revision of [0, 7, 15_000, 30_001]) {
      assert.deepEqual(engine.range(whole, revision, 0), appended.range(whole, revision, 0));
    }
    for (const each of [appended, engine]) each.append([put("k7", 40_000, 0), tombstone("k8", 40_000, 1)]);
    while (!engine.compactStep(20_000, 1_000));
    while (!appended.compactStep(20_000, 1_000));
    assert.deepEqual(engine.stats(), appended.stats());
    assert.deepEqual(engine.range(whole, 40_000, 0), appended.range(whole, 40_000, 0));
  });

  it("handles random operations identically whether its initial records were restored from a snapshot or appended", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const prng = createPrng(seed);
      const keys = 1 + prng.below(1_000);
      let revision = 1;
      const draw = (): VersionedRecord => {
        const key = `k${prng.below(keys)}`;
        revision++;
        return prng.below(10) < 4 ? tombstone(key, revision, 0) : put(key, revision, 0);
      };
      const [appended, replaced] = [new MemoryEngine(), new MemoryEngine()];
      const first = Array.from({ length: prng.below(2_000) }, draw);
      appended.append(first);
      const replacement = replaced.beginReplacement();
      replacement.append(first);
      await replacement.prepare(nextIteration);
      replacement.commit();
      const engines = [appended, replaced];
      let compacted = 0;
      for (let step = 0; step < 400; step++) {
        const record = draw();
        for (const engine of engines) engine.append([record]);
        const { key } = put(`k${prng.below(keys + 1)}`, 0, 0);
        const at = prng.below(revision + 1);
        assert.deepEqual(replaced.latest(key), appended.latest(key), `seed ${seed}, step ${step}`);
        assert.deepEqual(replaced.newest(key, at), appended.newest(key, at), `seed ${seed}, step ${step}`);
        if (prng.below(50) === 0) compacted = prng.below(revision + 1);
        const batch = 1 + prng.below(30);
        if (prng.below(3) === 0) for (const engine of engines) engine.compactStep(compacted, batch);
      }
      for (const engine of engines) while (!engine.compactStep(revision, 1_000));
      assert.deepEqual(replaced.stats(), appended.stats(), `seed ${seed}`);
      assert.deepEqual(
        replaced.records(0, revision).next(10_000),
        appended.records(0, revision).next(10_000),
      );
    }
  });

  it("keeps only the newest version of each key after 200 rounds of writes and compaction", () => {
    const engine = new MemoryEngine();
    let modRevision = 1;
    for (let round = 0; round < 200; round++) {
      for (let i = 0; i < 100; i++) engine.append([put(`k${i % 10}`, ++modRevision, 0)]);
      while (!engine.compactStep(modRevision, 7));
    }
    assert.equal(engine.stats().records, 10);
    assert.deepEqual(
      (engine.records(0, modRevision).next(100) as readonly VersionedRecord[]).map(
        (record) => record.modRevision,
      ),
      Array.from({ length: 10 }, (_, i) => modRevision - 9 + i),
    );
  });
});
