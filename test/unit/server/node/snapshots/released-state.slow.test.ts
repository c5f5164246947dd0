import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { createPrng } from "../../../../../src/lib/prng.ts";
import { SnapshotTransfer } from "../../../../../src/server/node/snapshots/snapshot-transfer.ts";
import { emptyConfState } from "../../../../../src/server/raft/index.ts";
import type { StateMachine } from "../../../../../src/server/state/index.ts";
import { WatchHub, watchCatchUpLimits } from "../../../../../src/server/watch/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { applyTo, createState } from "../../../../simulation/members/state-member.ts";
import { rangeRequest } from "../../../../simulation/workload/requests.ts";
import { collectGarbage, untilCollected } from "../../../../support/harness/garbage.ts";
import { partialNode } from "../../../../support/partial-node.ts";
import { putRequest } from "../node-fixture.ts";

const LEASE = 7n;
const OLD_PUTS = 20;
const NEW_PUTS = 30;
const KEY = fromUtf8("key/0");
const retryable = { code: "leaderChanged" };

/** Returns the state after the first `puts` of a fixed sequence of puts. Each has a new key, and all share a lease. */
function stateAfter(puts: number): StateMachine {
  const state = createState({ yieldControl: () => nextIteration() });
  state.lessor.restore({ leaseTimeMs: 0, leases: [{ id: LEASE, ttlSeconds: 60, deadlineMs: undefined }] });
  for (let i = 0; i < puts; i++) applyTo(state, { kind: "put", request: putRequest(`key/${i}`, "v", LEASE) });
  return state;
}

/** Collects all garbage, and returns the size of the heap. */
function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

function setUp() {
  const state = stateAfter(OLD_PUTS);
  const clock = new SimClock();
  const watchHub = new WatchHub({
    source: state.store.watchSource,
    clock,
    prng: createPrng(1),
    progressIntervalMs: 600_000,
    catchUp: watchCatchUpLimits,
  });

  /** Installs a later state, and runs `whileLoading` after its last chunk has been read. */
  async function install(whileLoading: () => Promise<void>): Promise<void> {
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield* stateAfter(NEW_PUTS).openSnapshot().chunks;
      await whileLoading();
    }
    const node = partialNode({
      state,
      watchHub,
      snapshots: { open: async () => ({ chunks: chunks() }) },
      wal: { appendSnapshotRecord: async () => {}, release() {} },
      snapshotter: { pauseFor: (work: () => Promise<void>) => work(), removeBefore() {} },
      snapshotInstalled: () => watchHub.storeReplaced(),
    });
    await new SnapshotTransfer(node).install({ index: 99, term: 2, confState: emptyConfState });
  }

  /** Watches all keys, and returns the list to which the revisions of the events are added. */
  function watchFrom(startRevision: number): number[] {
    const revisions: number[] = [];
    const stream = watchHub.openStream({
      send: ({ events }) => revisions.push(...events.map(({ event }) => event.kv.modRevision)) >= 0,
    });
    const options = { progressNotify: false, filters: [], prevKv: true, watchId: 0, fragment: false };
    stream.create({ ...options, key: fromUtf8("key/"), rangeEnd: fromUtf8("key0"), startRevision });
    return revisions;
  }

  return { state, clock, install, watchFrom };
}

const reads: Record<string, (state: StateMachine) => unknown> = {
  "a get": ({ store }) => store.range(rangeRequest("key/0", "", 0)),
  "a get of a past revision": ({ store }) => store.range(rangeRequest("key/0", "", 3)),
  "a list": ({ store }) => store.range(rangeRequest("key/", "key0", 0)),
  "a page": ({ store }) => store.range({ ...rangeRequest("key/", "key0", 3), limit: 1 }),
  "a count": ({ store }) => store.range({ ...rangeRequest("key/", "key0", 0), countOnly: true }),
  "a transaction": ({ store }) =>
    store.readTxn({
      compare: [],
      success: [{ case: "range", request: rangeRequest("key/0", "", 0) }],
      failure: [],
    }),
  "a key's last change": ({ store }) => store.lastChange(KEY),
  "a scan of the history": ({ store }) => store.watchSource.records(1, 9),
  "a hash": ({ store }) => store.hashKv(0),
  "a backup": (state) => state.openView().close(),
  "a lease's keys": ({ lessor }) => lessor.keysOf(LEASE),
};

describe("A member with the memory engine that installs a snapshot", () => {
  for (const [name, read] of Object.entries(reads)) {
    it(`rejects ${name} with a retryable error while it loads the snapshot, and serves it and compacts afterwards`, async () => {
      const { state, install } = setUp();
      await install(() => assert.rejects(async () => read(state), retryable));
      await read(state);
      state.store.compact(NEW_PUTS);
      await state.store.compactionFinished();
    });
  }

  it("frees its old records first, even if a backup, a hash, a cursor and a lagging watcher are open", async () => {
    const { state, install, watchFrom } = setUp();
    const record = new WeakRef(state.store.watchSource.at(KEY, 2) ?? assert.fail("no record"));
    const backup = state.openView();
    const cursor = state.store.watchSource.records(1, OLD_PUTS);
    const hashing = state.store.hashKv(0).catch(() => undefined);
    watchFrom(1);
    await install(async () => {
      await hashing;
      await untilCollected(record);
    });
    await assert.rejects(async () => {
      for await (const _ of backup.pages);
    }, retryable);
    cursor.close();
  });

  it("keeps no second copy of a long key that has several versions in the snapshot", async () => {
    const source = createState();
    for (let i = 0; i < 40; i++)
      applyTo(source, { kind: "put", request: putRequest("k".repeat(500_000), "v") });
    const state = createState();
    const bytesBefore = heapBytes();
    const restore = state.beginRestore();
    for await (const chunk of source.openSnapshot().chunks) await restore.load(chunk);
    await restore.prepare();
    restore.finish();
    assert.ok(heapBytes() - bytesBefore < 10 * 500_000);
    assert.equal(state.store.stats().records, source.store.stats().records);
  });

  it("reports its old size and revision meanwhile, so that it does not look empty", async () => {
    const { state, install } = setUp();
    const sizes = () => [
      state.sizeBytes,
      state.leaseBytes,
      state.store.currentRevision,
      state.store.storedBytes(),
    ];
    const before = sizes();
    await install(async () => assert.deepEqual(sizes(), before));
    assert.equal(state.store.stats().liveKeys, NEW_PUTS);
    assert.equal(state.lessor.keysOf(LEASE)?.size, NEW_PUTS);
  });

  it("delivers every event once to watchers that are current, that lag, or that start meanwhile", async () => {
    const { clock, install, watchFrom } = setUp();
    const watched = [watchFrom(0), watchFrom(2)];
    await install(async () => {
      watched.push(watchFrom(0), watchFrom(5));
      clock.advance(1_000);
      assert.deepEqual(watched.flat(), []);
    });
    clock.advance(1_000);
    const from = (first: number) => Array.from({ length: NEW_PUTS + 2 - first }, (_, i) => first + i);
    assert.deepEqual(watched, [from(OLD_PUTS + 2), from(2), from(OLD_PUTS + 2), from(5)]);
  });

  for (const iterations of [0, 1, 2, 3]) {
    it(`abandons a compaction that has run for ${iterations} event-loop iterations`, async () => {
      const { state, install } = setUp();
      for (let i = 0; i < 3_000; i++)
        applyTo(state, { kind: "put", request: putRequest("key/0", "v".repeat(1_000)) });
      applyTo(state, { kind: "deleteRange", request: { key: KEY, rangeEnd: EMPTY, prevKv: false } });
      state.store.compact(state.store.currentRevision);
      for (let i = 0; i < iterations; i++) await nextIteration();
      await install(async () => {
        for (let i = 0; i < 5; i++) await nextIteration();
      });
      state.store.compact(5);
      await state.store.compactionFinished();
      assert.equal(state.store.finishedCompactRevision, 5);
    });
  }
});
