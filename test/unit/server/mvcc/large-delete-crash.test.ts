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
    for (let turns = prng.below(4); turns > 0; turns--) await yieldControl();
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
  // As a member does with what it finds.
  const { totals } = { totals: engine.stats() };
  if (totals.records > 0)
    driver.store.recover({ currentRevision: KEYS + 1, compactRevision: -1, finishedCompactRevision: -1 });
  return driver;
}

/** `isRestarted`: the member was started anew, in good order, before the delete. */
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
  for (let turns = 10 + seed; turns > 0; turns--) await yieldControl();
  assert.ok(driver.store.isWriting, "the delete is under way");
  return { before, again: await openStore(database.reboot("torn", { seed })) };
}

describe("A large delete over the engine on disk that a crash interrupts", () => {
  for (const isRestarted of [false, true]) {
    const when = isRestarted ? "after a restart" : "in the first run";
    it(`leaves nothing: ${when}`, async () => {
      for (let seed = 1; seed <= 20; seed++) {
        const { before, again } = await crashWithinDelete(seed, isRestarted);
        assert.deepEqual(await again.records(), before, `seed ${seed}`);
      }
    });

    it(`deletes all when the log applies it again, here and where a snapshot of this member goes: ${when}`, async () => {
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
