import assert from "node:assert/strict";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { DiskEngine } from "../../../../../src/server/storage/disk/engine.ts";
import { CACHED_KEYS_MAX } from "../../../../../src/server/storage/disk/record-cache.ts";
import { type Engine, MemoryEngine } from "../../../../../src/server/storage/index.ts";
import { collectGarbage } from "../../../../support/harness/garbage.ts";
import { keyOf, MeteredDatabase, putsOf } from "../../mvcc/history-fixture.ts";
import { bytes, op, StoreDriver, txnOf, yieldControl } from "../../mvcc/store-fixture.ts";
import { open } from "./disk-engine-fixture.ts";

/** Reads up to `limit` of the keys with the numbers from `from` up to but excluding `to`, and counts them all. */
async function list(engine: Engine, from: number, to: number, revision: number, limit: number) {
  const interval = { start: bytes(keyOf(from)), end: bytes(keyOf(to)) };
  const view = (await engine.loader?.view([{ kind: "range", interval, revision, limit }])) ?? engine;
  const { records, count } = view.range(interval, revision, limit);
  return { records: records.map(({ key, modRevision, value }) => `${key}@${modRevision}=${value}`), count };
}

/** Opens an engine and puts `keyCount` keys at revision 2. */
async function openFilled(keyCount: number, cacheSizeBytes = 8 << 20, seed = 1) {
  const database = new MeteredDatabase({ seed });
  const engine = await open(database, undefined, cacheSizeBytes);
  const driver = new StoreDriver(engine);
  await driver.txn(putsOf(0, keyCount));
  await engine.sync();
  return { database, engine, driver };
}

/** Opens a second engine with an empty cache on the same data. */
const reopen = (database: MeteredDatabase, cacheSizeBytes: number): Promise<DiskEngine> =>
  open(database, undefined, cacheSizeBytes);

describe("Counting the ranges of a command", function () {
  this.timeout(60_000);

  it("gives exact counts and scans each bucket once, however many ranges end in it", async () => {
    const keyCount = 1_500;
    const { database } = await openFilled(keyCount);
    const engine = await reopen(database, 1);
    const prng = createPrng(1);
    const ranges = Array.from({ length: 300 }, (_, i) => {
      const [from, to] = [prng.below(keyCount), prng.below(keyCount + 100)];
      const interval = {
        start: bytes(i % 7 === 0 ? "\0" : keyOf(from)),
        end: bytes(i % 5 === 0 ? "\0" : keyOf(to)),
      };
      const end = i % 5 === 0 ? keyCount : Math.min(keyCount, to);
      return { interval, count: Math.max(0, end - (i % 7 === 0 ? 0 : from)) };
    });
    const { iterators } = database;
    await engine.loader.load(
      ranges.map(({ interval }) => ({ kind: "count", interval, revision: undefined })),
    );
    assert.deepEqual(
      ranges.map(({ interval }) => engine.count(interval, 2)),
      ranges.map(({ count }) => count),
    );
    assert.ok(database.iterators - iterators < 20, `${database.iterators - iterators} scans`);
  });
});

describe("Creating keys on the disk engine", () => {
  it("needs no lookup next to cached keys, but one next to keys that are only in the database", async () => {
    const { database, driver } = await openFilled(100);
    const { lookups } = database;
    await driver.txn(putsOf(100, 200));
    assert.equal(database.lookups, lookups);
    const engine = await reopen(database, 8 << 20);
    await engine.loader.load([{ kind: "key", key: bytes(keyOf(5)), revision: undefined }]);
    assert.equal(engine.latest(bytes(keyOf(5)))?.modRevision, 2);
  });
});

describe("Range reads from the disk engine's cache", function () {
  this.timeout(60_000);

  it("serve a page at a past revision without the database if keys were only created or updated since", async () => {
    const { database, engine, driver } = await openFilled(1_500);
    for (const value of ["second", "third"]) await driver.txn(putsOf(300, 400, value));
    await driver.txn(txnOf({ success: [op.put(`${keyOf(350)}-new`, "v")] }));
    await engine.sync();
    const { iterators, lookups } = database;
    const records = Array.from({ length: 500 }, (_, i) => `${keyOf(100 + i)}@2=v`);
    assert.deepEqual(await list(engine, 100, 1_400, 2, 500), { records, count: 1_300 });
    assert.deepEqual([database.iterators, database.lookups], [iterators, lookups]);
  });

  it("serve a long range in time slices without the database", async () => {
    const keyCount = 2 * CACHED_KEYS_MAX + 1;
    const { database, engine } = await openFilled(keyCount);
    const { iterators } = database;
    let isDone = false;
    const reading = list(engine, 0, keyCount, 2, 0).finally(() => (isDone = true));
    await yieldControl();
    assert.equal(isDone, false);
    assert.equal((await reading).records.length, keyCount);
    assert.equal(database.iterators, iterators);
  });

  it("ignore the puts and deletes that happen between two time slices", async () => {
    const keyCount = 2 * CACHED_KEYS_MAX + 1;
    let paused: Promise<void> | undefined;
    const engine = await DiskEngine.open({
      database: new MeteredDatabase({ seed: 1 }),
      cacheSizeBytes: 8 << 20,
      yieldControl: () => paused ?? yieldControl(),
      onFailure: assert.fail,
    });
    const driver = new StoreDriver(engine);
    await driver.txn(putsOf(0, keyCount));
    await engine.sync();
    const last = keyOf(keyCount - 2);
    for (const change of [op.put(last, "changed"), op.put(`${last}-new`, "v"), op.del(last)]) {
      const revision = driver.store.currentRevision;
      const expected = await list(engine, 0, keyCount, revision, 0);
      const resume = Promise.withResolvers<void>();
      paused = resume.promise;
      const reading = list(engine, 0, keyCount, revision, 0);
      paused = undefined;
      await driver.txn(txnOf({ success: [change] }));
      await engine.sync();
      resume.resolve();
      assert.deepEqual(await reading, expected);
    }
  });

  it("serve a repeated list after a restart, but only if all keys fit in the cache", async () => {
    const { database } = await openFilled(1_000);
    for (const [cacheSizeBytes, isCached] of [
      [8 << 20, true],
      [400_000, false],
    ] as const) {
      const engine = await reopen(database, cacheSizeBytes);
      const first = await list(engine, 0, 1_000, 2, 0);
      const { iterators } = database;
      assert.deepEqual(await list(engine, 0, 1_000, 2, 0), first);
      assert.equal(database.iterators === iterators, isCached);
    }
  });

  it("are prepared without keeping the values that a keys-only read has passed in memory", async () => {
    const { database, engine, driver } = await openFilled(400);
    // The 40 MB of old values do not fit in the cache, but the current values do.
    for (const value of ["v".repeat(100_000), "v"]) await driver.txn(putsOf(0, 400, value));
    await engine.sync();
    const heapSizes: number[] = [];
    const getMany = database.getMany.bind(database);
    database.getMany = (keys) => {
      if (database.lookups % 10 === 0) {
        collectGarbage();
        heapSizes.push(process.memoryUsage().heapUsed);
      }
      return getMany(keys);
    };
    const interval = { start: bytes(keyOf(0)), end: bytes(keyOf(400)) };
    await engine.loader.view([{ kind: "range", interval, revision: 3, limit: 0, isKeysOnly: true }]);
    assert.ok(heapSizes.length >= 3);
    const growthBytes = heapSizes.at(-1)! - heapSizes[0]!;
    assert.ok(growthBytes < 8 << 20, `the heap grew by ${growthBytes} bytes`);
  });

  it("match the memory engine during random writes, with cold, partial and complete caches", async () => {
    for (let seed = 1; seed <= Number(process.env["CACHED_RANGE_RUNS"] ?? 12); seed++) {
      const prng = createPrng(seed);
      const pick = (choices: readonly number[]): number => choices[prng.below(choices.length)]!;
      const keyCount = pick([40, 700]);
      const { database } = await openFilled(keyCount, 0, seed);
      const engine = await reopen(database, keyCount * pick([400, 700, 5_000]));
      const memory = new MemoryEngine();
      await new StoreDriver(memory).txn(putsOf(0, keyCount));
      for (let revision = 2; revision < 50; revision++) {
        const from = pick([0, prng.below(keyCount)]);
        const read = [from, keyCount, Math.max(2, revision - prng.below(4)), pick([0, 0, 1, 30])] as const;
        const reading = list(engine, ...read);
        // This write runs during the read. Large values are not cached.
        const key = bytes(keyOf(prng.below(keyCount)));
        const previous = memory.latest(key);
        const tombstone = previous !== undefined && prng.below(4) === 0;
        const record = {
          key,
          modRevision: revision + 1,
          sub: 0,
          lease: 0n,
          tombstone,
          createRevision: tombstone ? 0 : (previous?.createRevision ?? revision + 1),
          version: tombstone ? 0 : (previous?.version ?? 0) + 1,
          value: bytes(tombstone ? "" : `${revision}`.repeat(pick([1, 1, 1_000]))),
        };
        await engine.loader.load([{ kind: "key", key, revision: undefined }]);
        for (const each of [engine, memory]) each.append([record]);
        if (prng.below(2) === 0) await engine.sync();
        assert.deepEqual(await reading, await list(memory, ...read), `seed ${seed}, revision ${revision}`);
      }
    }
  });
});
