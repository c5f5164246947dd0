import assert from "node:assert/strict";
import type { RangeResponse } from "../../../../src/codec/index.ts";
import { FIRST_REVISION, NEVER_COMPACTED } from "../../../../src/server/mvcc/revision.ts";
import {
  bytes,
  codeOf,
  createStore,
  deleteOf,
  gatheredFrom,
  op,
  putOf,
  rangeOf,
  recordsIn,
  recordsOf,
  txnOf,
  yieldControl,
} from "./store-fixture.ts";

describe("MVCC Store", () => {
  it("starts at revision 1 without a compaction, and creates revision 2 with the first write", () => {
    const { store } = createStore();
    assert.deepEqual([store.currentRevision, store.compactRevision], [FIRST_REVISION, NEVER_COMPACTED]);
    assert.equal(store.put(putOf("a")).header?.revision, 2);
    assert.equal(store.currentRevision, 2);
  });

  it("keeps the revision if a delete finds nothing, and otherwise returns the count and the previous values", () => {
    const { store } = createStore();
    store.put(putOf("a", "1"));
    store.put(putOf("b", "2"));
    assert.deepEqual(store.deleteRange(deleteOf("x", "z", true)), {
      header: { clusterId: 0n, memberId: 0n, revision: 3, raftTerm: 0 },
      deleted: 0,
      prevKvs: [],
    });
    const deleted = store.deleteRange(deleteOf("a", "\0", true));
    assert.deepEqual([deleted.deleted, deleted.header?.revision], [2, 4]);
    assert.deepEqual(
      deleted.prevKvs.map((kv) => kv.value),
      ["1", "2"],
    );
  });

  it("creates a new revision for a put of the same value, and returns prev_kv only on request", () => {
    const { store } = createStore();
    assert.equal(store.put(putOf("a", "v", { prevKv: true })).prevKv, undefined);
    const { prevKv, header } = store.put(putOf("a", "v", { prevKv: true }));
    assert.deepEqual([prevKv?.modRevision, header?.revision], [2, 3]);
    assert.equal(store.put(putOf("a", "v")).prevKv, undefined);
  });

  it("changes nothing if a put is rejected", () => {
    const { store } = createStore();
    assert.equal(
      codeOf(() => store.put(putOf("a", "", { lease: 1n }))),
      "leaseNotFound",
    );
    assert.equal(store.currentRevision, 1);
  });

  it("deletes the keys of a revoked lease in ascending order, in one revision", () => {
    const { store } = createStore();
    for (const key of ["a", "b", "c"]) store.put(putOf(key));
    const seen: string[] = [];
    store.onCommit((revision, records) =>
      seen.push(`${revision}:${records?.map((record) => record.key).join("")}`),
    );
    assert.equal(store.deleteKeys(["c", "missing", "a", "a"].map(bytes)), true);
    assert.equal(store.deleteKeys(["c"].map(bytes)), false);
    assert.deepEqual(seen, ["5:ac"]);
    assert.equal(store.currentRevision, 5);
  });

  it("yields to the event loop during a large delete, and shows readers the old state until the delete has finished", async () => {
    const keys = Array.from({ length: 40 }, (_, i) => `k${i + 10}`);
    for (const isTxn of [false, true]) {
      const all = rangeOf("k", { rangeEnd: "l" });
      const states: unknown[] = [];
      const readState = async (): Promise<unknown> => {
        const snapshot = store.openSnapshot();
        const records = await gatheredFrom(snapshot);
        snapshot.close();
        return {
          revision: store.currentRevision,
          all: store.range(all),
          page: store.range({ ...all, limit: 3 }),
          counted: store.range({ ...all, countOnly: true }),
          one: store.range(rangeOf("k10")),
          last: store.lastChange(bytes("k10")),
          hash: await store.hashKv(0),
          records,
        };
      };
      const yieldControl = async (): Promise<void> => {
        if (isDeleting) states.push(await readState());
      };
      let isDeleting = false;
      const { store, leases } = createStore({ deletesPerSliceMax: 7, yieldControl });
      leases.grant(1n);
      for (const [i, key] of keys.entries()) store.put(putOf(key, `${i}`, { lease: i % 2 === 0 ? 1n : 0n }));
      const notified: unknown[] = [];
      store.onCommit((_, records) => notified.push(records?.length));
      const before = await readState();

      isDeleting = true;
      const request = deleteOf("k", "l", true);
      const operations = [op.put("k0"), op.del("k", "l", true), op.put("m")];
      const result = isTxn ? store.txn(txnOf({ success: operations })) : store.deleteRange(request);
      assert.ok((result as unknown) instanceof Promise);
      const deleted = JSON.stringify(await result, (_, value) =>
        typeof value === "bigint" ? `${value}` : value,
      );
      isDeleting = false;

      assert.ok(deleted.includes(`"deleted":${isTxn ? 41 : 40}`), deleted);
      assert.ok(states.length >= 5, `${states.length} yields`);
      for (const seen of states) assert.deepEqual(seen, before);
      assert.deepEqual(notified, [isTxn ? 43 : 40]);
      assert.equal(store.currentRevision, 42);
      assert.equal(store.range(all).count, 0);
      assert.deepEqual(leases.keysOf(1n), []);
    }
  });

  it("yields during a long range read, and returns the state at the time of the call despite writes and compactions", async () => {
    const count = 25_000;
    const keyOf = (i: number): string => `k${100_000 + i}`;
    const all = { rangeEnd: "l", revision: 0 };
    const page = rangeOf("k", { ...all, limit: 3 });
    const historical = { revision: count - 9 };
    const reads = [
      rangeOf("k", all),
      rangeOf("k", { ...all, limit: 15_000 }),
      rangeOf("k", { ...all, minModRevision: 3 }),
      { ...page, ...historical },
      rangeOf("k", { ...all, ...historical }),
      rangeOf("k", { ...all, ...historical, countOnly: true }),
    ];
    let writeMore: (() => void) | undefined;
    let iterations = 0;
    const { store } = createStore({
      yieldControl: async () => {
        await yieldControl();
        iterations++;
        writeMore?.();
      },
    });
    for (let i = 0; i < count; i++) store.put(putOf(keyOf(i), "then"));
    // After this many creations, a count at the past revision visits the keys of the range.
    for (let i = 0; i < count; i++) store.put(putOf(`other ${i}`));
    const startReads = (): (RangeResponse | Promise<RangeResponse>)[] => [
      ...reads.map((read) => store.range(read) as RangeResponse | Promise<RangeResponse>),
      ...reads.map(async (request) => {
        const { responses } = await store.readTxn(txnOf({ success: [{ case: "range", request }] }));
        return responses[0]?.response as RangeResponse;
      }),
    ];
    const expected = await Promise.all(startReads());
    assert.deepEqual(
      expected.slice(0, reads.length).map(({ kvs, count, more }) => [kvs.length, count, more]),
      [
        [count, count, false],
        [15_000, count, true],
        [count - 1, count, false],
        [3, count - 10, true],
        [count - 10, count - 10, false],
        [0, count - 10, false],
      ],
    );
    assert.ok(
      !(store.range(page) instanceof Promise),
      "a short page at the current revision must be returned synchronously",
    );

    writeMore = () => {
      const i = (iterations * 7_919) % count;
      store.put(putOf(keyOf(i), "later"));
      store.deleteRange(deleteOf(keyOf(i + 1)));
      store.put(putOf(`${keyOf(i)} new`));
      if (iterations % 3 === 0) store.compact(store.currentRevision);
    };
    iterations = 0;
    const results = startReads();
    for (const result of results) assert.ok(result instanceof Promise);
    assert.deepEqual(await Promise.all(results), expected);
    assert.ok(iterations >= 20, `${iterations} yields for twelve reads of 25,000 keys`);
  });

  it("makes concurrent long reads take turns, so that only one of them runs per event-loop iteration", async () => {
    let slices = 0;
    let slicesMax = 0;
    const { store } = createStore({
      yieldControl: async () => {
        slices++;
        slicesMax = Math.max(slicesMax, slices);
        await yieldControl();
        slices--;
      },
    });
    for (let i = 0; i < 35_000; i++) store.put(putOf(`k${10_000 + i}`));
    const request = rangeOf("k", { rangeEnd: "l", revision: 30_000 });
    const success = [{ case: "range", request } as const];
    const reads = Array.from({ length: 20 }, (_, i) =>
      i % 2 === 0 ? store.range(request) : store.readTxn(txnOf({ success })),
    );
    assert.equal((await Promise.all(reads)).length, 20);
    assert.equal(slicesMax, 1);
  });

  it("serves a range read with a small limit at a past revision synchronously if the total key count is not needed", () => {
    const { store } = createStore();
    for (let i = 0; i < 12_000; i++) store.put(putOf(`k${10_000 + i}`));
    store.put(putOf("k10000", "later"));
    const request = rangeOf("k", { rangeEnd: "l", revision: 12_001, limit: 2 });
    const page = store.range(request, false);
    assert.deepEqual(
      [page.kvs.map(({ key, value }) => key + value), page.more],
      [["k10000", "k10001"], true],
    );
    const last = store.range({ ...request, key: bytes("k21998") }, false);
    assert.deepEqual([last.kvs.length, last.more, last.count], [2, false, 2]);
  });

  it("notifies listeners in order of registration, after the new revision is readable", () => {
    const { store } = createStore();
    const seen: string[] = [];
    store.onCommit((revision) =>
      seen.push(`first ${revision} ${store.range(rangeOf("a")).header?.revision}`),
    );
    store.onCommit((revision) => seen.push(`second ${revision}`));
    store.put(putOf("a"));
    store.deleteRange(deleteOf("x"));
    assert.deepEqual(seen, ["first 2 2", "second 2"]);
  });

  it("rejects reads below the compact revision immediately, and serves reads at or above it", () => {
    const { store } = createStore();
    for (let i = 0; i < 5; i++) store.put(putOf("a", String(i)));
    store.compact(4);
    assert.equal(store.compactRevision, 4);
    const code = (revision: number): string => codeOf(() => store.range(rangeOf("a", { revision })));
    assert.deepEqual([3, 4, 6, 7].map(code), ["compacted", "none", "none", "futureRevision"]);
    assert.equal(store.range(rangeOf("a", { revision: 4 })).kvs[0]?.value, "2");
  });

  it("accepts a compaction only if its revision is above the previous compaction's and at most the current revision", () => {
    const { store } = createStore();
    const code = (revision: number): string => codeOf(() => store.compact(revision));
    assert.deepEqual([-1, 2, 0, 0, 1, 1].map(code), [
      "compacted",
      "futureRevision",
      "none",
      "compacted",
      "none",
      "compacted",
    ]);
  });

  it("reports the revision at which a key was last written or deleted, until compaction removes the deleted key", () => {
    const { store } = createStore();
    assert.equal(store.lastChange(bytes("a")), undefined);
    store.put(putOf("a"));
    assert.deepEqual(store.lastChange(bytes("a")), { revision: 2, isRemoval: false });
    store.deleteRange(deleteOf("a"));
    store.put(putOf("b"));
    assert.deepEqual(store.lastChange(bytes("a")), { revision: 3, isRemoval: true });
    store.compact(3);
    assert.deepEqual(store.lastChange(bytes("a")), { revision: 3, isRemoval: true });
    store.compact(4);
    assert.equal(store.lastChange(bytes("a")), undefined);
    assert.deepEqual(store.lastChange(bytes("b")), { revision: 4, isRemoval: false });
  });

  it("keeps its revision across a snapshot and restore, even if all keys were deleted and compacted", async () => {
    const original = createStore();
    original.store.put(putOf("a"));
    original.store.deleteRange(deleteOf("a"));
    original.store.put(putOf("b"));
    original.store.deleteRange(deleteOf("b"));
    original.store.compact(5);
    await original.store.compactionFinished();
    const copy = createStore();
    const snapshot = original.store.openSnapshot();
    const restore = copy.store.restore(snapshot);
    restore.append([...recordsIn(snapshot)]);
    await restore.prepare();
    restore.finish();
    assert.deepEqual([copy.store.currentRevision, copy.store.compactRevision], [5, 5]);
    assert.equal(copy.store.put(putOf("c")).header?.revision, 6);
  });

  it("keeps a snapshot unchanged by writes and compactions that happen while it is read", async () => {
    const { store, engine } = createStore();
    for (let i = 0; i < 3_000; i++) store.put(putOf(`k${i % 100}`, String(i)));
    const snapshot = store.openSnapshot();
    const records = recordsIn(snapshot);
    const first = records.next().value;
    for (let i = 0; i < 3_000; i++) store.put(putOf(`k${i % 100}`, "later"));
    store.compact(5_000);
    for (let i = 0; i < 20; i++) await yieldControl();
    assert.equal(engine.stats().records, 6_000, "the compaction must wait while the snapshot is open");
    const revisions = [first, ...records].map((record) => record?.modRevision);
    assert.deepEqual(
      revisions,
      Array.from({ length: 3_000 }, (_, i) => i + 2),
    );
    snapshot.close();
    await store.compactionFinished();
    assert.equal(engine.stats().records, 6_001 - 5_000 + 100);
  });

  it("omits from a snapshot exactly the records that a running compaction will remove", async () => {
    const { store, engine } = createStore();
    store.put(putOf("old", "1")); // 2
    store.put(putOf("gone", "1")); // 3
    store.put(putOf("kept", "1")); // 4
    store.deleteRange(deleteOf("old")); // 5
    store.put(putOf("kept", "2")); // 6
    store.deleteRange(deleteOf("gone")); // 7
    store.put(putOf("kept", "3")); // 8
    store.compact(7);
    const snapshot = store.openSnapshot();
    assert.equal(engine.stats().records, 7, "nothing is removed yet");
    const taken = (await gatheredFrom(snapshot)).map(({ key, modRevision }) => [key, modRevision]);
    assert.deepEqual(taken, [
      ["kept", 6],
      ["gone", 7],
      ["kept", 8],
    ]);
    assert.equal(snapshot.finishedCompactRevision, 7);
    snapshot.close();
    await store.compactionFinished();
    const left = store.openSnapshot();
    assert.deepEqual(
      [...recordsIn(left)].map(({ key, modRevision }) => [key, modRevision]),
      taken,
    );
    left.close();
  });

  it("reads a snapshot during a compaction without blocking the compaction or the event loop", async () => {
    const { store, engine } = createStore();
    for (let i = 0; i < 60_000; i++) store.put(putOf(`k${i % 100}`, String(i)));
    store.compact(59_000);
    const snapshot = store.openSnapshot();
    let iterations = 0;
    let isRead = false;
    const counted = (async () => {
      for (; !isRead; iterations++) await yieldControl();
    })();
    const gathered = await gatheredFrom(snapshot);
    isRead = true;
    await counted;
    assert.ok(iterations > 10, `${iterations} iterations while skipping 59,000 records`);
    await store.compactionFinished();
    assert.equal(
      engine.stats().records,
      60_001 - 59_000 + 100,
      "the compaction must finish while the snapshot is open",
    );
    snapshot.close();
    const after = store.openSnapshot();
    assert.deepEqual(gathered, [...recordsIn(after)]);
    after.close();
  });

  it('fails the reading of a snapshot with a "leader changed" error if another snapshot replaces the store\'s contents', async () => {
    const { store } = createStore();
    for (let i = 0; i < 10; i++) store.put(putOf("a"));
    const snapshot = store.openSnapshot();
    const pages = (snapshot.pages as Iterable<unknown>)[Symbol.iterator]();
    pages.next();
    const restore = store.restore({ currentRevision: 1, compactRevision: -1, finishedCompactRevision: -1 });
    await restore.prepare();
    restore.finish();
    assert.throws(() => pages.next(), { code: "leaderChanged" });
    snapshot.close();
  });

  it("changes nothing during a restore until finish()", async () => {
    const { store } = createStore();
    for (let i = 0; i < 10; i++) store.put(putOf("a"));
    const restore = store.restore({ currentRevision: 1, compactRevision: -1, finishedCompactRevision: -1 });
    await restore.prepare();
    assert.equal(store.currentRevision, 11);
    assert.equal(store.stats().records, 10);
    restore.finish();
    assert.equal(store.currentRevision, 1);
    assert.equal(store.stats().records, 0);
  });

  it("attaches live keys to their leases on restore", async () => {
    const original = createStore();
    original.leases.grant(1n);
    for (let i = 0; i < 2_500; i++) original.store.put(putOf(`k${i}`, "", { lease: i % 2 === 0 ? 1n : 0n }));
    original.store.put(putOf("k0"));
    const copy = createStore();
    copy.leases.grant(1n);
    const snapshot = original.store.openSnapshot();
    const restore = copy.store.restore(snapshot);
    restore.append([...recordsIn(snapshot)]);
    await restore.prepare();
    restore.finish();
    snapshot.close();
    assert.deepEqual(copy.leases.keysOf(1n), original.leases.keysOf(1n));
    assert.equal(copy.leases.keysOf(1n).length, 1_249);
  });

  it("gives the same snapshot at any stage of a compaction", async () => {
    for (let slices = 0; slices < 4; slices++) {
      let pauses = 0;
      const pauseCompaction = (): Promise<void> =>
        pauses++ < slices ? yieldControl() : new Promise(() => {});
      const original = createStore({ pauseCompaction });
      for (let i = 0; i < 1_500; i++) {
        original.store.put(putOf(`k${i % 700}`, String(i)));
        if (i % 3 === 0) original.store.deleteRange(deleteOf(`k${i % 700}`));
      }
      const done = createStore();
      const whole = original.store.openSnapshot();
      const restore = done.store.restore(whole);
      restore.append([...recordsIn(whole)]);
      await restore.prepare();
      restore.finish();
      whole.close();
      for (const { store } of [original, done]) store.compact(1_900);
      await done.store.compactionFinished();
      for (let i = 0; i < 20; i++) await yieldControl();
      const snapshot = original.store.openSnapshot();
      assert.deepEqual([snapshot.compactRevision, snapshot.finishedCompactRevision], [1_900, 1_900]);
      const found = await gatheredFrom(snapshot);
      assert.deepEqual(found, [...recordsIn(done.store.openSnapshot())], `after ${slices} batches`);
    }
  });

  it("resumes an unfinished compaction after a restore", async () => {
    const original = createStore();
    for (let i = 0; i < 3_000; i++) original.store.put(putOf("a", String(i)));
    const snapshot = original.store.openSnapshot();
    const copy = createStore();
    const restore = copy.store.restore({ ...snapshot, compactRevision: 2_500 });
    restore.append([...recordsIn(snapshot)]);
    await restore.prepare();
    restore.finish();
    await copy.store.compactionFinished();
    assert.equal(copy.store.stats().records, 502);
    assert.deepEqual(copy.store.compactionHashes, [], "a partly compacted history must not be hashed");
    copy.store.compact(2_600);
    await copy.store.compactionFinished();
    assert.equal(copy.store.compactionHashes.length, 1);
  });

  it("fails an assertion when restoring a snapshot with inconsistent revisions", () => {
    const { store } = createStore();
    const states = [
      { currentRevision: 5, compactRevision: 3, finishedCompactRevision: 4 },
      { currentRevision: 5, compactRevision: 6, finishedCompactRevision: 4 },
    ];
    for (const state of states) assert.throws(() => store.restore(state), { name: "AssertionError" });
    const other = createStore();
    for (let i = 0; i < 5; i++) other.store.put(putOf("a"));
    const records = recordsOf(other.engine);
    const restore = store.restore({ currentRevision: 3, compactRevision: -1, finishedCompactRevision: -1 });
    assert.throws(() => restore.append(records), { name: "AssertionError" });
  });
});
