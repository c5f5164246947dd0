import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { WatchEvent } from "../../../../src/server/mvcc/types.ts";
import { DiskEngine, keysLoadedMin, MemoryEngine } from "../../../../src/server/storage/index.ts";
import { watchCatchUpLimits } from "../../../../src/server/watch/catch-up.ts";
import { WatchHub } from "../../../../src/server/watch/hub.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { PlainDiskDatabase } from "../storage/disk/plain-disk-database.ts";
import { createRequest } from "../watch/watch-fixture.ts";
import {
  bytes,
  codeOfLater,
  compareOf,
  deleteOf,
  op,
  putOf,
  rangeOf,
  StoreDriver,
  txnOf,
  yieldControl,
} from "./store-fixture.ts";

/** A database that counts lookups of values over 10,000 bytes: in total, and the most in one call. */
class CountingDatabase extends PlainDiskDatabase {
  lookedUp = 0;
  largest = 0;

  override async getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    const values = await super.getMany(keys);
    const count = values.filter((value) => value !== undefined && value.length > 10_000).length;
    this.lookedUp += count;
    this.largest = Math.max(this.largest, count);
    return values;
  }
}

/** Returns a database whose calls take a random number of event-loop iterations. */
function slowDatabase(seed: number): SimDiskDatabase {
  const prng = createPrng(seed);
  const delay = async (): Promise<void> => {
    for (let iterations = prng.below(4); iterations > 0; iterations--) await yieldControl();
  };
  return new SimDiskDatabase({ seed, delay });
}

/**
 * Opens a store on the disk engine. By default it deletes three keys per time slice, and it writes each slice
 * to the database.
 */
async function openStore(
  seed: number,
  database = slowDatabase(seed),
  options: ConstructorParameters<typeof StoreDriver>[1] = { deletesPerSliceMax: 3 },
): Promise<StoreDriver> {
  const engine = await DiskEngine.open({
    database,
    cacheSizeBytes: 65_536,
    partBytesMax: 1,
    yieldControl,
    onFailure: (error) => assert.fail(error),
  });
  return new StoreDriver(engine, options);
}

/** Pauses after each page for long enough that a flush or a compaction batch can finish. */
async function* withPauses<T>(pages: Iterable<T> | AsyncIterable<T>): AsyncGenerator<T> {
  for await (const page of pages) {
    yield page;
    for (let iterations = 0; iterations < 60; iterations++) await yieldControl();
  }
}

const all = rangeOf("\0", { rangeEnd: "\0" });

describe("Store with the disk engine", () => {
  it("produces a consistent snapshot even if a compaction has just started to remove records", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const driver = await openStore(seed);
      const engine = driver.engine as DiskEngine;
      await driver.put(putOf("gone", "deleted before the compaction"));
      await engine.sync();
      await driver.deleteRange(deleteOf("gone"));
      for (let i = 0; i < 50; i++) await driver.put(putOf(`k${i}`));
      driver.store.compact(driver.store.currentRevision);
      for (let iterations = seed % 10; iterations > 0; iterations--) await yieldControl();
      const copy = new StoreDriver(new MemoryEngine());
      const snapshot = driver.store.openSnapshot();
      await copy.restore({ ...snapshot, pages: withPauses(snapshot.pages) });
      snapshot.close();
      const { kvs } = await copy.store.range(rangeOf("gone"));
      assert.deepEqual(kvs, [], `seed ${seed}`);
      assert.equal(copy.store.stats().liveKeys, 50);
      await driver.store.compactionFinished();
      await engine.close();
    }
  });

  it("reads a past revision after a put in the same transaction, on an initially empty store", async () => {
    const request = txnOf({
      success: [
        op.put("a", "new"),
        ...[1, 0].flatMap((revision) => [
          op.range("a", { revision }),
          op.range("a", { rangeEnd: "b", revision }),
          op.range("a", { rangeEnd: "b", revision, limit: 1 }),
          op.range("a", { rangeEnd: "b", revision, countOnly: true }),
        ]),
      ],
    });
    for (const driver of [await openStore(1), new StoreDriver(new MemoryEngine())]) {
      const { responses } = await driver.txn(request);
      const counts = responses.flatMap((each) => (each.case === "range" ? [each.response.count] : []));
      assert.deepEqual(counts, [0, 0, 0, 0, 1, 1, 1, 1]);
    }
  });

  it("yields to the event loop between a transaction's large deletes, without showing readers a partial result", async () => {
    const keys = Array.from({ length: 3_000 }, (_, i) => `k${i + 1_000}`);
    const request = txnOf({ success: ["k1", "k2", "k3"].map((prefix) => op.del(prefix, `${prefix}~`)) });
    for (const isOnDisk of [false, true]) {
      for (const isAwaited of [false, true]) {
        const counts: number[] = [];
        let isDeleting = false;
        const yieldAndCount = async (): Promise<void> => {
          await yieldControl();
          if (isDeleting) counts.push((await driver.store.range({ ...all, countOnly: true })).count);
        };
        const options = { yieldControl: yieldAndCount };
        const driver: StoreDriver = isOnDisk
          ? await openStore(1, slowDatabase(1), options)
          : new StoreDriver(new MemoryEngine(), options);
        await driver.txn(txnOf({ success: keys.map((key) => op.put(key)) }));
        isDeleting = true;
        await driver.txn(request, isAwaited);
        isDeleting = false;
        assert.deepEqual(counts, [3_000, 3_000], `on disk: ${isOnDisk}, awaited: ${isAwaited}`);
        assert.equal((await driver.store.range(all)).count, 0);
      }
    }
  });

  it("hides the progress of a large delete or lease revocation from readers until all keys are deleted", async () => {
    for (const isRevoke of [false, true]) {
      const driver = await openStore(5);
      const { store, leases } = driver;
      leases.grant(1n);
      const keys = Array.from({ length: 300 }, (_, i) => `k${i + 10}`);
      for (const key of keys) await driver.put(putOf(key, key, { lease: 1n }));
      const readState = async (): Promise<unknown> => ({
        all: await store.range(all),
        page: await store.range({ ...all, limit: 3 }),
        counted: await store.range({ ...all, countOnly: true }),
        one: await store.range(rangeOf("k10")),
        txn: await store.readTxn(txnOf({ success: [op.range("k", { rangeEnd: "l" }), op.range("k11")] })),
        last: await store.lastChange(bytes("k10")),
      });
      const before = await readState();
      const notified: unknown[] = [];
      store.onCommit((_, records) => notified.push(records));
      const deleting = isRevoke ? driver.deleteKeys(keys.map(bytes)) : driver.deleteRange(deleteOf("k", "l"));
      let reads = 0;
      while (!store.isWriting) await yieldControl();
      for (; store.isWriting; reads++) {
        const seen = await readState();
        if (store.isWriting) assert.deepEqual(seen, before);
      }
      await deleting;
      assert.ok(reads > 1, `${reads} reads during the delete`);
      assert.deepEqual(notified, [undefined], "listeners must be left to read the records from history");
      assert.deepEqual((await store.range(all)).kvs, []);
      assert.deepEqual(leases.keysOf(1n), []);
      await (driver.engine as DiskEngine).close();
    }
  });

  it("returns the same keys for a range request whether or not it also counts all keys in the range", async () => {
    const driver = await openStore(1);
    for (let i = 0; i < 30; i++) await driver.put(putOf(`k${i % 20}`, `${i}`));
    for (const revision of [0, 15, 25]) {
      for (const limit of [0, 3, 14, 20]) {
        const request = { ...all, revision, limit };
        const [page, counted] = [await driver.store.range(request, false), await driver.store.range(request)];
        assert.deepEqual([page.kvs, page.more], [counted.kvs, counted.more]);
        if (!page.more) assert.equal(page.count, counted.count);
      }
    }
    await (driver.engine as DiskEngine).close();
  });

  it("serves a read-only transaction that lists the keys of one range with different limits", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const driver = await openStore(seed);
      for (let i = 0; i < 8; i++) await driver.put(putOf(`k${i}`));
      const limits = [8, 5, 4, 3, 2, 1];
      const success = limits.map((limit) => op.range("k", { rangeEnd: "l", keysOnly: true, limit }));
      const { responses } = await driver.store.readTxn(txnOf({ success }));
      const counts = responses.map((each) => each.case === "range" && each.response.kvs.length);
      assert.deepEqual(counts, limits, `seed ${seed}`);
      await (driver.engine as DiskEngine).close();
    }
  });

  it("rejects reads that need more value data than the limit (readBytesMax), but allows version comparisons and unsorted keys_only ranges over the same keys", async () => {
    const engine = await DiskEngine.open({
      database: slowDatabase(3),
      cacheSizeBytes: 0,
      readBytesMax: 40_000,
      yieldControl,
      onFailure: (error) => assert.fail(error),
    });
    const driver = new StoreDriver(engine);
    const { store } = driver;
    for (let i = 0; i < 50; i++) await driver.put(putOf(`k${i + 10}`, "x".repeat(1_000)));
    const keysOnly = { ...all, keysOnly: true };
    const keys = await store.range(keysOnly);
    assert.deepEqual([keys.kvs.length, keys.kvs[0]?.value, keys.kvs[0]?.version], [50, "", 1]);
    await assert.rejects(async () => await store.range(all), { code: "responseTooLarge" });
    // Sorting by value needs the values even with keys_only.
    const byValue = { ...keysOnly, sortTarget: 4 };
    await assert.rejects(async () => await store.range(byValue), { code: "responseTooLarge" });
    const one = compareOf("\0", { rangeEnd: bytes("\0"), union: { case: "version", value: 1 } });
    const page = op.range("k", { rangeEnd: "l", limit: 3 });
    const success = [page, op.range("k", { rangeEnd: "l", keysOnly: true })];
    const { succeeded, responses } = await store.readTxn(txnOf({ compare: [one], success }));
    const lengths = responses.map((each) => each.case === "range" && each.response.kvs[0]?.value.length);
    assert.deepEqual([succeeded, ...lengths], [true, 1_000, 0]);
    const value = { ...one, target: 3, union: { case: "value", value: bytes("x") } } as const;
    await assert.rejects(async () => await store.readTxn(txnOf({ compare: [value], success })), {
      code: "responseTooLarge",
    });
    const gets = Array.from({ length: 50 }, (_, i) => op.range(`k${i + 10}`));
    await assert.rejects(async () => await store.readTxn(txnOf({ success: gets })), {
      code: "responseTooLarge",
    });
    assert.equal((await store.readTxn(txnOf({ success: gets.slice(0, 20) }))).responses.length, 20);
    await engine.close();
  });

  it("looks up no large values for HashKV, and loads them in small batches for watchers with prev_kv", async () => {
    const database = new CountingDatabase();
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes: 0,
      partBytesMax: 65_536,
      yieldControl,
      onFailure: (error) => assert.fail(error),
    });
    const driver = new StoreDriver(engine);
    const { store } = driver;
    const keys = Array.from({ length: 200 }, (_, i) => `k${i + 100}`);
    for (const key of keys) await driver.put(putOf(key, "small"));
    for (const key of keys) await driver.put(putOf(key, `${key} ${"x".repeat(20_000)}`));
    const memory = new StoreDriver(new MemoryEngine());
    const snapshot = store.openSnapshot();
    await memory.restore(snapshot);
    snapshot.close();
    store.compact(201);
    memory.store.compact(201);
    await engine.sync();
    database.largest = 0;
    assert.deepEqual(await store.hashKv(0), await memory.store.hashKv(0));
    assert.equal(database.largest, 0, "a hash must look up only the positions of newer versions");

    for (const key of keys) await driver.deleteRange(deleteOf(key));
    await engine.sync();
    database.lookedUp = 0;
    let ahead = 0;
    const clock = new SimClock();
    const catchUp = { ...watchCatchUpLimits, batchBytesMax: 1 };
    const source = store.watchSource;
    const hub = new WatchHub({ source, clock, prng: createPrng(1), progressIntervalMs: 1_000, catchUp });
    const seen: string[] = [];
    const stream = hub.openStream({
      send: ({ events }) => {
        ahead = Math.max(ahead, database.lookedUp - seen.length);
        for (const { event } of events) seen.push(event.prevKv?.value.slice(0, 4) ?? "none");
        return true;
      },
    });
    stream.create(createRequest({ key: bytes("k"), rangeEnd: bytes("l"), startRevision: 402, prevKv: true }));
    for (let iterations = 0; seen.length < keys.length && iterations < 1_000; iterations++) {
      clock.advance(100);
      await yieldControl();
    }
    assert.deepEqual(seen, keys);
    assert.ok(ahead > 1 && ahead <= keysLoadedMin + 1, `${ahead} values at once for a watcher`);
    hub.close();
    await engine.close();
  });

  it("keeps delivering events to a watcher when another watcher that was delaying a compaction is closed", async () => {
    let before = 0;
    for (let seed = 1; seed <= 25; seed++) {
      const driver = await openStore(seed, slowDatabase(seed), { deletesPerSliceMax: 3 });
      const { store, engine } = driver;
      const clock = new SimClock();
      const catchUp = { ...watchCatchUpLimits, pageRecordsMax: 5, intervalMs: 0 };
      const source = store.watchSource;
      const hub = new WatchHub({ source, clock, prng: createPrng(1), progressIntervalMs: 1_000, catchUp });
      store.onCommit(hub.notify);
      const seen: [WatchEvent[], WatchEvent[]] = [[], []];
      const [kept, other] = seen.map((events) =>
        hub.openStream({ send: (delivery) => events.push(...delivery.events) >= 0 }),
      );
      const request = createRequest({ key: bytes("k"), rangeEnd: bytes("l"), prevKv: true });
      for (let i = 0; i < 40; i++) await driver.put(putOf(`k${(i % 20) + 10}`, `${i}`));
      kept?.create(request);
      // This delete is too large to deliver directly. The watcher reads it from history, which is pinned
      // meanwhile.
      await driver.deleteRange(deleteOf("k", "l"));
      for (let i = 0; i < 40; i++) await driver.put(putOf(`k${(i % 20) + 10}`, `${i}`));
      const { currentRevision } = store;
      store.compact(currentRevision);
      other?.create({ ...request, startRevision: currentRevision });
      for (let iterations = seed % 25; iterations > 0; iterations--) {
        clock.advance(1);
        await yieldControl();
      }
      if (seen[0].length === 0) before++;
      kept?.close();
      for (let iterations = 0; iterations < 2_000 && seen[1].length === 0; iterations++) {
        clock.advance(1);
        await yieldControl();
      }
      assert.deepEqual(
        seen[1].map(({ event }) => event.kv.modRevision),
        [currentRevision],
        `seed ${seed}`,
      );
      await store.compactionFinished();
      hub.close();
      await (engine as DiskEngine).close();
    }
    assert.ok(before > 5, `only ${before} watchers closed before receiving an event`);
  });

  it("recovers the previous state after a crash during a large delete, and can repeat the delete", async () => {
    let interrupted = 0;
    for (let seed = 1; seed <= 60; seed++) {
      const database = slowDatabase(seed);
      const driver = await openStore(seed, database);
      driver.leases.grant(1n);
      for (let i = 0; i < 30; i++)
        await driver.put(putOf(`k${i % 20}`, `${i}`, { lease: i % 3 === 0 ? 1n : 0n }));
      await (driver.engine as DiskEngine).sync();
      const before = await driver.records();
      const { kvs } = await driver.store.range(all);
      void driver.deleteRange(deleteOf("k", "l"));
      for (let iterations = seed; iterations > 0; iterations--) await yieldControl();
      const isOver = driver.store.currentRevision > 31;
      // A second crash during the rollback must not change the result.
      const opening = database.reboot("torn", { seed, crashAt: 1 + (seed % 7) });
      await Promise.race([openStore(seed, opening), opening.crashed]);
      const found = opening.reboot("torn", { seed });
      const again = await openStore(seed, found);
      const records = await again.records();
      if (!isOver || records.length === before.length) {
        interrupted++;
        assert.deepEqual(records, before, `seed ${seed}`);
        const attached = kvs.filter(({ lease }) => lease === 1n).map(({ key }) => ({ lease: 1n, key }));
        assert.deepEqual((again.engine as DiskEngine).recovered.attachments, attached);
        again.store.recover({ currentRevision: 31, compactRevision: -1, finishedCompactRevision: -1 });
        again.leases.grant(1n);
        for (const { key } of attached) again.leases.attach(1n, key);
        assert.deepEqual((await again.store.range(all)).kvs, kvs);
        assert.equal((await again.deleteRange(deleteOf("k", "l"))).deleted, 20);
        assert.equal(again.store.stats().liveKeys, 0);
      }
      await (again.engine as DiskEngine).close();
    }
    assert.ok(interrupted > 20, `only ${interrupted} crashes interrupted the delete`);
  });

  for (const isWrite of [false, true]) {
    it(`rejects a ${isWrite ? "write" : "read-only"} transaction that reads a compacted revision while the compaction is still running`, async () => {
      for (let seed = 1; seed <= 5; seed++) {
        const driver = await openStore(seed);
        for (let i = 0; i < 300; i++) await driver.put(putOf(`k${i % 100}`, `${i}`));
        const historical = op.range("k", { rangeEnd: "l", revision: 120 });
        const request = txnOf({ success: isWrite ? [op.put("x"), historical] : [historical] });
        driver.store.compact(driver.store.currentRevision);
        let isRemoved = false;
        const removing = driver.store.compactionFinished().then(() => {
          isRemoved = true;
        });
        while (!isRemoved) {
          const run = () => (isWrite ? driver.txn(request) : driver.store.readTxn(request));
          assert.equal(await codeOfLater(run), "compacted", `seed ${seed}`);
          await yieldControl();
        }
        await removing;
      }
    });
  }

  it("accepts writes while a compaction waits for a long read of a past revision", async () => {
    const readEnds = Promise.withResolvers<void>();
    let isReadBeginning = false;
    const delay = async (operation: string): Promise<void> => {
      if (operation !== "next" || !isReadBeginning) return;
      isReadBeginning = false;
      await readEnds.promise;
    };
    const driver = await openStore(1, new SimDiskDatabase({ seed: 1, delay }));
    const engine = driver.engine as DiskEngine;
    for (let i = 0; i < 20; i++) await driver.put(putOf(`k${i % 10}`, `${i}`));
    await engine.sync();
    isReadBeginning = true;
    const reading = driver.store.range(rangeOf("k", { rangeEnd: "l", revision: 12, countOnly: true }));
    driver.store.compact(driver.store.currentRevision);
    for (let iterations = 0; iterations < 20; iterations++) await yieldControl();
    assert.equal(isReadBeginning, false, "the read must be in flight");
    await driver.put(putOf("new"));
    let isWritten = false;
    const writing = engine.sync().then(() => {
      isWritten = true;
    });
    for (let iterations = 0; iterations < 200 && !isWritten; iterations++) await yieldControl();
    const wasWritten = isWritten;
    const { records } = engine.stats();
    readEnds.resolve();
    assert.equal((await reading).count, 10);
    await writing;
    assert.ok(wasWritten, "the write must complete before the read ends");
    await driver.store.compactionFinished();
    assert.deepEqual(
      [records, engine.stats().records],
      [21, 11],
      "records must be removed only after the read has ended",
    );
    await engine.close();
  });
});
