import assert from "node:assert/strict";
import { compareResult, type RequestOp, sortOrder, sortTarget } from "../../../../../src/codec/index.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { DiskEngine, MemoryEngine } from "../../../../../src/server/storage/index.ts";
import { PlainDiskDatabase } from "../../storage/disk/plain-disk-database.ts";
import {
  bytes,
  compareOf,
  deleteOf,
  op,
  putOf,
  rangeOf,
  StoreDriver,
  txnOf,
  yieldControl,
} from "../store-fixture.ts";

const MIB = 1_048_576;
const KEYS = 4;
/** With its two-byte key, each record has exactly 1 MiB. */
const value = "x".repeat(MIB - 2);
const PASSES_MAX = limits.txnVisitedBytesMax / (KEYS * MIB);
const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));
/** Returns a different end for each `i`, so that no two ranges share a load. */
const endOf = (i: number): string => `l${i}`;

/** A database that counts its lookups of large values: in total, and the most that were pending together. */
class CountingDatabase extends PlainDiskDatabase {
  lookedUp = 0;
  pendingMax = 0;
  #pending = 0;

  override async getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    const values = await super.getMany(keys);
    const count = values.filter((found) => found !== undefined && found.length > MIB / 2).length;
    this.lookedUp += count;
    this.#pending += count;
    this.pendingMax = Math.max(this.pendingMax, this.#pending);
    await yieldControl();
    this.#pending -= count;
    return values;
  }
}

const openDisk = (database: CountingDatabase, cacheSizeBytes: number): Promise<DiskEngine> =>
  DiskEngine.open({ database, cacheSizeBytes, yieldControl, onFailure: (error) => assert.fail(error) });

async function fill(driver: StoreDriver, keyCount = KEYS): Promise<StoreDriver> {
  for (let i = 0; i < keyCount; i++) await driver.put(putOf(`k${i.toString(36)}`, value));
  if (driver.engine instanceof DiskEngine) await driver.engine.sync();
  return driver;
}

const drivers = {
  "the memory engine": async () => new StoreDriver(new MemoryEngine()),
  "the disk engine": async () => new StoreDriver(await openDisk(new CountingDatabase(), 64 * MIB)),
  "the disk engine, loading step by step": async () =>
    new StoreDriver(await openDisk(new CountingDatabase(), 64 * MIB), { isTxnLoaded: false }),
};

for (const [name, open] of Object.entries(drivers)) {
  describe(`A transaction over large values on ${name}`, function () {
    this.timeout(60_000);

    /** Runs a put after `count` nested comparisons of the version of all keys with 0. */
    function compareAll(driver: StoreDriver, count: number, result: number, isAwaited = true) {
      const inner = (i: number): RequestOp =>
        op.txn({ compare: [compareOf("k", { rangeEnd: bytes(endOf(i)), result })] });
      return driver.txn(txnOf({ success: [op.put("x"), ...times(count, inner)] }), isAwaited);
    }

    it("is rejected without a change once its comparisons exceed txnVisitedBytesMax", async () => {
      const driver = await fill(await open());
      // A false comparison counts two of the records: the first, and one that is read ahead.
      const cases = [
        [PASSES_MAX, compareResult.greater],
        [2 * PASSES_MAX, compareResult.equal],
      ] as const;
      for (const [countMax, result] of cases) {
        const revision = driver.store.currentRevision;
        for (const isAwaited of [true, false])
          await assert.rejects(compareAll(driver, countMax + 1, result, isAwaited), {
            code: "txnKeysTooMany",
          });
        await compareAll(driver, countMax, result);
        assert.equal(driver.store.currentRevision, revision + 1);
      }
    });

    it("loses its response once its sorts of long keys exceed txnVisitedBytesMax", async () => {
      const driver = await open();
      for (let i = 0; i < KEYS; i++) await driver.put(putOf(`k${value}${i}`));
      const sorted = { rangeEnd: "l", sortTarget: sortTarget.version, sortOrder: sortOrder.ascend, limit: 1 };
      const ranges = times(5 * PASSES_MAX, () => op.range("k", { ...sorted, minModRevision: 1 }));
      await assert.rejects(driver.txn(txnOf({ success: [...ranges, op.put("x")] })), {
        code: "responseLost",
      });
    });

    it("performs its writes but loses its response once its sorts by value exceed txnVisitedBytesMax", async () => {
      const driver = await fill(await open());
      for (const limit of [0, 1]) {
        const revision = driver.store.currentRevision;
        const sorted = { sortTarget: sortTarget.value, sortOrder: sortOrder.ascend, keysOnly: true, limit };
        const ranges = times(5 * PASSES_MAX, () => op.range("k", { rangeEnd: "l", ...sorted }));
        await assert.rejects(driver.txn(txnOf({ success: [...ranges, op.put("x")] })), {
          code: "responseLost",
        });
        assert.equal(driver.store.currentRevision, revision + 1);
      }
    });
  });
}

describe("A transaction over large values that are not in the disk engine's cache", function () {
  this.timeout(60_000);

  async function openUncached(keyCount: number) {
    const database = new CountingDatabase();
    const driver = await fill(new StoreDriver(await openDisk(database, 1)), keyCount);
    database.lookedUp = 0;
    return { database, driver };
  }

  it("stops loading ranges at txnVisitedBytesMax, even if a filter discards every record", async () => {
    const { database, driver } = await openUncached(KEYS);
    const ranges = times(2 * PASSES_MAX, (i) => op.range("k", { rangeEnd: endOf(i), minModRevision: 99 }));
    await assert.rejects(driver.txn(txnOf({ success: [...ranges, op.put("x")] })), { code: "responseLost" });
    assert.ok(database.lookedUp < 1.25 * PASSES_MAX * KEYS, `${database.lookedUp} values were read`);
    assert.ok(database.pendingMax <= 8, `${database.pendingMax} values were read concurrently`);
  });

  it("does not read the values that it has deleted again for every overlapping delete", async () => {
    const { database, driver } = await openUncached(3);
    await driver.txn(txnOf({ success: times(100, (i) => op.del("k", endOf(i))) }));
    assert.ok(database.lookedUp < 150, `${database.lookedUp} values were read`);
  });

  it("reads all ranges at the revision of the call, although writes follow before the later ones start", async () => {
    const { driver } = await openUncached(2);
    const ranges = times(12, (i) =>
      op.range("k", { rangeEnd: endOf(i), limit: i % 2, countOnly: i % 3 === 0 }),
    );
    const read = () => driver.store.readTxn(txnOf({ success: ranges }));
    const expected = await read();
    const reading = read();
    await driver.deleteRange(deleteOf("k0"));
    for (const key of ["k", "k1", "k2"]) await driver.put(putOf(key, "new"));
    await (driver.engine as DiskEngine).sync();
    assert.deepEqual(await reading, expected);
  });

  it("stops a read at a past revision soon after its size limit", async () => {
    const { database, driver } = await openUncached(12);
    const revision = driver.store.currentRevision;
    await driver.deleteRange(deleteOf("kb"));
    database.lookedUp = 0;
    const read = async () => await driver.store.range(rangeOf("k", { rangeEnd: "l", revision }), true, MIB);
    await assert.rejects(read, { code: "responseTooLarge" });
    assert.ok(database.lookedUp <= 6, `${database.lookedUp} values were read`);
  });
});
