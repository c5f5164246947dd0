import assert from "node:assert/strict";
import { type RangeRequest, sortOrder, sortTarget } from "../../../../../src/codec/index.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { DiskEngine, MemoryEngine } from "../../../../../src/server/storage/index.ts";
import { keyOf, MeteredDatabase, openMetered, putsOf, randomWrite } from "../history-fixture.ts";
import { op, rangeOf, StoreDriver, txnOf, yieldControl } from "../store-fixture.ts";

const allKeys = (fields: Partial<Omit<RangeRequest, "key" | "rangeEnd">>): RangeRequest =>
  rangeOf("k", { rangeEnd: "l", ...fields });

describe("Filtered and sorted range reads", function () {
  this.timeout(60_000);

  for (const kind of ["memory", "disk"] as const) {
    it(`read each key only a few times in a filtered scan at a past revision, with the ${kind} engine`, async () => {
      const { driver, flush, visitsOf } = await openMetered(kind);
      const keyCount = 2_000;
      await driver.txn(putsOf(0, keyCount));
      await driver.txn(
        txnOf({ success: Array.from({ length: keyCount / 2 }, (_, i) => op.put(keyOf(2 * i), "new")) }),
      );
      // These keys overflow the list from which an engine derives counts at past revisions.
      await driver.txn(
        txnOf({ success: Array.from({ length: 90 }, (_, i) => op.put(`x${i}${"x".repeat(50_000)}`)) }),
      );
      await flush();
      const visits = await visitsOf(async () => {
        for (let from = 0; from < keyCount; from += 100) {
          const key = from === 0 ? "k" : `${keyOf(from - 1)}\0`;
          const request = rangeOf(key, { rangeEnd: "l", revision: 3, maxModRevision: 2, limit: 50 });
          const { kvs, count, more } = await driver.store.range(request);
          assert.deepEqual(
            [kvs.length, kvs.at(-1)?.key, count, more],
            [50, keyOf(from + 99), keyCount - from, from + 100 < keyCount],
          );
        }
      });
      assert.ok(visits < 8 * keyCount, `${visits} visits`);
    });
  }

  it("succeed on the disk engine if only the result fits in the memory limit, also in a transaction that writes", async () => {
    const database = new MeteredDatabase({ seed: 1 });
    const options = {
      database,
      cacheSizeBytes: 0,
      readBytesMax: 50_000,
      yieldControl,
      onFailure: assert.fail,
    };
    const disk = new StoreDriver(await DiskEngine.open(options));
    const memory = new StoreDriver(new MemoryEngine());
    for (const driver of [disk, memory])
      for (let i = 0; i < 600; i += 30) await driver.txn(putsOf(i, i + 30));
    await assert.rejects(async () => disk.store.range(allKeys({ minModRevision: 1 })), {
      code: "responseTooLarge",
    });
    for (const fields of [
      { minModRevision: 1_000 },
      { minCreateRevision: 20 },
      { limit: 5, sortOrder: sortOrder.descend },
      { limit: 5, sortOrder: sortOrder.descend, sortTarget: sortTarget.mod },
    ]) {
      assert.deepEqual(await disk.store.range(allKeys(fields)), await memory.store.range(allKeys(fields)));
      const request = txnOf({
        success: [op.put(keyOf(7), "new"), op.range("k", { rangeEnd: "l", ...fields })],
      });
      assert.deepEqual(await disk.txn(request), await memory.txn(request));
    }
  });

  it("equal the filtered and stably sorted list of all keys, also after earlier writes of the same transaction", async () => {
    const fieldOf = ["key", "version", "createRevision", "modRevision", "value"] as const;
    for (const [seed, [kind, cacheSizeBytes]] of (
      [
        ["memory", 0],
        ["disk", 0],
        ["disk", 60_000],
        ["disk", 1 << 20],
      ] as const
    ).entries()) {
      const prng = createPrng(seed + 1);
      const { driver, flush } = await openMetered(kind, seed, undefined, cacheSizeBytes);
      await driver.txn(putsOf(0, 100));
      for (let round = 0; round < 60; round++) {
        const anyRevision = (): number =>
          prng.below(3) === 0 ? 1 + prng.below(driver.store.currentRevision) : 0;
        const [minModRevision, maxCreateRevision, revision] = [anyRevision(), anyRevision(), anyRevision()];
        const [target, order, limit] = [prng.below(5), 1 + prng.below(2), prng.below(12)];
        const fields = { minModRevision, maxCreateRevision, sortTarget: target, sortOrder: order, limit };
        const reads = [op.range("k", { rangeEnd: "l", revision, ...fields })];
        const { responses } = await driver.txn(
          txnOf({ success: [...randomWrite(prng, 100).success, ...reads] }),
        );
        if (prng.below(2) === 0) await flush();
        const all = await driver.store.range(allKeys({ revision }));
        const [field, sign] = [fieldOf[target]!, order === sortOrder.descend ? -1 : 1];
        const passing = all.kvs
          .filter(
            (kv) => kv.modRevision >= minModRevision && kv.createRevision <= (maxCreateRevision || Infinity),
          )
          .sort((left, right) =>
            left[field] < right[field] ? -sign : left[field] > right[field] ? sign : 0,
          );
        const expected = {
          ...all,
          kvs: passing.slice(0, limit || undefined),
          more: limit > 0 && passing.length > limit,
        };
        const context = `seed ${seed + 1}, round ${round}`;
        assert.deepEqual(responses.at(-1)?.response, expected, context);
        assert.deepEqual(await driver.store.range(allKeys({ revision, ...fields })), expected, context);
      }
    }
  });
});
