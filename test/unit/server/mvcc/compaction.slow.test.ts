import assert from "node:assert/strict";
import { RequestError, StorageFailure } from "../../../../src/lib/errors.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { Compactor } from "../../../../src/server/mvcc/compaction.ts";
import { putRecord } from "../../../../src/server/mvcc/record.ts";
import { MemoryEngine } from "../../../../src/server/storage/index.ts";
import { assertExposed, sampleOf } from "../../../support/metrics.ts";
import { createLoadingEngine } from "./loading-engine.ts";
import { bytes, createStore, putOf, recordsOf, StoreDriver, yieldControl } from "./store-fixture.ts";

/** Returns an engine with `count` versions of one key, starting at revision 2. */
function createEngine(count: number): MemoryEngine {
  const engine = new MemoryEngine();
  for (let modRevision = 2; modRevision < count + 2; modRevision++) {
    engine.append([
      putRecord({
        key: bytes("a"),
        modRevision,
        sub: 0,
        createRevision: 2,
        version: modRevision - 1,
        value: bytes("v"),
        lease: 0n,
      }),
    ]);
  }
  return engine;
}

/** Returns a pause function that yields to the event loop, and a count of its calls. */
function countedPauses() {
  const pauses = { count: 0 };
  const countingPause = (): Promise<void> => {
    pauses.count++;
    return yieldControl();
  };
  return { pauses, pause: countingPause };
}

/** The `recordsWritten` option for tests that do not write during a compaction. */
const recordsWritten = (): number => 0;

describe("Background compaction of the key history", () => {
  it("removes old records asynchronously, in batches with pauses between them", async () => {
    const engine = createEngine(5_000);
    const { pauses, pause } = countedPauses();
    const compactor = new Compactor({ recordsWritten, engine, yieldControl, pause }, -1);
    compactor.schedule(5_001);
    assert.equal(engine.stats().records, 5_000);
    await compactor.finished();
    assert.equal(engine.stats().records, 1);
    assert.ok(pauses.count >= 4, `${pauses.count} pauses`);
    assert.equal(compactor.finishedRevision, 5_001);
  });

  it("removes records faster than clients write them, although it gets only one batch for every 1,500 writes", async () => {
    const engine = createEngine(30_000);
    let written = 0;
    const pause = (): Promise<void> => {
      written += 1_500;
      return yieldControl();
    };
    const compactor = new Compactor({ recordsWritten: () => written, engine, yieldControl, pause }, -1);
    compactor.schedule(30_001);
    await compactor.finished();
    assert.ok(written < 30_000, `${written} records were written meanwhile`);
  });

  for (const { why, error } of [
    { why: "reports a disk failure", error: new StorageFailure("the disk is gone", "Check it.") },
    { why: "is closed during a compaction", error: new RequestError("stopped") },
  ]) {
    it(`stops compacting and does not retry if the storage engine ${why}`, async () => {
      const engine = createEngine(3_000);
      let calls = 0;
      engine.compactStep = (() => {
        calls++;
        return Promise.reject(error);
      }) as unknown as typeof engine.compactStep;
      const compactor = new Compactor({ recordsWritten, engine, yieldControl, pause: yieldControl }, -1);
      compactor.schedule(2_000);
      for (let i = 0; i < 20; i++) await yieldControl();
      compactor.schedule(2_500);
      for (let i = 0; i < 20; i++) await yieldControl();
      assert.equal(calls, 1);
      assert.equal(compactor.finishedRevision, -1);
    });
  }

  it("reports metrics for the duration of each batch, the total duration and the number of removed records", async () => {
    let nowMs = 0;
    const clock = { nowMs: () => nowMs++, wallMs: () => 1_700_000_000_900 };
    const metrics = new MetricsRegistry();
    const engine = createEngine(5_000);
    // Concurrent writes must not change the number of removed records.
    let written = 0;
    const write = (): Promise<void> => {
      const [record] = recordsOf(createEngine(1));
      assert.ok(record !== undefined);
      engine.append([{ ...record, modRevision: 9_000 + written++ }]);
      return yieldControl();
    };
    const compactor = new Compactor(
      {
        engine,
        recordsWritten: () => written,
        yieldControl: write,
        pause: write,
        clock,
        metrics,
      },
      -1,
    );
    compactor.schedule(4_000);
    await compactor.finished();
    assert.ok(written > 4, `${written} written`);
    const name = "etcd_debugging_mvcc_db_compaction";
    const batches = await sampleOf(metrics, `${name}_pause_duration_milliseconds_count`);
    assert.ok(batches >= 4, `${batches} batches`);
    await assertExposed(metrics, [
      `${name}_pause_duration_milliseconds_sum ${batches}`,
      `${name}_total_duration_milliseconds_sum ${2 * batches + 1}`,
      `${name}_keys_total 3998`,
      `${name}_last 1700000000`,
    ]);
  });

  it("does not make a caller wait for completion if no compaction is scheduled", async () => {
    const compactor = new Compactor(
      { recordsWritten, engine: createEngine(1), yieldControl, pause: yieldControl },
      -1,
    );
    await compactor.finished();
  });

  it("merges the compaction requests that arrive while it is running into one compaction at the highest revision", async () => {
    const compactor = new Compactor(
      { recordsWritten, engine: createEngine(3_000), yieldControl, pause: yieldControl },
      -1,
    );
    compactor.schedule(100);
    await yieldControl();
    compactor.schedule(200);
    compactor.schedule(300);
    await compactor.finished();
    assert.deepEqual(
      compactor.hashes.map((hash) => [hash.compactRevision, hash.revision]),
      [
        [-1, 100],
        [100, 300],
      ],
    );
  });

  it("fails an assertion if the compact revision does not increase", () => {
    const compactor = new Compactor(
      { recordsWritten, engine: createEngine(10), yieldControl, pause: yieldControl },
      5,
    );
    assert.throws(() => compactor.schedule(5), { name: "AssertionError" });
  });

  it("delays a compaction only for readers that still need a revision below the compact revision", async () => {
    const engine = createEngine(1_000);
    const compactor = new Compactor({ recordsWritten, engine, yieldControl, pause: yieldControl }, -1);
    const unpins = [compactor.pin(-1), compactor.pin(499), compactor.pin(500)];
    compactor.schedule(500);
    const settle = async (): Promise<number> => {
      for (let i = 0; i < 20; i++) await yieldControl();
      return engine.stats().records;
    };
    assert.equal(await settle(), 1_000);
    unpins[0]?.();
    assert.equal(await settle(), 1_000);
    unpins[1]?.();
    assert.equal(await settle(), 502);
    await compactor.finished();
    unpins[2]?.();
  });

  it("remembers the hashes of the last ten compactions", async () => {
    const { store } = createStore();
    for (let i = 0; i < 20; i++) store.put(putOf("a", String(i)));
    for (let revision = 2; revision < 14; revision++) {
      store.compact(revision);
      await store.compactionFinished();
    }
    assert.deepEqual(
      store.compactionHashes.map((hash) => hash.revision),
      [4, 5, 6, 7, 8, 9, 10, 11, 12, 13],
    );
    const [oldest] = store.compactionHashes;
    assert.deepEqual(await store.hashKv(4), { hash: oldest?.hash, compactRevision: 3, hashRevision: 4 });
    await assert.rejects(store.hashKv(3), { code: "compacted" });
  });

  it("does not cache a HashKV result if the store has more than 10,000 records or 16 MiB", async () => {
    for (const [records, valueBytes, isLeft] of [
      [10_000, 4, true],
      [10_001, 4, false],
      [16, 1_000_000, true],
      [17, 1_000_000, false],
    ] as const) {
      const { store } = createStore();
      for (let i = 0; i < records; i++) store.put(putOf(`k${i % 7}`, String(i).padEnd(valueBytes)));
      store.compact(records - 5);
      await store.compactionFinished();
      assert.equal(store.compactionHashes.length, isLeft ? 1 : 0);
      const { compactRevision } = await store.hashKv(records - 5);
      assert.equal(compactRevision, isLeft ? -1 : records - 5);
    }
  });

  it("caches a hash that equals the HashKV result for the same revision before the compaction", async () => {
    const { store } = createStore();
    const replica = createStore().store;
    for (const each of [store, replica]) {
      for (let i = 0; i < 50; i++) each.put(putOf(`k${i % 7}`, String(i)));
      each.compact(20);
      await each.compactionFinished();
    }
    const before = await replica.hashKv(40);
    store.compact(40);
    await store.compactionFinished();
    assert.deepEqual(await store.hashKv(40), before);
  });

  it("can be cancelled at any stage by reset()", async () => {
    for (const iterations of [0, 1, 2, 3, 5, 8]) {
      const engine = createEngine(5_000);
      const compactor = new Compactor({ recordsWritten, engine, yieldControl, pause: yieldControl }, -1);
      const unpin = iterations === 0 ? compactor.pin(-1) : undefined;
      compactor.schedule(5_000);
      const finished = compactor.finished();
      for (let i = 0; i < iterations; i++) await yieldControl();
      compactor.reset(-1);
      await finished;
      const replacement = engine.beginReplacement();
      replacement.append(recordsOf(createEngine(100)));
      await replacement.prepare(yieldControl);
      replacement.commit();
      unpin?.();
      for (let i = 0; i < 10; i++) await yieldControl();
      assert.equal(engine.stats().records, 100, `after ${iterations} iterations`);
      assert.equal(compactor.finishedRevision, -1);
      compactor.schedule(50);
      await compactor.finished();
      assert.equal(engine.stats().records, 52);
    }
  });

  it("removes old records and caches a hash if the storage engine reads asynchronously", async () => {
    const finished: number[] = [];
    const compactionObserver = {
      compactionFinished: (_durationMs: number, removed: number) => finished.push(removed),
    };
    const { engine } = createLoadingEngine();
    const driver = new StoreDriver(engine, { compactionObserver });
    const { store } = driver;
    for (let i = 0; i < 3_000; i++) await driver.put(putOf(`k${i % 10}`));
    store.compact(2_900);
    for (let i = 0; i < 20; i++) await driver.put(putOf("meanwhile"));
    await store.compactionFinished();
    assert.deepEqual(finished, [2_889]);
    assert.equal(engine.stats().records, 3_020 - 2_889);
    assert.equal(store.compactionHashes.length, 1);
  });

  it("is cancelled if the store is restored from a snapshot while records are being removed asynchronously", async () => {
    for (let iterations = 0; iterations < 10; iterations++) {
      const { engine, close } = createLoadingEngine();
      const driver = new StoreDriver(engine);
      for (let i = 0; i < 2_000; i++) await driver.put(putOf("a"));
      driver.store.compact(1_990);
      for (let i = 0; i < iterations; i++) await yieldControl();
      const other = createStore();
      for (let i = 0; i < 100; i++) other.store.put(putOf("b"));
      await driver.restore(other.store.openSnapshot());
      await engine.settled();
      assert.equal(engine.stats().records, 100, `after ${iterations} iterations`);
      driver.store.compact(51);
      await driver.store.compactionFinished();
      assert.equal(engine.stats().records, 51);
      await close?.();
    }
  });
});
