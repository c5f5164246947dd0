import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { DiskEngine } from "../../../../../src/server/storage/disk/engine.ts";
import { DiskLayout, LARGE_VALUE_BYTES, rootKey } from "../../../../../src/server/storage/disk/layout.ts";
import { decodeRoot, rootFormat } from "../../../../../src/server/storage/disk/root.ts";
import { undoAfter } from "../../../../../src/server/storage/disk/undo.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/engine.ts";
import { put, tombstone } from "../../../../contract/engine-fixture.ts";
import { SimDiskDatabase } from "../../../../simulation/environment/disk-database.ts";

const KEYS = 900;
/**
 * Revision before the incremental write. By then every key has been put twice, a third have a lease, and a
 * tenth are deleted.
 */
const LAST_REVISION = 2 * KEYS + 1 + KEYS / 10;
const CHANGE_REVISION = LAST_REVISION + 1;

async function open(database: SimDiskDatabase): Promise<DiskEngine> {
  return await DiskEngine.open({
    database,
    cacheSizeBytes: 10_000,
    partBytesMax: 1,
    yieldControl: nextIteration,
    onFailure: (error) => assert.fail(error),
  });
}

const keyOf = (i: number): string => `k${String(i).padStart(3, "0")}`;

function leased(record: VersionedRecord, lease: bigint): VersionedRecord {
  return { ...record, lease };
}

async function openFilled(seed: number): Promise<{ database: SimDiskDatabase; engine: DiskEngine }> {
  const database = new SimDiskDatabase({ seed });
  const engine = await open(database);
  const records: VersionedRecord[] = [];
  for (let i = 0; i < 2 * KEYS; i++)
    records.push(
      leased(
        put(keyOf(i % KEYS), 2 + i, 0, `value ${i}`.padEnd(i % 99 === 0 ? LARGE_VALUE_BYTES : 0)),
        i % 3 === 0 ? 7n : 0n,
      ),
    );
  for (let i = 0; i < KEYS; i += 10) records.push(tombstone(keyOf(i), 2 * KEYS + 2 + i / 10, 0));
  await engine.loader.load(records.map(({ key }) => ({ kind: "key", key, revision: undefined })));
  engine.append(records);
  await engine.sync();
  return { database, engine };
}

/**
 * Returns the records of one large revision that deletes keys, recreates keys, moves keys between leases and
 * adds new keys.
 */
function changeOf(): VersionedRecord[] {
  const records: VersionedRecord[] = [];
  const add = (make: (revision: number, sub: number) => VersionedRecord): void =>
    void records.push(make(CHANGE_REVISION, records.length));
  for (let i = 0; i < KEYS; i++) {
    if (i % 10 === 0) continue;
    // The first half has no puts, so that it is stored in blocks of deletions.
    if (i % 4 === 0 && i > KEYS / 2)
      add((revision, sub) => leased(put(keyOf(i), revision, sub, "moved"), 9n));
    else add((revision, sub) => tombstone(keyOf(i), revision, sub));
  }
  for (let i = 0; i < KEYS; i += 3)
    add((revision, sub) => leased(put(keyOf(i), revision, sub, "again"), i % 2 === 0 ? 7n : 9n));
  for (let i = 0; i < 50; i++) add((revision, sub) => put(`new${i % 40}`, revision, sub));
  return records;
}

/** Returns every key-value pair of the database, from all key spaces. */
async function pairsOf(database: SimDiskDatabase): Promise<string[]> {
  const iterator = database.iterate({ start: Buffer.alloc(1), end: Buffer.alloc(9, 0xff) });
  const pairs = await iterator.next(Number.MAX_SAFE_INTEGER);
  await iterator.close();
  return pairs.map(({ key, value }) => `${key.toString("latin1")}=${value.toString("latin1")}`);
}

/**
 * Appends the large revision as an incremental write, but does not end it. Each load writes the previous part
 * to the database.
 */
async function changeInParts(engine: DiskEngine, records = changeOf()): Promise<void> {
  const change = engine.loader.beginIncrementalWrite();
  for (let at = 0; at < records.length; at += 100) {
    const piece = records.slice(at, at + 100);
    await change.load(piece.map(({ key }) => ({ kind: "key", key, revision: undefined })));
    engine.append(piece);
  }
}

describe("Rolling back a revision that was only partly written to disk", () => {
  it("restores the previous database contents exactly if a crash interrupted the writing of a large revision", async () => {
    let inParts = 0;
    for (let seed = 1; seed <= 6; seed++) {
      const { database, engine } = await openFilled(seed);
      const before = await pairsOf(database);
      await changeInParts(engine);
      const crashed = database.reboot("torn", { seed });
      const [root] = await crashed.getMany([rootKey]);
      if (root !== undefined && decodeRoot(root).format === rootFormat.inParts) {
        inParts++;
        assert.notDeepEqual(await pairsOf(crashed), before);
      }
      const found = await open(crashed);
      assert.deepEqual(await pairsOf(crashed), before, `seed ${seed}`);
      assert.equal(found.stats().liveKeys, KEYS - KEYS / 10);
      await found.close();
    }
    assert.ok(inParts > 2, `only ${inParts} runs had anything to undo`);
  });

  it("succeeds on a second attempt if a crash interrupts the rollback at any write", async () => {
    const { database, engine } = await openFilled(1);
    const records = async (from: SimDiskDatabase): Promise<string[]> =>
      (await pairsOf(from)).filter((pair) => !pair.includes("root="));
    const before = await records(database);
    await changeInParts(engine);
    await database.write([], { isSynced: true });
    const layout = new DiskLayout(1);
    const last = { modRevision: LAST_REVISION, sub: 0 };
    let crashes = 0;
    for (let isFinished = false; !isFinished;) {
      const first = database.reboot("dropped", { seed: crashes, crashAt: crashes + 1 });
      const undone = undoAfter(first, layout, last).then(() => true);
      isFinished = await Promise.race([undone, first.crashed.then(() => false)]);
      if (!isFinished) crashes++;
      const second = first.reboot("torn", { seed: crashes });
      await undoAfter(second, layout, last);
      assert.deepEqual(await records(second), before, `${crashes} crashes`);
    }
    assert.ok(crashes >= 4, `${crashes} crashes`);
  });
});
