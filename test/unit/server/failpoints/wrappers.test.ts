import assert from "node:assert/strict";
import { FailpointHooks } from "../../../../src/server/failpoints/wrappers.ts";
import type { MemberWal, SnapshotStore } from "../../../../src/server/node/index.ts";
import { emptyConfState, entryType } from "../../../../src/server/raft/index.ts";
import { DiskActivity } from "../../../../src/server/storage/index.ts";
import { createFailpoints } from "./fake-failpoints.ts";

const metadata = { index: 7, term: 2, confState: emptyConfState };
const entry = { term: 1, index: 1, type: entryType.normal, data: new Uint8Array(0) };
const batch = { hardState: undefined, entries: [entry] };
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function setUp() {
  const { failpoints, clock, crashes, blocks } = createFailpoints();
  const events: string[] = [];
  const hooks = new FailpointHooks(failpoints, undefined);
  const log: MemberWal = {
    append: (_, done) => {
      events.push("written");
      done();
    },
    appendSnapshotRecord: async () => void events.push("marked"),
    release: () => events.push("released"),
  };
  const snapshots: SnapshotStore = {
    write: async () => events.push("saved"),
    open: async () => ({ chunks: (async function* () {})() }),
    removeBefore: async () => void events.push("removed"),
  };
  return {
    failpoints,
    clock,
    crashes,
    blocks,
    events,
    log: hooks.log(log, new DiskActivity()),
    snapshots: hooks.snapshots(snapshots),
    parts: hooks,
  };
}

describe("Failpoint injection", () => {
  it("does not delay or change WAL and snapshot operations if no failpoint is set", async () => {
    const { log, snapshots, events, parts: hooks } = setUp();
    log.append(batch, () => events.push("done"));
    assert.deepEqual(events, ["written", "done"]);
    assert.equal(hooks.beforeApply([entry]), undefined);
    await log.appendSnapshotRecord(metadata);
    log.release(1);
    await snapshots.write(metadata, []);
    await snapshots.open(metadata);
    await snapshots.removeBefore(7);
    await hooks.beforeDefragment();
    assert.deepEqual(events.slice(2), ["marked", "released", "saved", "removed"]);
  });

  it("completes WAL appends late but in order if the raftAfterSave failpoint is set to sleep", async () => {
    const { log, events, failpoints, clock } = setUp();
    failpoints.set("raftAfterSave", '1*sleep("30s")');
    log.append(batch, () => events.push("first"));
    log.append(batch, () => events.push("second"));
    await settle();
    assert.deepEqual(events, ["written", "written"]);
    clock.advance(30_000);
    await settle();
    log.append(batch, () => events.push("third"));
    assert.deepEqual(events.slice(2), ["first", "second", "written", "third"]);
  });

  it("pauses the Raft loop when raftBeforeSave sleeps", async () => {
    const { parts: hooks, events, failpoints, clock } = setUp();
    failpoints.set("raftBeforeSave", '1*sleep("30s")');
    void hooks.beforeReady()?.then(() => events.push("on"));
    await settle();
    assert.equal(events.length, 0);
    clock.advance(30_000);
    await settle();
    assert.deepEqual(events, ["on"]);
    assert.equal(hooks.beforeReady(), undefined);
  });

  it("can make saving a snapshot fail, with separate failpoints for local snapshots and those from the leader", async () => {
    const { snapshots, failpoints } = setUp();
    failpoints.set("snapDBDirSyncError", 'return("no sync")');
    await assert.rejects(snapshots.write(metadata, [], 100), /^Error: no sync$/);
    await snapshots.write(metadata, []);
    failpoints.setAll('raftBeforeSaveSnap=return("full");applyBeforeOpenSnapshot=return("gone")');
    await assert.rejects(snapshots.write(metadata, []), /^Error: full$/);
    await assert.rejects(snapshots.open(metadata), /^Error: gone$/);
  });

  it("lets a snapshot open but fails its first read if the applyAfterOpenSnapshot failpoint returns an error", async () => {
    const { snapshots, failpoints } = setUp();
    failpoints.set("applyAfterOpenSnapshot", 'return("unreadable")');
    const { chunks } = await snapshots.open(metadata);
    await assert.rejects(chunks[Symbol.asyncIterator]().next(), /^Error: unreadable$/);
  });

  it("blocks the thread when a synchronous failpoint sleeps", () => {
    const { parts: hooks, failpoints, blocks } = setUp();
    failpoints.setAll("compactAfterAcquiredBatchTxLock=sleep(1);compactBeforeSetFinishedCompact=sleep(2)");
    hooks.compactionBatchStarted();
    hooks.compactionFinished();
    failpoints.set("beforeWritebackBuf", "sleep(3)");
    hooks.revisionWritten();
    assert.deepEqual(blocks, [1, 2, 3]);
  });

  it("crashes the member if a failpoint in applying entries, compaction or defragmentation is set to panic", async () => {
    const { parts: hooks, failpoints, crashes } = setUp();
    failpoints.setAll(
      "beforeApplyOneEntryNormal=panic;beforeApplyOneConfChange=panic;compactBeforeSetFinishedCompact=panic;defragBeforeCopy=panic",
    );
    void hooks.beforeApply([entry]);
    void hooks.beforeApply([entry, { ...entry, type: entryType.confChange }]);
    hooks.compactionFinished();
    await hooks.beforeDefragment();
    assert.equal(crashes(), 4);
    failpoints.set("compactBeforeSetFinishedCompact", 'return("ignored")');
    hooks.compactionFinished();
  });
});
