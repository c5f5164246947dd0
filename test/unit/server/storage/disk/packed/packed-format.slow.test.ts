import assert from "node:assert/strict";
import { createPrng, type Prng } from "../../../../../../src/lib/prng.ts";
import { viewOf } from "../../../../../../src/server/mvcc/index.ts";
import type { DiskDatabase } from "../../../../../../src/server/storage/disk/database.ts";
import { DiskLayout, LARGE_VALUE_BYTES, space } from "../../../../../../src/server/storage/disk/layout.ts";
import type { DiskEngine, VersionedRecord } from "../../../../../../src/server/storage/index.ts";
import { keyOf, openMetered, putsOf } from "../../../mvcc/history-fixture.ts";
import { bytes, deleteOf, putOf, rangeOf, type StoreDriver } from "../../../mvcc/store-fixture.ts";

const KEYS = 160;
const large = "v".repeat(LARGE_VALUE_BYTES);
const layout = new DiskLayout(1);

/** Returns the entries of all key spaces that hold records or indexes of records. */
async function entriesOf(database: DiskDatabase) {
  const entries = [];
  for (const name of [space.newest, space.records, space.oldVersions, space.garbage]) {
    const iterator = database.iterate({ start: layout.start(name), end: layout.end(name) });
    entries.push(...(await iterator.next(Number.MAX_SAFE_INTEGER)));
    await iterator.close();
  }
  return entries;
}

async function copiesOf(database: DiskDatabase, text: string): Promise<number> {
  return (await entriesOf(database)).filter(({ value }) => value.includes(text)).length;
}

/** Returns a random operation that can be run on several stores. */
function randomStep(prng: Prng): (driver: StoreDriver) => Promise<unknown> {
  const from = prng.below(KEYS / 2);
  const to = from + 1 + prng.below(KEYS - from);
  const [kind, back] = [prng.below(8), prng.below(3)];
  if (kind < 3) return (driver) => driver.txn(putsOf(from, to, `v${to}`));
  if (kind === 3) return (driver) => driver.txn(putsOf(to, to + 3, `${large}${from}`));
  if (kind < 7) return (driver) => driver.deleteRange(deleteOf(keyOf(from), keyOf(to + 3)));
  return async ({ store }) => {
    const revision = store.currentRevision - back;
    if (revision > Math.max(0, store.compactRevision)) store.compact(revision);
    await store.compactionFinished();
  };
}

/** Returns what each kind of read finds in the last revisions of a store. */
async function readsOf({ store, engine }: StoreDriver, pageRecords: number): Promise<unknown[]> {
  const from = Math.max(1, store.compactRevision, store.currentRevision - 2);
  const found: unknown[] = [store.stats(), await store.hashKv(0)];
  for (let revision = from; revision <= store.currentRevision; revision++) {
    for (const options of [{}, { limit: 7 }, { countOnly: true }, { keysOnly: true }])
      found.push(await store.range(rangeOf("k", { ...options, rangeEnd: "l", revision })));
    for (let key = revision % 9; key < KEYS; key += 9)
      found.push(await store.changeAt(bytes(keyOf(key)), revision));
  }
  const cursor = engine.records(from, store.currentRevision);
  for (let page = await cursor.next(pageRecords); page.length > 0; page = await cursor.next(pageRecords)) {
    assert.ok(page.length <= pageRecords);
    found.push(...page);
  }
  cursor.close();
  return found;
}

describe("The packed format of the disk engine", function () {
  this.timeout(120_000);

  it("serves the same reads as the memory engine", async () => {
    for (let seed = 1; seed <= Number(process.env["PACKED_FORMAT_RUNS"] ?? 3); seed++) {
      const prng = createPrng(seed);
      const memory = await openMetered("memory");
      const { driver, database, flush } = await openMetered("disk", seed, seed % 2 === 0 ? 5_000 : 1 << 22);
      for (let step = 0; step < 25; step++) {
        const run = step === 0 ? (each: StoreDriver) => each.txn(putsOf(0, KEYS)) : randomStep(prng);
        await run(memory.driver);
        await run(driver);
        if (prng.below(4) > 0) await flush();
        const pageRecords = 1 + prng.below(70);
        assert.deepEqual(
          await readsOf(driver, pageRecords),
          await readsOf(memory.driver, pageRecords),
          `seed ${seed}, step ${step}`,
        );
      }
      await driver.deleteRange(deleteOf("k", "l"));
      await driver.put(putOf("last"));
      driver.store.compact(driver.store.currentRevision);
      await driver.store.compactionFinished();
      assert.equal((await entriesOf(database)).length, 2, `seed ${seed}: only the last put may remain`);
    }
  });

  it("stores a large value once", async () => {
    const { driver, database, flush } = await openMetered("disk");
    await driver.put(putOf("k", large));
    await flush();
    assert.equal(await copiesOf(database, large), 1);
  });

  it("adds about one entry for each key of a large delete", async () => {
    const { driver, database, flush } = await openMetered("disk");
    await driver.txn(putsOf(0, 320));
    await driver.deleteRange(deleteOf("k", "l"));
    await flush();
    // Each put has an entry in R and one in P, and each of the ten blocks has three entries.
    assert.equal((await entriesOf(database)).length, 2 * 320 + 3 * 10);
  });

  it("finds the values that a large delete removed without an iterator", async () => {
    const { driver, database, flush } = await openMetered("disk");
    await driver.txn(putsOf(0, 100, "old"));
    await driver.deleteRange(deleteOf("k", "l"));
    await flush();
    const records = await driver.records();
    const { iterators } = database;
    const { view } = await viewOf(driver.engine.loader!, records.slice(100), () => 2);
    const found = records.slice(100).map(({ key }): VersionedRecord | undefined => view!.at(key, 2));
    assert.deepEqual(found, records.slice(0, 100));
    assert.equal(database.iterators, iterators);
  });

  it("does not report corruption if a compaction removes a replaced large value during a list at a past revision", async () => {
    const { driver, database, flush } = await openMetered("disk");
    const engine = driver.engine as DiskEngine;
    await driver.put(putOf("a", "v"));
    await driver.put(putOf("z", large));
    await flush();
    await driver.put(putOf("z", "small"));
    await driver.deleteRange(deleteOf("a"));
    const compacted = Promise.withResolvers<void>();
    const { iterate } = database;
    database.iterate = (bounds) => {
      const iterator = iterate.call(database, bounds);
      return {
        next: (...sizes) => compacted.promise.then(() => iterator.next(...sizes)),
        close: () => iterator.close(),
      };
    };
    const interval = { start: bytes("a"), end: bytes("zz") };
    const view = engine.loader.view([{ kind: "range", interval, revision: 4, limit: 0 }]);
    database.iterate = iterate;
    while (!(await engine.compactStep(4, 200)));
    compacted.resolve();
    assert.deepEqual(
      (await view).range(interval, 4, 0).records.map(({ value }) => value),
      ["v", "small"],
    );
  });

  it("does not report corruption if a version that a block deleted is read after its compaction", async () => {
    const { driver } = await openMetered("disk");
    await driver.txn(putsOf(0, 32));
    await driver.deleteRange(deleteOf("k", "l"));
    driver.store.compact(3);
    await driver.store.compactionFinished();
    const key = bytes(keyOf(5));
    assert.equal(
      (await driver.engine.loader!.view([{ kind: "key", key, revision: 2 }])).at(key, 2),
      undefined,
    );
  });
});
