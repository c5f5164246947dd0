import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { DiskEngine, type DiskOperation } from "../../../../../src/server/storage/index.ts";
import { put } from "../../../../contract/engine-fixture.ts";
import { keyOf, openMetered, putsOf } from "../../mvcc/history-fixture.ts";
import { deleteOf, op, rangeOf, txnOf } from "../../mvcc/store-fixture.ts";
import { open } from "./disk-engine-fixture.ts";
import { PlainDiskDatabase } from "./plain-disk-database.ts";

describe("Flushing a layer of the disk engine", function () {
  this.timeout(60_000);

  it("deletes an emptied key range and its lease attachments with range deletions, and keeps their neighbours", async () => {
    const { driver, database, flush } = await openMetered("disk");
    driver.leases.grant(7n);
    await driver.txn(
      txnOf({ success: Array.from({ length: 1_500 }, (_, i) => op.put(keyOf(i), "v", { lease: 7n })) }),
    );
    await flush();
    const written: DiskOperation[] = [];
    const write = database.write.bind(database);
    database.write = (operations, options) => {
      written.push(...operations);
      return write(operations, options);
    };
    await driver.deleteRange(deleteOf(keyOf(100), keyOf(1_400)));
    await flush();
    assert.equal(written.filter(({ end }) => end !== undefined).length, 2);
    assert.ok(written.length < 2 * 1_300, `${written.length} operations`);
    const kept = Array.from({ length: 200 }, (_, i) => keyOf(i < 100 ? i : 1_300 + i));
    const { kvs } = await driver.store.range(rangeOf("k", { rangeEnd: "l" }));
    assert.deepEqual(
      kvs.map(({ key }) => key),
      kept,
    );
    const { attachments } = (await open(database.copy({ seed: 1 }))).recovered;
    assert.deepEqual(
      attachments.map(({ key }) => key),
      kept,
    );
  });

  it("leaves its keys in the cache, where a large delete finds them", async () => {
    const { driver, flush, visitsOf } = await openMetered("disk", 1, undefined, 4 << 20);
    await driver.txn(putsOf(0, 300));
    await flush();
    assert.equal(await visitsOf(() => driver.deleteRange(deleteOf("k", "l"))), 0);
  });

  it("combines a few records into one write after the delay", async () => {
    const database = new PlainDiskDatabase();
    const delay = Promise.withResolvers<void>();
    const engine = await DiskEngine.open({
      database,
      cacheSizeBytes: 0,
      yieldControl: async () => {},
      delayFlush: () => delay.promise,
      onFailure: (error) => assert.fail(error),
    });
    for (const record of [put("a", 2, 0), put("b", 3, 0)]) {
      await engine.loader.load([{ kind: "key", key: record.key, revision: undefined }]);
      engine.append([record]);
      engine.flushSoon();
      await nextIteration();
    }
    assert.equal(database.writes, 0);
    delay.resolve();
    await nextIteration();
    assert.equal(database.writes, 1);
  });
});
