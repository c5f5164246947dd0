import assert from "node:assert/strict";
import { DiskEngine, MemoryEngine } from "../../../../src/server/storage/index.ts";
import { PlainDiskDatabase } from "../storage/disk/plain-disk-database.ts";
import { deleteOf, gatheredFrom, putOf, StoreDriver, yieldControl } from "./store-fixture.ts";

/** Writes a history of which a compaction at the current revision keeps only the last record. */
async function writeHistory(driver: StoreDriver): Promise<void> {
  await driver.put(putOf("gone"));
  await driver.deleteRange(deleteOf("gone"));
  await driver.put(putOf("kept"));
}

/** Runs the event loop until pending work has finished or is blocked. */
async function runPending(): Promise<void> {
  for (let iterations = 0; iterations < 100; iterations++) await yieldControl();
}

describe("A snapshot of the store", () => {
  it("keeps its records in the memory engine until it is closed, although a compaction starts", async () => {
    const driver = new StoreDriver(new MemoryEngine());
    await writeHistory(driver);
    const before = await driver.records();
    const snapshot = driver.store.openSnapshot();
    driver.store.compact(driver.store.currentRevision);
    await runPending();
    assert.deepEqual(await gatheredFrom(snapshot), before);
    snapshot.close();
    await driver.store.compactionFinished();
    assert.equal((await driver.records()).length, 1);
  });

  it("reads nothing from the disk engine until the compaction batch in progress is written", async () => {
    const database = new PlainDiskDatabase();
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes: 65_536,
      yieldControl,
      onFailure: (error) => assert.fail(error),
    });
    const driver = new StoreDriver(engine);
    await writeHistory(driver);
    await engine.sync();
    const [batchStarted, batchResumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const write = database.write.bind(database);
    database.write = async (operations) => {
      if (operations.some(({ value }) => value === undefined)) {
        batchStarted.resolve();
        await batchResumed.promise;
      }
      return write(operations);
    };
    driver.store.compact(driver.store.currentRevision);
    await batchStarted.promise;

    // A read that spans the batch could return the put of a key without its deletion.
    const snapshot = driver.store.openSnapshot();
    const records = gatheredFrom(snapshot);
    await runPending();
    batchResumed.resolve();
    assert.deepEqual(
      (await records).map(({ key }) => key),
      ["kept"],
    );
    snapshot.close();
    await driver.store.compactionFinished();
    await engine.close();
  });
});
