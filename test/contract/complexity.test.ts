/**
 * Checks that the cost of a request follows its result and not the size of the store. Each test counts the steps
 * of the same requests in two stores, one with ten times the keys and ten times the history of the other.
 * With METASTORE_FULL=1 the stores have 100,000 and 1,000,000 keys.
 */

import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { type RangeRequest, sortOrder, sortTarget } from "../../src/codec/index.ts";
import { createPrng } from "../../src/lib/prng.ts";
import { WatchHub, watchCatchUpLimits } from "../../src/server/watch/index.ts";
import { skipIf } from "../support/harness/skip.ts";
import { bytes, deleteOf, op, putOf, rangeOf, txnOf } from "../unit/server/mvcc/store-fixture.ts";
import { createRequest, ManualClock, RecordingSink } from "../unit/server/watch/watch-fixture.ts";
import { type EngineName, hotKey, keyAt, MeteredStore, stepsOf } from "./complexity-fixture.ts";
import { rocksSkipReason } from "./rocks-module.ts";

const isFull = process.env.METASTORE_FULL === "1";
const SMALL_KEYS = isFull ? 100_000 : 2_000;
/** Number of versions of one key in the smaller store, and also its number of deleted keys. */
const SMALL_DEPTH = isFull ? 10_000 : 1_000;
const PAGE_KEYS = 100;
/** Number of requests whose steps are added up, because a count's cost depends on where its range starts. */
const SAMPLES = 10;

interface Subject {
  readonly driver: MeteredStore;
  readonly keys: number;
  readonly depth: number;
  /** The revision just before the first version of the key with many versions. */
  readonly hotRevision: number;
  readonly hub: WatchHub;
  readonly clock: ManualClock;
}

async function createSubject(engine: EngineName, scale: number): Promise<Subject> {
  const [keys, depth] = [scale * SMALL_KEYS, scale * SMALL_DEPTH];
  const driver = await MeteredStore.open(engine);
  const { store } = driver;
  await driver.fill("/keys/", keys);
  await driver.fill("/lock/", 20);
  await driver.fill("/queue/", depth + 1);
  await driver.deleteRange(deleteOf("/queue/", keyAt(depth, "/queue/")));
  for (const key of ["/hot/a", "/hot/z", "/hot/zz"]) await driver.put(putOf(key));
  const hotRevision = store.currentRevision;
  await driver.overwrite(depth);
  await driver.txn(txnOf({ success: [op.put("/hot/z", "changed"), op.del("/hot/zz")] }));
  const clock = new ManualClock();
  const options = { clock, prng: createPrng(1), progressIntervalMs: 600_000, catchUp: watchCatchUpLimits };
  const hub = new WatchHub({ source: store.watchSource, ...options });
  store.onCommit(hub.notify);
  return { driver, keys, depth, hotRevision, hub, clock };
}

/** Updates the key at `index`, creates a key after it, and replaces that with another. */
async function writeNear({ driver }: Subject, index: number): Promise<void> {
  const created = `${keyAt(index)}+${driver.store.currentRevision}`;
  await driver.txn(txnOf({ success: [op.put(keyAt(index), "changed"), op.put(created)] }));
  await driver.txn(txnOf({ success: [op.del(created), op.put(`${created}+`)] }));
}

/** Creates keys that take more than the 4 MiB in which an engine remembers recent creations and deletions. */
function overflowCountHistory({ driver }: Subject): Promise<void> {
  return driver.fill(`/long/${driver.store.currentRevision}${"x".repeat(50_000)}`, 100);
}

/**
 * Returns the steps of reads that start in the first half of the keys and extend to their end. Keys in the range are
 * written before each read. With `isPast`, the read is at the revision before those writes.
 */
async function stepsOfReads(
  subject: Subject,
  fields: Partial<RangeRequest>,
  isPast = false,
): Promise<number> {
  const { driver, keys } = subject;
  let steps = 0;
  for (let i = 0; i < SAMPLES; i++) {
    const index = (i * keys) / SAMPLES / 2 + 37 * i;
    const revision = isPast ? driver.store.currentRevision : 0;
    await writeNear(subject, index + 1);
    await driver.flush();
    await writeNear(subject, index + 2);
    steps += await stepsOf(async () => {
      const request = rangeOf(keyAt(index), { rangeEnd: "/keys0", revision, ...fields });
      const { kvs, count } = await driver.store.range(request);
      assert.equal(kvs.length, request.limit);
      assert.ok(count >= keys - index);
    });
  }
  return steps;
}

/** Returns the steps of creating a watcher with `prev_kv` on all keys, and of delivering 100 updates to it. */
async function stepsOfWatch({ driver, keys, hub, clock }: Subject, isReplayed: boolean): Promise<number> {
  const startRevision = driver.store.currentRevision + 1;
  const update = async (): Promise<void> => {
    for (let i = 0; i < 100; i++) await driver.put(putOf(keyAt((i * keys) / 100), "watched"));
    await driver.flush();
  };
  if (isReplayed) await update();
  const sink = new RecordingSink();
  const stream = hub.openStream(sink);
  const events = () => sink.deliveries.flatMap((delivery) => delivery.events);
  const steps = await stepsOf(async () => {
    stream.create(
      createRequest({ key: bytes("/keys/"), rangeEnd: bytes("/keys0"), startRevision, prevKv: true }),
    );
    if (!isReplayed) await update();
    while (events().length < 100) {
      clock.runNext();
      await nextIteration();
    }
  });
  stream.close();
  assert.ok(events().every(({ event }) => event.prevKv !== undefined));
  return steps;
}

for (const engine of ["memory", "rocksdb"] as const) {
  describe(`With ten times the keys and history, the ${engine} engine takes at most twice the steps`, function () {
    this.timeout(isFull ? 900_000 : 60_000);
    const subjects: Subject[] = [];

    before(async function () {
      skipIf(this, engine === "rocksdb" && rocksSkipReason);
      for (const scale of [1, 10]) subjects.push(await createSubject(engine, scale));
    });

    after(async () => {
      for (const { hub, driver } of subjects.splice(0)) {
        hub.close();
        await driver.close();
      }
    });

    /** Defines a test that compares the steps that `measure` returns for the two stores. */
    function scales(name: string, measure: (subject: Subject) => Promise<number>): void {
      it(name, async () => {
        const steps: number[] = [];
        for (const subject of subjects) {
          await subject.driver.flush();
          steps.push(await measure(subject));
        }
        const [small, large] = steps as [number, number];
        assert.ok(large <= 2 * small, `${small} steps in the small store, but ${large} in the large one`);
      });
    }

    scales("for a page at the current revision, during writes", (subject) =>
      stepsOfReads(subject, { limit: PAGE_KEYS }),
    );

    scales("for a page at a past revision, during writes", (subject) =>
      stepsOfReads(subject, { limit: PAGE_KEYS }, true),
    );

    scales("for a page with a revision filter, during writes", (subject) =>
      stepsOfReads(subject, { limit: PAGE_KEYS, maxModRevision: subject.hotRevision }),
    );

    scales("for the first key of a range, without its value", (subject) =>
      stepsOfReads(subject, { limit: 1, keysOnly: true }),
    );

    scales("for a count at the current revision, during writes", (subject) =>
      stepsOfReads(subject, { countOnly: true }),
    );

    scales("for a count at a past revision, during writes", (subject) =>
      stepsOfReads(subject, { countOnly: true }, true),
    );

    scales("for a watch event that is delivered as it happens", (subject) => stepsOfWatch(subject, false));

    scales("for a watch event that is replayed from history", (subject) => stepsOfWatch(subject, true));

    scales("for the oldest and the newest waiter of a lock", ({ driver }) =>
      stepsOf(async () => {
        const first = { rangeEnd: "/lock0", limit: 1, sortTarget: sortTarget.create };
        const last = {
          ...first,
          sortOrder: sortOrder.descend,
          maxCreateRevision: driver.store.currentRevision,
        };
        await driver.txn(
          txnOf({
            success: [op.put("/lock/new"), op.range("/lock/", { ...first, sortOrder: sortOrder.ascend })],
          }),
        );
        assert.equal((await driver.store.range(rangeOf("/lock/", last))).kvs.length, 1);
      }),
    );

    scales("for an old version of a key with many versions", ({ driver, depth, hotRevision }) =>
      stepsOf(async () => {
        const { kvs } = await driver.store.range(rangeOf(hotKey, { revision: hotRevision + depth / 2 }));
        assert.equal(kvs[0]?.version, depth / 2);
      }),
    );

    scales(
      "for a list at a past revision that passes a key with many versions",
      ({ driver, depth, hotRevision }) =>
        stepsOf(async () => {
          for (const version of [0, 1, 255, 256, 257, depth / 2, depth - 1, depth]) {
            const request = rangeOf("/hot/", { rangeEnd: "/hot0", revision: hotRevision + version });
            const { kvs } = await driver.store.range(request);
            assert.deepEqual(
              kvs.map((kv) => `${kv.key} ${kv.version}`),
              ["/hot/a 1", ...(version === 0 ? [] : [`${hotKey} ${version}`]), "/hot/z 1", "/hot/zz 1"],
            );
          }
        }),
    );

    // RocksDB skips its own deletion markers internally, where the meter cannot count them.
    if (engine === "memory")
      scales("for the first key after many deleted keys", ({ driver, depth }) =>
        stepsOf(async () => {
          const { kvs } = await driver.store.range(rangeOf("/queue/", { rangeEnd: "/queue0", limit: 1 }));
          assert.equal(kvs[0]?.key, keyAt(depth, "/queue/"));
        }),
      );

    scales("for deleting a short range and the keys of a lease", async ({ driver }) => {
      await driver.fill("/gone/", 100);
      const leased = Array.from({ length: 50 }, (_, i) => bytes(keyAt(i, "/gone/")));
      return await stepsOf(async () => {
        await driver.deleteKeys(leased);
        assert.equal((await driver.deleteRange(deleteOf("/gone/", "/gone0"))).deleted, 50);
        await driver.flush();
      });
    });

    scales(
      "for the next page of a list, however many keys were created since its revision",
      async (subject) => {
        const { store } = subject.driver;
        const page = { rangeEnd: "/keys0", limit: PAGE_KEYS, revision: store.currentRevision };
        const { kvs } = await store.range(rangeOf("/keys/", page));
        await overflowCountHistory(subject);
        return await stepsOf(() => store.range(rangeOf(`${kvs.at(-1)?.key}\0`, page)));
      },
    );

    if (engine === "rocksdb")
      scales(
        "for a count at a revision whose later creations and deletions are no longer in memory",
        async (subject) => {
          const { store } = subject.driver;
          const request = rangeOf("/keys/", { rangeEnd: "/keys0", countOnly: true });
          const { count } = await store.range(request);
          const revision = store.currentRevision;
          await writeNear(subject, 7);
          await subject.driver.deleteRange(deleteOf(keyAt(300), keyAt(305)));
          await overflowCountHistory(subject);
          await writeNear(subject, 9);
          return await stepsOf(async () => {
            const counted = store.range({ ...request, revision });
            // This write arrives while the count is running.
            await writeNear(subject, 11);
            assert.equal((await counted).count, count);
          });
        },
      );

    // This test comes last, because it removes the history that the others read.
    scales("for a compaction that removes few records", async ({ driver }) => {
      const { store, engine: records } = driver;
      const compact = async (): Promise<void> => {
        while (!(await records.compactStep(store.currentRevision, 1_000)));
      };
      // A deletion at the compact revision would be left for the second compaction.
      await driver.put(putOf("/other"));
      await compact();
      for (let i = 0; i < 100; i++) await driver.put(putOf(keyAt(i), "again"));
      await driver.flush();
      const before = store.stats().records;
      const steps = await stepsOf(compact);
      assert.equal(store.stats().records, before - 100);
      return steps;
    });
  });
}

describe("A count at a past revision on RocksDB", () => {
  it("is correct and does not read all later changes if they outnumber the keys in the range", async function () {
    skipIf(this, rocksSkipReason);
    const driver = await MeteredStore.open("rocksdb");
    try {
      await driver.fill("/keys/", 1_000);
      const revision = driver.store.currentRevision;
      await driver.fill(`/long/${"x".repeat(1_000)}`, 5_000);
      await driver.deleteRange(deleteOf(keyAt(0), keyAt(10)));
      const request = rangeOf("/keys/", { rangeEnd: "/keys0", countOnly: true, revision });
      const steps = await stepsOf(async () => assert.equal((await driver.store.range(request)).count, 1_000));
      assert.ok(steps < 4_000, `${steps} steps`);
    } finally {
      await driver.close();
    }
  });
});
