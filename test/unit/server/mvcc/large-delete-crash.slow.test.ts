import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import { DiskEngine, MemoryEngine } from "../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { deleteOf, putOf, rangeOf, StoreDriver, yieldControl } from "./store-fixture.ts";

const all = rangeOf("\0", { rangeEnd: "\0" });
const KEYS = 30;

function delayOf(seed: number): () => Promise<void> {
  const prng = createPrng(seed);
  return async () => {
    for (let iterations = prng.below(4); iterations > 0; iterations--) await yieldControl();
  };
}

async function openStore(database: SimDiskDatabase): Promise<StoreDriver> {
  const engine = await DiskEngine.open({
    database,
    cacheSizeBytes: 65_536,
    partBytesMax: 1,
    yieldControl,
    onFailure: (error) => assert.fail(error),
  });
  const driver = new StoreDriver(engine, { deletesPerSliceMax: 3 });
  // Adopt the revisions of the existing records, as a member does at startup.
  const totals = engine.stats();
  if (totals.records > 0)
    driver.store.recover({ currentRevision: KEYS + 1, compactRevision: -1, finishedCompactRevision: -1 });
  return driver;
}

/**
 * Crashes during a large delete and reopens the store. With `isRestarted`, the store is cleanly restarted
 * before the delete.
 */
async function crashWithinDelete(seed: number, isRestarted: boolean) {
  let database = new SimDiskDatabase({ seed, delay: delayOf(seed) });
  let driver = await openStore(database);
  for (let i = 0; i < KEYS; i++) await driver.put(putOf(`k${i + 10}`, `${i}`));
  await (driver.engine as DiskEngine).sync();
  if (isRestarted) {
    await (driver.engine as DiskEngine).close();
    database = database.reboot("clean", { seed, delay: delayOf(seed + 1) });
    driver = await openStore(database);
  }
  const before = await driver.records();
  void driver.deleteRange(deleteOf("k", "l"));
  while (driver.store.stats().liveKeys > KEYS - 6 - seed) await yieldControl();
  assert.ok(driver.store.isWriting, "the delete must still be in progress");
  return { before, again: await openStore(database.reboot("torn", { seed })) };
}

describe("A crash during a large delete on the disk engine", () => {
  for (const isRestarted of [false, true]) {
    const when = isRestarted
      ? "if the store was restarted before the delete"
      : "if the store was never restarted";
    it(`leaves all keys as they were before the delete, ${when}`, async () => {
      for (let seed = 1; seed <= 20; seed++) {
        const { before, again } = await crashWithinDelete(seed, isRestarted);
        assert.deepEqual(await again.records(), before, `seed ${seed}`);
      }
    });

    it(`leaves no key behind once the delete is retried, not even in snapshots, ${when}`, async () => {
      for (let seed = 1; seed <= 20; seed++) {
        const { again } = await crashWithinDelete(seed, isRestarted);
        await again.deleteRange(deleteOf("k", "l"));
        const copy = new StoreDriver(new MemoryEngine());
        const snapshot = again.store.openSnapshot();
        await copy.restore(snapshot);
        snapshot.close();
        const keys = async ({ store }: StoreDriver) => (await store.range(all)).kvs.map(({ key }) => key);
        const found = {
          here: await keys(again),
          counted: again.store.stats().liveKeys,
          there: await keys(copy),
        };
        assert.deepEqual(found, { here: [], counted: 0, there: [] }, `seed ${seed}`);
      }
    });
  }
});
