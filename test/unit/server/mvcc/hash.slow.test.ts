import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createPrng } from "../../../../src/lib/prng.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { hashRecords } from "../../../../src/server/mvcc/hash.ts";
import { encodedBytesMax, encodeRecord } from "../../../../src/server/mvcc/storage-encoding.ts";
import { MemoryEngine, type VersionedRecord } from "../../../../src/server/storage/index.ts";
import { crc32c } from "../../../../src/server/util/crc32c.ts";
import type { HashKvChange, HashKvResult, HashKvStep } from "../../../support/fixtures/hash-kv/record.ts";
import { assertExposed } from "../../../support/metrics.ts";
import { createLoadingEngine } from "./loading-engine.ts";
import {
  bytes,
  createStore,
  deleteOf,
  putOf,
  recordsIn,
  StoreDriver,
  txnOf,
  yieldControl,
} from "./store-fixture.ts";

const vectorsFile = new URL("../../../support/fixtures/hash-kv/vectors.jsonl", import.meta.url);
const fromBase64 = (text: string): string => Buffer.from(text, "base64").toString("latin1");

async function hashOf({ store }: StoreDriver, revision: number): Promise<HashKvResult> {
  try {
    const { hash, compactRevision } = await store.hashKv(revision);
    return { hash, compactRevision };
  } catch (error) {
    return { error: (error as Error).message };
  }
}

async function applyChange(driver: StoreDriver, change: HashKvChange): Promise<void> {
  if (change.op === "put") await driver.put(putRequestOf(change));
  else await driver.deleteRange(deleteOf(fromBase64(change.key), fromBase64(change.end)));
}

function putRequestOf(change: Extract<HashKvChange, { op: "put" }>): ReturnType<typeof putOf> {
  const value = String.fromCharCode(change.value.byte).repeat(change.value.count);
  return putOf(fromBase64(change.key), value, { lease: BigInt(change.lease) });
}

async function apply(driver: StoreDriver, step: Exclude<HashKvStep, { op: "hash" }>): Promise<void> {
  const { store, leases } = driver;
  if (step.op === "txn") {
    const success = step.changes.map((change) =>
      change.op === "put"
        ? ({ case: "put", request: putRequestOf(change) } as const)
        : ({
            case: "deleteRange",
            request: deleteOf(fromBase64(change.key), fromBase64(change.end)),
          } as const),
    );
    await driver.txn(txnOf({ success }));
  } else if (step.op === "compact") {
    store.compact(step.revision);
    await store.compactionFinished();
  } else if (step.op === "put" || step.op === "delete") {
    await applyChange(driver, step);
  } else if (step.op === "grant") {
    leases.grant(BigInt(step.lease));
  } else {
    await driver.deleteKeys(leases.keysOf(BigInt(step.lease)).map(bytes));
    leases.keys.delete(BigInt(step.lease));
  }
}

function checksumOf(records: readonly VersionedRecord[]): number {
  return records.reduce(
    (checksum, record) => {
      const encoded = Buffer.alloc(encodedBytesMax(record));
      return crc32c(encoded.subarray(0, encodeRecord(record, encoded, 0)), checksum);
    },
    crc32c(Buffer.from("key")),
  );
}

describe("Hashing the key-value store (HashKV)", () => {
  it('returns the CRC-32C of etcd\'s bucket name "key" if the store is empty', async () => {
    const { store } = createStore();
    assert.deepEqual(await store.hashKv(0), {
      hash: crc32c(Buffer.from("key")),
      compactRevision: -1,
      hashRevision: 1,
    });
  });

  it("reports its duration as a metric, unless the hash was cached or the request was rejected", async () => {
    let nowMs = 0;
    const metrics = new MetricsRegistry();
    const { store } = createStore({ clock: { nowMs: () => (nowMs += 5), wallMs: () => 0 }, metrics });
    const twoHashes = [
      "etcd_mvcc_hash_rev_duration_seconds_count 2",
      "etcd_mvcc_hash_rev_duration_seconds_sum 0.01",
    ];
    store.put(putOf("a"));
    store.put(putOf("a"));
    await store.hashKv(0);
    await store.hashKv(3);
    await assertExposed(metrics, twoHashes);
    await assert.rejects(store.hashKv(99), { code: "futureRevision" });
    store.compact(3);
    await store.compactionFinished();
    await store.hashKv(3);
    await assertExposed(metrics, twoHashes);
  });

  for (const [name, create] of [
    ["MemoryEngine", () => ({ engine: new MemoryEngine() })],
    ["LoadingEngine", createLoadingEngine],
  ] as const) {
    it(`matches the hashes recorded from etcd 3.4.23 and 3.8.0-alpha.0 for the same operations, with ${name}`, async function () {
      this.timeout(20_000);
      const file = process.env["HASH_KV_VECTORS"] ?? vectorsFile;
      const steps = readFileSync(file, "utf8")
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line) as HashKvStep);
      const { engine } = create();
      const driver = new StoreDriver(engine);
      let compared = 0;
      for (const [index, step] of steps.entries()) {
        if (step.op !== "hash") {
          await apply(driver, step);
          continue;
        }
        const ours = await hashOf(driver, step.revision);
        const isAtCompaction = step.revision === driver.store.compactRevision;
        assert.deepEqual(ours, step.answers["etcd-3.8"], `step ${index} at revision ${step.revision}`);
        // etcd 3.4 does not remember the hashes of compactions, and rejects hashing at the compact revision.
        if (!isAtCompaction) {
          assert.deepEqual(ours, step.answers["etcd-3.4"], `step ${index} at revision ${step.revision}`);
        }
        compared++;
      }
      assert.ok(compared > 80, `${compared} hashes compared`);
    });
  }

  it("is the same on the memory engine and an asynchronous engine, during and after a compaction", async () => {
    const memory = new StoreDriver(new MemoryEngine());
    const loading = new StoreDriver(createLoadingEngine().engine);
    for (const driver of [memory, loading]) {
      for (let i = 0; i < 1_500; i++) await driver.put(putOf(`k${i % 170}`, `value ${i}`));
      for (let i = 0; i < 60; i++) await driver.deleteRange(deleteOf(`k${i}`));
      driver.store.compact(1_520);
    }
    for (let i = 0; i < 3; i++) {
      for (const revision of [0, 1_521, 1_530])
        assert.equal(
          (await hashOf(loading, revision)).hash,
          (await hashOf(memory, revision)).hash,
          `${revision}`,
        );
      await loading.put(putOf("more", `${i}`));
      await memory.put(putOf("more", `${i}`));
    }
    await Promise.all([memory.store.compactionFinished(), loading.store.compactionFinished()]);
    for (const revision of [0, 1_520, 1_521, 1_530])
      assert.deepEqual(await hashOf(loading, revision), await hashOf(memory, revision));
  });

  it("returns the hash of the old or the new data, never a mixture, if the store is restored during the call", async () => {
    const other = new StoreDriver(new MemoryEngine());
    await other.put(putOf("other", "content"));
    const expected = await other.store.hashKv(0);
    const original = new StoreDriver(new MemoryEngine());
    for (let i = 0; i < 600; i++) await original.put(putOf(`k${i}`, "x"));
    const { hash: originalHash } = await original.store.hashKv(0);
    for (let iterations = 0; iterations < 30; iterations += 3) {
      const { engine, close } = createLoadingEngine();
      const driver = new StoreDriver(engine);
      for (let i = 0; i < 600; i++) await driver.put(putOf(`k${i}`, "x"));
      const hashing = driver.store.hashKv(0);
      for (let i = 0; i < iterations; i++) await yieldControl();
      const snapshot = other.store.openSnapshot();
      await driver.restore(snapshot);
      snapshot.close();
      const { hash } = await hashing;
      // The hash may have finished before the restore did.
      assert.ok([originalHash, expected.hash].includes(hash), `restored after ${iterations} iterations`);
      assert.equal((await driver.store.hashKv(0)).hash, expected.hash);
      await engine.settled();
      await close?.();
    }
  });

  it("does not depend on the progress of a compaction", async () => {
    let release = (): void => {};
    const held = createStore({ pauseCompaction: () => new Promise((resolve) => (release = resolve)) });
    const free = createStore();
    for (const { store } of [held, free]) {
      for (let i = 0; i < 4_000; i++) store.put(putOf(`k${i % 700}`, `value ${i}`));
      for (let i = 0; i < 300; i++) store.deleteRange(deleteOf(`k${i}`));
      store.compact(4_100);
    }
    await free.store.compactionFinished();
    while (held.engine.stats().records === 4_300) await new Promise((resolve) => setImmediate(resolve));
    assert.ok(
      held.engine.stats().records > free.engine.stats().records,
      "the compaction must be only partly done",
    );
    for (const revision of [0, 4_101, 4_200]) {
      assert.deepEqual(await held.store.hashKv(revision), await free.store.hashKv(revision));
    }
    assert.equal(held.store.stats().records > free.store.stats().records, true);
    release();
  });

  it("returns the same hash for a revision before and after a small store is compacted at that revision", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const prng = createPrng(seed);
      const { store, engine } = createStore();
      for (let compactRevision = -1, round = 0; round < 4; round++) {
        const keys = 1 + prng.below(400);
        for (let i = prng.below(1_500); i >= 0; i--) {
          const key = `k${prng.below(keys)}`;
          if (prng.below(3) === 0) store.deleteRange(deleteOf(key));
          else store.put(putOf(key, `value ${i}`));
        }
        // Sometimes delete all keys, so that the compaction keeps nothing.
        if (prng.below(4) === 0) store.deleteRange(deleteOf("a", "z"));
        const revision = store.currentRevision - prng.below(3);
        if (revision <= Math.max(1, compactRevision)) continue;
        const scope = { compactRevision, revision, keptTombstones: "recent" } as const;
        const hash = await hashRecords(engine, scope, yieldControl);
        store.compact(revision);
        await store.compactionFinished();
        const remembered = { hash, compactRevision, hashRevision: revision };
        assert.deepEqual(await store.hashKv(revision), remembered, `seed ${seed}`);
        compactRevision = revision;
      }
    }
  });

  it("returns the same hash during and after a compaction if all keys have been deleted", async () => {
    const started = createStore({ pauseCompaction: () => new Promise(() => {}) });
    const finished = createStore();
    for (const { store } of [started, finished]) {
      for (let i = 0; i < 1_500; i++) store.put(putOf("k", String(i)));
      store.deleteRange(deleteOf("k"));
      store.compact(1_400);
    }
    await finished.store.compactionFinished();
    assert.deepEqual(await started.store.hashKv(0), await finished.store.hashKv(0));
  });

  it("returns the correct hash during a compaction that keeps just one old record, whatever that record's revision", async () => {
    const revisions = 2_000;
    const compactRevision = 1_501;
    for (const position of [2, 255, 256, 257, 511, 512, 769, 1_231, 1_232, 1_744, 1_745, 1_998]) {
      const paused = Promise.withResolvers<void>();
      const { store, engine } = createStore({
        pauseCompaction: () => {
          paused.resolve();
          return new Promise(() => {});
        },
      });
      while (store.currentRevision < revisions) {
        if (store.currentRevision + 1 === position) store.put(putOf("kept", "x"));
        else if (store.currentRevision + 1 === compactRevision) store.put(putOf("b", "put"));
        else if (engine.latest(bytes("b")) === undefined) store.put(putOf("b", "x"));
        else store.deleteRange(deleteOf("b"));
      }
      if (engine.latest(bytes("b")) !== undefined) store.deleteRange(deleteOf("b"));
      const all = engine.records(0, store.currentRevision).next(2 * revisions) as VersionedRecord[];
      const hashed = all.filter(({ modRevision, key }) => modRevision > compactRevision || key === "kept");
      store.compact(compactRevision);
      await paused.promise;
      let read = 0;
      const { records } = engine;
      engine.records = (from, to) => {
        const cursor = records.call(engine, from, to);
        const next = (countMax: number): readonly VersionedRecord[] => {
          const page = cursor.next(countMax) as VersionedRecord[];
          read += page.length;
          return page;
        };
        return { next, close: () => cursor.close() };
      };
      assert.equal((await store.hashKv(0)).hash, checksumOf(hashed), `kept at ${position}`);
      const examined = read - engine.stats().records;
      assert.ok(
        examined <= 257 + 3 * (store.currentRevision - position),
        `${examined} records were examined to find the record at ${position}`,
      );
    }
  });

  it("is not affected by concurrent writes", async () => {
    const quiet = createStore();
    const busy = createStore({
      yieldControl: async () => {
        busy.store.put(putOf("k1", "later"));
        busy.store.deleteRange(deleteOf("k2"));
        await new Promise((resolve) => setImmediate(resolve));
      },
    });
    for (const { store } of [quiet, busy]) for (let i = 0; i < 2_000; i++) store.put(putOf(`k${i}`, "x"));
    assert.deepEqual(await busy.store.hashKv(0), await quiet.store.hashKv(0));
    assert.ok(busy.store.currentRevision > quiet.store.currentRevision);
  });

  it("computes one hash at a time, and shares the result among concurrent requests for the same revision", async () => {
    let [running, concurrencyMax, passes] = [0, 0, 0];
    const engine = new (class extends MemoryEngine {
      override records(...bounds: Parameters<MemoryEngine["records"]>): ReturnType<MemoryEngine["records"]> {
        const cursor = super.records(...bounds);
        passes++;
        concurrencyMax = Math.max(concurrencyMax, ++running);
        return { next: (max) => cursor.next(max), close: () => [running--, cursor.close()] };
      }
    })();
    const { store } = new StoreDriver(engine);
    for (let i = 0; i < 2_000; i++) store.put(putOf(`k${i}`, "x"));
    const alone = [await store.hashKv(0), await store.hashKv(1_000)];
    const passesAlone = passes;
    const together = [0, 1_000, 0, 2_001, 1_000, 0].map((revision) => store.hashKv(revision));
    const [current, older] = alone;
    assert.deepEqual(await Promise.all(together), [current, older, current, current, older, current]);
    assert.equal(passes, 2 * passesAlone);
    assert.equal(concurrencyMax, 1);
  });

  it("is unaffected by a compaction requested meanwhile, which waits until the hash is done", async () => {
    const { store, engine } = createStore();
    for (let i = 0; i < 2_000; i++) store.put(putOf(`k${i % 10}`, "x"));
    const quiet = await store.hashKv(0);
    const hashing = store.hashKv(0);
    store.compact(1_500);
    for (let i = 0; i < 3; i++) await new Promise((resolve) => setImmediate(resolve));
    assert.equal(engine.stats().records, 2_000);
    assert.deepEqual(await hashing, quiet);
    await store.compactionFinished();
    assert.equal(engine.stats().records, 511);
  });

  it("returns the hash of the restored data if a snapshot is restored during the computation", async () => {
    const other = createStore();
    other.store.put(putOf("other", "content"));
    const { store } = createStore();
    for (let i = 0; i < 2_000; i++) store.put(putOf(`k${i}`, "x"));
    const hashing = store.hashKv(0);
    const snapshot = other.store.openSnapshot();
    const restore = store.restore(snapshot);
    restore.append([...recordsIn(snapshot)]);
    await restore.prepare();
    restore.finish();
    snapshot.close();
    assert.deepEqual(await hashing, await other.store.hashKv(0));
  });

  it("rejects revisions below the compact revision and above the current revision", async () => {
    const { store } = createStore();
    for (let i = 0; i < 10; i++) store.put(putOf("k", "x"));
    await assert.rejects(store.hashKv(12), { code: "futureRevision" });
    store.compact(5);
    await assert.rejects(store.hashKv(4), { code: "compacted" });
    assert.equal((await store.hashKv(5)).compactRevision, 5);
    await store.compactionFinished();
    assert.equal((await store.hashKv(5)).compactRevision, -1, "the compaction's own hash must be returned");
  });
});
