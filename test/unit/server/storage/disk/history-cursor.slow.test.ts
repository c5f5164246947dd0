import assert from "node:assert/strict";
import { createPrng } from "../../../../../src/lib/prng.ts";
import type { WatchEvent } from "../../../../../src/server/mvcc/index.ts";
import { watchCatchUpLimits } from "../../../../../src/server/watch/catch-up.ts";
import { WatchHub } from "../../../../../src/server/watch/hub.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { openMetered, putsOf, randomWrite } from "../../mvcc/history-fixture.ts";
import { bytes, type StoreDriver, yieldControl } from "../../mvcc/store-fixture.ts";
import { createRequest } from "../../watch/watch-fixture.ts";

/** Returns the events that a watcher with `prev_kv` on all keys receives while it catches up. */
async function replay({ store }: StoreDriver, startRevision: number, count: number) {
  const clock = new SimClock();
  const hub = new WatchHub({
    source: store.watchSource,
    clock,
    prng: createPrng(1),
    progressIntervalMs: 1_000_000,
    catchUp: { ...watchCatchUpLimits, pageRecordsMax: 7 },
  });
  const seen: WatchEvent[] = [];
  hub
    .openStream({ send: ({ events }) => seen.push(...events) >= 0 })
    .create(createRequest({ key: bytes("\0"), rangeEnd: bytes("\0"), startRevision, prevKv: true }));
  while (seen.length < count) {
    clock.advance(100);
    await yieldControl();
  }
  hub.close();
  return seen.map(({ event }) => event);
}

describe("The disk engine's cache of recent history", function () {
  this.timeout(60_000);

  it("lets a watcher with prev_kv catch up without reading the database", async () => {
    const { driver, flush, visitsOf } = await openMetered("disk", 1, undefined, 4 << 20);
    for (const value of ["old", "new"]) await driver.txn(putsOf(0, 300, value));
    await flush();
    const visits = await visitsOf(async () => {
      const events = await replay(driver, 3, 300);
      assert.ok(events.every(({ kv, prevKv }) => kv.value === "new" && prevKv?.value === "old"));
    });
    assert.equal(visits, 0);
  });

  it("gives the same records and events as the database during random writes and compactions", async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const prng = createPrng(seed);
      const cached = await openMetered("disk", seed, undefined, seed * 20_000);
      const uncached = await openMetered("disk", seed);
      const { store } = cached.driver;
      for (let step = 0; step < 30; step++) {
        const write = randomWrite(prng, 40);
        const revision = store.currentRevision - prng.below(3);
        const isCompacted = prng.below(6) === 0 && revision > Math.max(0, store.compactRevision);
        for (const { driver, flush } of [cached, uncached]) {
          await driver.txn(write);
          if (isCompacted) driver.store.compact(revision);
          await driver.store.compactionFinished();
          await flush();
        }
        const records = await uncached.driver.records();
        assert.deepEqual(await cached.driver.records(), records);
        const start = Math.max(1, store.compactRevision, store.currentRevision - prng.below(8));
        const count = records.filter(({ modRevision }) => modRevision >= start).length;
        assert.deepEqual(
          await replay(cached.driver, start, count),
          await replay(uncached.driver, start, count),
        );
      }
    }
  });
});
