import assert from "node:assert/strict";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { viewOf, type WatchEvent } from "../../../../../src/server/mvcc/index.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/index.ts";
import { watchCatchUpLimits } from "../../../../../src/server/watch/catch-up.ts";
import { WatchHub } from "../../../../../src/server/watch/hub.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { asSeen } from "../../mvcc/as-seen.ts";
import { keyOf, openMetered, putsOf, randomWrite } from "../../mvcc/history-fixture.ts";
import { NaiveStore } from "../../mvcc/naive-store.ts";
import { bytes, type StoreDriver, yieldControl } from "../../mvcc/store-fixture.ts";
import { createRequest } from "../../watch/watch-fixture.ts";

/** Loads the previous value of each record, as a watcher with `prev_kv` does while it catches up. */
async function previousOf({ engine }: StoreDriver, records: readonly VersionedRecord[]) {
  const found: (VersionedRecord | undefined)[] = [];
  while (found.length < records.length) {
    const page = records.slice(found.length, found.length + 256);
    const { view, count } = await viewOf(engine.loader!, page, ({ modRevision }) => modRevision - 1);
    for (const { key, modRevision } of page.slice(0, count)) found.push(view!.at(key, modRevision - 1));
  }
  return found;
}

describe("Previous values (prev_kv) for watch events on the disk engine", function () {
  this.timeout(120_000);

  it("match a simple reference store during random writes, flushes and compactions", async () => {
    for (let seed = 1; seed <= Number(process.env["PREVIOUS_VALUE_RUNS"] ?? 10); seed++) {
      const prng = createPrng(seed);
      const { driver, flush } = await openMetered("disk", seed, 5_000);
      const naive = new NaiveStore();
      for (let step = 0; step < 30; step++) {
        const write = randomWrite(prng, 40);
        await driver.txn(write);
        naive.txn(write);
        const flushing = prng.below(2) === 0 ? flush() : undefined;
        const revision = naive.currentRevision - prng.below(5);
        if (prng.below(8) === 0 && revision > Math.max(0, naive.compactRevision))
          for (const store of [naive, driver.store]) store.compact(revision);
        // Start anywhere, so that a page can begin with the second change to a key in one revision.
        const readable = (await driver.records()).filter(
          ({ modRevision }) => modRevision > naive.compactRevision,
        );
        const records = readable.slice(prng.below(readable.length + 1));
        const expected = records.map(({ key, modRevision }) => naive.states[modRevision - 1]!.get(key));
        assert.deepEqual(asSeen(await previousOf(driver, records)), expected, `seed ${seed}, step ${step}`);
        await flushing;
      }
    }
  });

  it("take two database lookups each and no iterator, however many versions the keys have", async () => {
    const { driver, database, flush, visitsOf } = await openMetered("disk");
    for (let version = 1; version <= 4; version++) await driver.txn(putsOf(0, 300, `v${version}`));
    await flush();
    const records = (await driver.records()).slice(300);
    const { iterators } = database;
    assert.equal(await visitsOf(() => previousOf(driver, records)), 2 * records.length);
    assert.equal(database.iterators, iterators);
  });

  it("take two database calls for a page of events", async () => {
    const { driver, database, flush } = await openMetered("disk");
    for (const value of ["old", "new"]) await driver.txn(putsOf(0, 256, value));
    await flush();
    const records = (await driver.records()).slice(256);
    const { lookups } = database;
    await previousOf(driver, records);
    assert.equal(database.lookups, lookups + 2);
  });

  it("are not read beyond the memory limit of one load", async () => {
    const { driver, flush, visitsOf } = await openMetered("disk", 1, 100_000);
    for (const value of ["v".repeat(10_000), "new"]) await driver.txn(putsOf(0, 100, value));
    await flush();
    const records = (await driver.records()).slice(100);
    const visits = await visitsOf(async () => {
      const { count } = await viewOf(driver.engine.loader!, records, () => 2);
      // The 39th record of 10,263 bytes exceeds the limit of 400,000 bytes.
      assert.equal(count, 39);
    });
    assert.equal(visits, 100 + 39);
  });

  it("are loaded only for the watched keys while a watcher catches up", async () => {
    const { driver, flush, visitsOf } = await openMetered("disk");
    for (const value of ["old", "new"]) await driver.txn(putsOf(0, 300, value));
    await flush();
    const clock = new SimClock();
    const source = driver.store.watchSource;
    const hub = new WatchHub({
      source,
      clock,
      prng: createPrng(1),
      progressIntervalMs: 1_000_000,
      catchUp: watchCatchUpLimits,
    });
    const seen: WatchEvent[] = [];
    const stream = hub.openStream({ send: ({ events }) => seen.push(...events) >= 0 });
    const visits = await visitsOf(async () => {
      stream.create(createRequest({ key: bytes(keyOf(7)), startRevision: 3, prevKv: true }));
      while (seen.length === 0) {
        clock.advance(100);
        await yieldControl();
      }
    });
    assert.equal(seen[0]?.event.prevKv?.value, "old");
    assert.equal(visits, 300 + 2);
    hub.close();
  });
});
