import assert from "node:assert/strict";
import { createPrng } from "../../../../../src/lib/prng.ts";
import type { DiskOperation } from "../../../../../src/server/storage/disk/database.ts";
import { DiskLayer, type LayerEntry } from "../../../../../src/server/storage/disk/layer.ts";
import { DiskLayout } from "../../../../../src/server/storage/disk/layout.ts";
import { type ReadPoint, scan } from "../../../../../src/server/storage/disk/scan.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/engine.ts";
import { put, tombstone } from "../../../../contract/engine-fixture.ts";
import { keyOf, openMetered, putsOf } from "../../mvcc/history-fixture.ts";
import { deleteOf, rangeOf } from "../../mvcc/store-fixture.ts";
import { PlainDiskDatabase } from "./plain-disk-database.ts";

/** A layer that counts how many of its keys a scan examines. */
class CountingLayer extends DiskLayer {
  examined = 0;

  override *entries(...args: Parameters<DiskLayer["entries"]>): Generator<LayerEntry, undefined> {
    for (const entry of super.entries(...args)) {
      this.examined++;
      yield entry;
    }
  }
}

const all = { start: "a", end: "\0" } as never;

async function listOf(point: ReadPoint, limit: number): Promise<string[]> {
  const found: string[] = [];
  await scan(point, { interval: all, revision: point.revision, limit }, (key, { modRevision }) => {
    if (limit > 0 && found.length === limit) return false;
    found.push(`${key}@${modRevision}`);
    return true;
  });
  return found;
}

describe("A key range scan in the disk engine", () => {
  it("examines only a few of the keys buffered in memory if the request has a small limit", async () => {
    const layers = [new CountingLayer(1), new CountingLayer(5_001)];
    for (let i = 0; i < 10_000; i++)
      layers[i < 5_000 ? 0 : 1]!.append(put(`k${100_000 + i}`, i + 2, 0), undefined);
    const point = { database: new PlainDiskDatabase(), layout: new DiskLayout(1), layers, revision: 10_001 };
    assert.deepEqual(await listOf(point, 3), ["k100000@2", "k100001@3", "k100002@4"]);
    const examined = layers.reduce((sum, layer) => sum + layer.examined, 0);
    assert.ok(examined < 10, `${examined} keys were examined`);
    assert.equal((await listOf(point, 0)).length, 10_000);
  });

  it("reads no old versions for a page whose keys have not changed since the requested revision", async () => {
    const { driver, database, flush, visitsOf } = await openMetered("disk");
    for (const value of ["a", "b", "c"]) await driver.txn(putsOf(0, 300, value));
    await driver.txn(putsOf(200, 400, "d"));
    await driver.deleteRange(deleteOf(keyOf(350)));
    await flush();
    const { iterators } = database;
    const request = rangeOf("k", { rangeEnd: keyOf(300), limit: 100, revision: 4 });
    assert.equal(await visitsOf(() => driver.store.range(request, false)), 102);
    assert.equal(database.iterators, iterators + 1);
  });

  it("returns the keys of a past revision for any limit, wherever the first later change is", async () => {
    for (let changed = 0; changed < 8; changed++) {
      for (const isDeleted of [false, true]) {
        const { driver, flush } = await openMetered("disk");
        await driver.txn(putsOf(0, 8, "old"));
        await (isDeleted
          ? driver.deleteRange(deleteOf(keyOf(changed)))
          : driver.txn(putsOf(changed, 9, "new")));
        await flush();
        // These records stay in memory.
        for (const key of [1, 6]) await driver.txn(putsOf(key, key + 1, "newer"));
        const expected = Array.from({ length: 8 }, (_, i) => `${keyOf(i)}=old`);
        for (let limit = 1; limit <= 9; limit++) {
          const { kvs, more } = await driver.store.range(rangeOf("k", { rangeEnd: "l", limit, revision: 2 }));
          const found = kvs.map(({ key, value }) => `${key}=${value}`);
          assert.deepEqual({ found, more }, { found: expected.slice(0, limit), more: limit < 8 });
        }
      }
    }
  });

  it("reads only two keys beyond the limit, even if the values need several database calls", async () => {
    const { driver, flush, visitsOf } = await openMetered("disk");
    await driver.txn(putsOf(0, 200, "v".repeat(30_000)));
    await flush();
    const request = rangeOf("k", { rangeEnd: "l", limit: 50 });
    // A large value takes a second entry.
    assert.equal(await visitsOf(() => driver.store.range(request, false)), 2 * 52);
  });

  it("returns the correct keys for any limit if some writes are on disk and others are still buffered in memory", async () => {
    const layout = new DiskLayout(1);
    for (let seed = 1; seed <= 100; seed++) {
      const prng = createPrng(seed);
      const database = new PlainDiskDatabase();
      const alive = new Map<string, VersionedRecord>();
      const layers: DiskLayer[] = [];
      let revision = 1;
      for (let part = 0; part < 4; part++) {
        const layer = new DiskLayer(revision);
        for (let i = prng.below(12); i > 0; i--) {
          const key = `k${10 + prng.below(20)}`;
          const previous = alive.get(key);
          const isDeleted = previous !== undefined && prng.below(2) === 0;
          const record = isDeleted ? tombstone(key, ++revision, 0) : put(key, ++revision, 0);
          layer.append(record, previous);
          if (isDeleted) alive.delete(key);
          else alive.set(key, record);
        }
        if (part > 0) layers.push(layer);
        else {
          const operations: DiskOperation[] = [...layer.encodeKeys(layout)];
          await database.write(operations);
        }
      }
      const point = { database, layout, layers, revision };
      const expected = [...alive.values()].map(({ key, modRevision }) => `${key}@${modRevision}`).sort();
      for (let limit = 0; limit <= expected.length + 1; limit++)
        assert.deepEqual(await listOf(point, limit), expected.slice(0, limit === 0 ? undefined : limit));
    }
  });
});
