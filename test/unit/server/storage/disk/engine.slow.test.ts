import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { type ByteString, OPEN_END } from "../../../../../src/lib/bytes.ts";
import { createPrng, type Prng } from "../../../../../src/lib/prng.ts";
import { DiskEngine } from "../../../../../src/server/storage/disk/engine.ts";
import { rootKey } from "../../../../../src/server/storage/disk/layout.ts";
import { type EngineUnderTest, put, tombstone } from "../../../../contract/engine-fixture.ts";
import { engineSuite } from "../../../../contract/engine-suite.ts";
import { SimDiskDatabase } from "../../../../simulation/environment/disk-database.ts";
import { open, openWith } from "./disk-engine-fixture.ts";
import { PlainDiskDatabase } from "./plain-disk-database.ts";

/**
 * Returns a database whose calls take a random number of event-loop iterations, fewer than `iterationsMax`.
 */
function slowDatabase(prng: Prng, iterationsMax: number): PlainDiskDatabase {
  return new PlainDiskDatabase(async () => {
    for (let i = prng.below(iterationsMax); i > 0; i--) await nextIteration();
  });
}

/** Returns an engine that flushes after about half of its appends, on a database with random delays. */
async function flushingEngine(seed: number): Promise<EngineUnderTest> {
  const prng = createPrng(seed);
  const database = slowDatabase(prng, 3);
  const engine = await open(database);
  const { append } = engine;
  engine.append = (records) => {
    append.call(engine, records);
    if (prng.below(2) === 0) engine.flushSoon();
  };
  return { engine, close: () => engine.close() };
}

/** Returns an engine that does not flush until it is closed, so that all records stay in layers. */
async function unflushedEngine(): Promise<EngineUnderTest> {
  const engine = await open(new PlainDiskDatabase());
  return { engine, close: () => engine.close() };
}

/**
 * Returns an engine with `total` keys, a third of them deleted. Half of the deletions are in the database and
 * half in a layer.
 */
async function manyKeys(total: number) {
  const engine = await open(new PlainDiskDatabase());
  const keyAt = (i: number): ByteString => put(`k${String(i).padStart(5, "0")}`, 1, 0).key;
  const load = () =>
    engine.loader.load(
      Array.from({ length: total }, (_, i) => ({ kind: "key", key: keyAt(i), revision: undefined })),
    );
  await load();
  let revision = 1;
  const remove = (start: number): void => {
    for (let i = start; i < total; i += 6) engine.append([tombstone(keyAt(i), ++revision, 0)]);
  };
  for (let i = 0; i < total; i++) engine.append([put(keyAt(i), ++revision, 0)]);
  remove(0);
  await engine.sync();
  await load();
  remove(3);
  const alive = Array.from({ length: total }, (_, i) => keyAt(i)).filter((_, i) => i % 3 !== 0);
  return { keyAt, alive, engine };
}

engineSuite("DiskEngine with frequent flushes", () => flushingEngine(7));
engineSuite("DiskEngine without flushes", unflushedEngine);

describe("DiskEngine", () => {
  it("recovers synced records, key counts, the state machine's metadata and the keys' leases after a restart", async () => {
    const database = new PlainDiskDatabase();
    const first = await open(database);
    assert.equal(first.recovered.meta, undefined);
    await first.loader.load([]);
    const keys = Array.from({ length: 5_000 }, (_, i) => put(`k${String(i).padStart(5, "0")}`, 2 + i, 0));
    await first.loader.load(keys.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    for (const record of keys) first.append([{ ...record, lease: record.modRevision === 4 ? 9n : 0n }]);
    first.append([tombstone("k00000", 6_000, 0)]);
    first.setCheckpointSource(() => ({
      meta: Buffer.from("as of 6000"),
      changes: [{ name: Buffer.from("n"), value: Buffer.from("v") }],
    }));
    await first.sync();
    const stats = first.stats();
    assert.equal(first.storedBytes(), database.sizeBytes());
    const { sizeBytes } = database;
    database.sizeBytes = () => assert.fail("stats() runs on every write and must not query the database");
    first.stats();
    database.sizeBytes = sizeBytes;
    const second = await open(database);
    assert.deepEqual(second.stats(), stats);
    assert.equal(second.recovered.meta?.toString(), "as of 6000");
    assert.deepEqual(
      second.recovered.side.map(({ name, value }) => [name.toString(), value.toString()]),
      [["n", "v"]],
    );
    assert.deepEqual(second.recovered.attachments, [{ lease: 9n, key: "k00002" }]);
    const interval = { start: put("k00100", 1, 0).key, end: put("k04100", 1, 0).key };
    const view = await second.loader.view([{ kind: "range", interval, revision: undefined, limit: 3 }]);
    const read = view.range(interval, 6_000, 3);
    assert.equal(read.count, 4_000);
    assert.deepEqual(
      read.records.map(({ key }) => key),
      ["k00100", "k00101", "k00102"],
    );
    await second.close();
    assert.equal(database.openIterators, 0);
  });

  it("returns a record read from disk with the same properties, in the same order, as when it was written", async () => {
    const database = new PlainDiskDatabase();
    const record = put("k", 5, 0, "v");
    await (await openWith(database, record)).close();
    const engine = await open(database);
    const view = await engine.loader.view([{ kind: "key", key: record.key, revision: undefined }]);
    const read = [view.latest(record.key), ...(await engine.records(0, 9).next(1))];
    assert.deepEqual(read, [record, record]);
    for (const each of read) assert.deepEqual(Object.keys(each ?? {}), Object.keys(record));
    await engine.close();
  });

  it("stores its own metadata in the database as JSON with format version 4", async () => {
    const database = new PlainDiskDatabase();
    const engine = await openWith(database, put("k", 5, 1, "v"));
    const [bytes] = await database.getMany([rootKey]);
    const { side, ...root } = JSON.parse(String(bytes));
    const { sizeBytes, sizeInUseBytes } = engine.stats();
    const last = { main: 5, sub: 1 };
    assert.deepEqual(root, { format: 4, generation: 1, records: 1, sizeBytes, sizeInUseBytes, last });
    assert.equal(typeof side, "string");
    await engine.close();
  });

  it("fails to open if a field of its stored metadata is missing or has the wrong type", async () => {
    const database = new PlainDiskDatabase();
    await (await openWith(database, put("k", 5, 1, "v"))).close();
    const [bytes] = await database.getMany([rootKey]);
    const root = JSON.parse(String(bytes));
    const writeRoot = (value: unknown) =>
      database.write([{ key: rootKey, value: Buffer.from(JSON.stringify(value)) }]);
    for (const name of Object.keys(root).filter((each) => each !== "format")) {
      for (const wrong of [undefined, null, {}, "1.5", -0.5]) {
        if (name === "side" && typeof wrong === "string") continue;
        await writeRoot({ ...root, [name]: wrong });
        await assert.rejects(
          open(database),
          /database is corrupt: the database's main metadata record/,
          `${name}: ${wrong}`,
        );
      }
    }
    for (const other of [{ ...root, format: undefined }, null, 1, "root", [], {}]) {
      await writeRoot(other);
      await assert.rejects(
        open(database),
        /database is corrupt: the database's main metadata record/,
        JSON.stringify(other),
      );
    }
    await writeRoot(root);
    await (await open(database)).close();
  });

  it("returns the correct keys and total count for limited ranges that span the database and unflushed writes", async () => {
    const prng = createPrng(5);
    const total = 3_000;
    const { keyAt, alive, engine } = await manyKeys(total);
    const revision = engine.stats().records + 1;
    for (let run = 0; run < 300; run++) {
      const from = prng.below(total);
      const to = prng.below(3) === 0 ? undefined : from + 1 + prng.below(total - from);
      const limit = 1 + prng.below(prng.below(2) === 0 ? 20 : 1_500);
      const interval = { start: keyAt(from), end: to === undefined ? OPEN_END : keyAt(to) };
      const view = await engine.loader.view([{ kind: "range", interval, revision: undefined, limit }]);
      const read = view.range(interval, revision, limit);
      const expected = alive.filter(
        (key) => key >= interval.start && (to === undefined || key < interval.end),
      );
      const context = `keys ${from} to ${to}, limit ${limit}`;
      assert.equal(read.count, expected.length, context);
      assert.deepEqual(
        read.records.map(({ key }) => key),
        expected.slice(0, limit),
        context,
      );
    }
    await engine.close();
  });

  it("returns a key as it was when the read began, even if it is deleted before the lookup completes", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const prng = createPrng(seed);
      const database = slowDatabase(prng, 6);
      const engine = await open(database, undefined, 0);
      const { key } = put("a", 2, 0);
      const readSet = [{ kind: "key", key, revision: undefined }] as const;
      await engine.loader.load(readSet);
      engine.append([put("a", 2, 0)]);
      await engine.sync();
      await engine.loader.load(readSet);
      const reading = engine.loader.view(readSet);
      engine.append([tombstone("a", 3, 0)]);
      await engine.sync();
      assert.equal((await reading).latest(key)?.modRevision, 2, `seed ${seed}`);
      await engine.close();
    }
  });

  it("reads a deleted key as missing while a compaction removes its tombstone", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const prng = createPrng(seed);
      const database = slowDatabase(prng, 4);
      const engine = await open(database);
      const { key } = put("a", 2, 0);
      await engine.loader.load([
        { kind: "key", key, revision: undefined },
        { kind: "key", key: put("b", 4, 0).key, revision: undefined },
      ]);
      engine.append([put("a", 2, 0)]);
      engine.append([tombstone("a", 3, 0)]);
      engine.append([put("b", 4, 0)]);
      await engine.sync();
      const [view] = await Promise.all([
        engine.loader.view([{ kind: "key", key, revision: 4 }]),
        (async () => {
          while (!(await engine.compactStep(4, 100)));
        })(),
      ]);
      assert.equal(view.at(key, 4), undefined, `seed ${seed}`);
      await engine.close();
    }
  });

  it("misses no record when the history is read while records are being flushed to disk", async () => {
    const last = 40;
    for (let seed = 1; seed <= 60; seed++) {
      const prng = createPrng(seed);
      const database = slowDatabase(prng, 6);
      const engine = await open(database);
      const write = async (): Promise<void> => {
        for (let modRevision = 2; modRevision <= last; modRevision++) {
          const record = put(`k${modRevision}`, modRevision, 0);
          await engine.loader.load([{ kind: "key", key: record.key, revision: undefined }]);
          engine.append([record]);
          engine.flushSoon();
          for (let i = prng.below(6); i > 0; i--) await nextIteration();
        }
      };
      const cursor = engine.records(0, last);
      const read = async (): Promise<void> => {
        const seen: number[] = [];
        while (seen.at(-1) !== last) {
          for (const { modRevision } of await cursor.next(10)) seen.push(modRevision);
          assert.deepEqual(
            seen,
            Array.from(seen, (_, i) => 2 + i),
            `seed ${seed}`,
          );
          await nextIteration();
        }
      };
      await Promise.all([write(), read()]);
      cursor.close();
      await engine.close();
      assert.equal(database.openIterators, 0);
    }
  });

  it("finishes reads in flight before closing, and rejects new reads", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const prng = createPrng(seed);
      const database = slowDatabase(prng, 4);
      const engine = await open(database);
      const { key } = put("a", 2, 0);
      await engine.loader.load([{ kind: "key", key, revision: undefined }]);
      engine.append([put("a", 2, 0)]);
      engine.append([put("a", 3, 0)]);
      await engine.sync();
      const cursor = engine.records(0, 3);
      const reading = engine.loader.view([{ kind: "key", key, revision: 2 }]);
      const closing = engine.close();
      assert.equal((await reading).at(key, 2)?.modRevision, 2, `seed ${seed}`);
      await closing;
      await assert.rejects(engine.loader.view([{ kind: "key", key, revision: 2 }]), { code: "stopped" });
      await assert.rejects(
        async () => await cursor.next(10),
        { code: "stopped" },
        "a cursor must fail rather than appear to have reached the end",
      );
      const next = cursor.next(10);
      assert.ok(next instanceof Promise, "the cursor must reject rather than throw synchronously");
      await assert.rejects(next, { code: "stopped" });
    }
  });

  it("discards an uncommitted snapshot restore on restart and keeps the old contents", async () => {
    const database = new PlainDiskDatabase();
    const first = await open(database);
    await first.loader.load([{ kind: "key", key: put("a", 2, 0).key, revision: undefined }]);
    first.append([put("a", 2, 0)]);
    first.setCheckpointSource(() => ({ meta: Buffer.from("old"), changes: [] }));
    await first.sync();
    const pairs = database.sizeBytes();
    const replacement = first.beginReplacement();
    await replacement.append([put("b", 2, 0), put("c", 3, 0)]);
    await replacement.prepare(nextIteration);
    assert.ok(database.sizeBytes() > pairs);
    const second = await open(database);
    assert.equal(database.sizeBytes(), pairs);
    assert.equal(second.stats().liveKeys, 1);
    assert.equal(second.recovered.meta?.toString(), "old");
  });

  it("has only the restored contents after a committed snapshot restore and a restart", async () => {
    const database = new PlainDiskDatabase();
    const first = await open(database);
    const records = Array.from({ length: 1_000 }, (_, i) => put(`old${i}`, 2 + i, 0));
    await first.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    for (const record of records) first.append([record]);
    await first.sync();
    const replacement = first.beginReplacement();
    await replacement.append([put("b", 2, 0), put("b", 3, 0), put("c", 4, 0)]);
    await replacement.prepare(nextIteration);
    first.setCheckpointSource(() => ({ meta: Buffer.from("new"), changes: [] }));
    replacement.commit();
    assert.equal(first.stats().liveKeys, 2);
    await first.close();
    assert.ok(database.sizeBytes() < 20, `${database.sizeBytes()} entries`);
    const second = await open(database);
    assert.equal(second.recovered.meta?.toString(), "new");
    assert.deepEqual([second.stats().liveKeys, second.stats().records], [2, 3]);
  });

  it("returns the old data to a read that began before a snapshot was restored", async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const database = slowDatabase(createPrng(seed), 6);
      const engine = await open(database, undefined, 0);
      const records = Array.from({ length: 20 }, (_, i) => put(`k${i % 10}`, 2 + i, 0));
      await engine.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
      for (const record of records) engine.append([record]);
      await engine.sync();
      const replacement = engine.beginReplacement();
      await replacement.append([put("new", 30, 0)]);
      await replacement.prepare(nextIteration);
      const { key } = put("k3", 5, 0);
      const interval = { start: put("k", 1, 0).key, end: OPEN_END };
      const reading = engine.loader.view([
        { kind: "key", key, revision: undefined },
        { kind: "key", key, revision: 11 },
        { kind: "range", interval, revision: 11, limit: 0 },
      ]);
      for (let iterations = seed % 8; iterations > 0; iterations--) await nextIteration();
      replacement.commit();
      engine.flushSoon();
      const view = await reading;
      assert.equal(view.latest(key)?.modRevision, 15, `seed ${seed}`);
      assert.equal(view.at(key, 11)?.modRevision, 5, `seed ${seed}`);
      assert.equal(view.range(interval, 11, 0).count, 10, `seed ${seed}`);
      await engine.close();
      assert.ok(database.sizeBytes() < 12, `${database.sizeBytes()} entries`);
    }
  });

  it("has either all the old or all the restored contents after a crash during a restore", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const database = new SimDiskDatabase({ seed });
      const engine = await openWith(database, put("old", 2, 0));
      const replacement = engine.beginReplacement();
      await replacement.append([put("new", 3, 0)]);
      await replacement.prepare(nextIteration);
      replacement.commit();
      engine.append([put("new", 4, 0)]);
      engine.flushSoon();
      for (let iterations = seed % 10; iterations > 0; iterations--) await nextIteration();
      const found = await open(database.reboot("torn", { seed }));
      const records = await found.records(0, 9).next(9);
      assert.match(records.map(({ key }) => key).join(), /^(old|new,new)$/, `seed ${seed}`);
      await found.close();
    }
  });

  it("reads large values from disk in small batches when a range is read at an old revision", async () => {
    const database = new PlainDiskDatabase();
    const engine = await open(database);
    const keys = Array.from({ length: 60 }, (_, i) => `k${i + 10}`);
    const records = [0, 1].flatMap((round) =>
      keys.map((key, i) => ({
        ...put(key, 2 + i + 60 * round, 0),
        value: "v".repeat(100_000) as ByteString,
      })),
    );
    for (const record of records) {
      await engine.loader.load([{ kind: "key", key: record.key, revision: undefined }]);
      engine.append([record]);
    }
    await engine.sync();
    let largestBatch = 0;
    const getMany = database.getMany.bind(database);
    database.getMany = (places) => {
      largestBatch = Math.max(largestBatch, places.length);
      return getMany(places);
    };
    const interval = { start: put("k", 1, 0).key, end: OPEN_END };
    const view = await engine.loader.view([{ kind: "range", interval, revision: 61, limit: 0 }]);
    assert.deepEqual(view.range(interval, 61, 0).records, records.slice(0, 60));
    assert.ok(largestBatch <= 16, `${largestBatch} records at once`);
    await engine.close();
  });

  it("limits a page of range results to about a megabyte if the values are large", async () => {
    const engine = await open(new PlainDiskDatabase());
    const value = "x".repeat(400_000) as ByteString;
    const records = Array.from({ length: 8 }, (_, i) => ({ ...put(`k${i}`, 2 + i, 0), value }));
    await engine.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    engine.append(records);
    const interval = { start: put("k", 1, 0).key, end: OPEN_END };
    await engine.loader.load([{ kind: "page", interval, revision: undefined, limit: 100 }]);
    const { records: page, isLast } = engine.page(interval);
    assert.deepEqual([page.length, isLast], [3, false]);
    await engine.close();
  });

  it("rejects a read that exceeds readBytesMax, and serves the next read", async () => {
    const engine = await DiskEngine.open({
      database: new PlainDiskDatabase(),
      cacheSizeBytes: 0,
      readBytesMax: 10_000,
      yieldControl: nextIteration,
      onFailure: (error) => assert.fail(error),
    });
    const records = Array.from({ length: 20 }, (_, i) => put(`k${i + 10}`, 2 + i, 0, "x".repeat(1_000)));
    await engine.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    for (const record of records) engine.append([record]);
    await engine.sync();
    const prefetch = {
      kind: "range",
      interval: { start: OPEN_END, end: OPEN_END },
      revision: undefined,
    } as const;
    await assert.rejects(engine.loader.view([{ ...prefetch, limit: 0 }]), { code: "responseTooLarge" });
    const view = await engine.loader.view([{ ...prefetch, limit: 5 }]);
    assert.equal(view.range(prefetch.interval, 21, 5).count, 20);
    await engine.close();
  });

  it("keeps each write batch small (under a quarter of readBytesMax) even if the database is slow", async () => {
    const readBytesMax = 160_000;
    const database = new PlainDiskDatabase();
    const write = database.write.bind(database);
    let writeBytesMax = 0;
    database.write = async (operations, ...rest) => {
      const sizeBytes = operations.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
      writeBytesMax = Math.max(writeBytesMax, sizeBytes);
      await nextIteration();
      await write(operations, ...rest);
    };
    const onFailure = (error: Error) => assert.fail(error);
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes: 0,
      readBytesMax,
      yieldControl: nextIteration,
      onFailure,
    });
    for (let i = 0; i < 100; i++) {
      const record = put(`k${i}`, 2 + i, 0, "x".repeat(2_000));
      await engine.loader.load([{ kind: "key", key: record.key, revision: undefined }]);
      engine.append([record]);
    }
    await engine.close();
    assert.ok(writeBytesMax > 0 && writeBytesMax < readBytesMax / 4, `a write had ${writeBytesMax} bytes`);
  });

  it("reports a failed write once, and rejects later syncs and reads", async () => {
    const failures: Error[] = [];
    const database = new PlainDiskDatabase();
    const engine = await open(database, (error) => failures.push(error));
    await engine.loader.load([{ kind: "key", key: put("a", 2, 0).key, revision: undefined }]);
    engine.append([put("a", 2, 0)]);
    database.write = () => Promise.reject(new Error("EIO"));
    await assert.rejects(engine.sync(), /EIO/);
    await assert.rejects(engine.sync(), /EIO/);
    await assert.rejects(engine.loader.view([]), /EIO/);
    assert.equal(failures.length, 1);
    await engine.close();
  });
});
