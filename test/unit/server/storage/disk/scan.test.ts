import assert from "node:assert/strict";
import { createPrng } from "../../../../../src/lib/prng.ts";
import type { DiskOperation } from "../../../../../src/server/storage/disk/database.ts";
import { DiskLayer, type LayerEntry } from "../../../../../src/server/storage/disk/layer.ts";
import { DiskLayout } from "../../../../../src/server/storage/disk/layout.ts";
import { type ReadPoint, scan } from "../../../../../src/server/storage/disk/scan.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/engine.ts";
import { put, tombstone } from "../../../../contract/engine-fixture.ts";
import { PlainDiskDatabase } from "./plain-disk-database.ts";

/** Tells how many keys were looked at. */
class WatchedLayer extends DiskLayer {
  looked = 0;

  override *entries(...asked: Parameters<DiskLayer["entries"]>): Generator<LayerEntry, undefined> {
    for (const answer of super.entries(...asked)) {
      this.looked++;
      yield answer;
    }
  }
}

const all = { start: "a", end: "\0" } as never;

async function listOf(moment: ReadPoint, limit: number): Promise<string[]> {
  const found: string[] = [];
  await scan(moment, { interval: all, revision: moment.revision, limit }, (key, { modRevision }) => {
    if (limit > 0 && found.length === limit) return false;
    found.push(`${key}@${modRevision}`);
    return true;
  });
  return found;
}

describe("scan", () => {
  it("looks at no more of what waits for the disk than a limit needs", async () => {
    const layers = [new WatchedLayer(1), new WatchedLayer(5_001)];
    for (let i = 0; i < 10_000; i++)
      layers[i < 5_000 ? 0 : 1]!.append(put(`k${100_000 + i}`, i + 2, 0), undefined);
    const moment = { database: new PlainDiskDatabase(), layout: new DiskLayout(1), layers, revision: 10_001 };
    assert.deepEqual(await listOf(moment, 3), ["k100000@2", "k100001@3", "k100002@4"]);
    const looked = layers.reduce((sum, layer) => sum + layer.looked, 0);
    assert.ok(looked < 10, `${looked} keys looked at`);
    assert.equal((await listOf(moment, 0)).length, 10_000);
  });

  it("finds with a limit what it finds without, whatever is written, waits, and was deleted", async () => {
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
      const moment = { database, layout, layers, revision };
      const expected = [...alive.values()].map(({ key, modRevision }) => `${key}@${modRevision}`).sort();
      for (let limit = 0; limit <= expected.length + 1; limit++)
        assert.deepEqual(await listOf(moment, limit), expected.slice(0, limit === 0 ? undefined : limit));
    }
  });
});
