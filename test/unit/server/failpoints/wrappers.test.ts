import assert from "node:assert/strict";
import { FailpointHooks } from "../../../../src/server/failpoints/wrappers.ts";
import type { NodeOptions } from "../../../../src/server/node/index.ts";
import { emptyConfState, entryType } from "../../../../src/server/raft/index.ts";
import { createFailpoints } from "./fake-failpoints.ts";

const metadata = { index: 7, term: 2, confState: emptyConfState };
const entry = { term: 1, index: 1, type: entryType.normal, data: new Uint8Array(0) };
const batch = { hardState: undefined, entries: [entry] };
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function setUp() {
  const { failpoints, clock, crashes, blocks } = createFailpoints();
  const events: string[] = [];
  const parts = new FailpointHooks(failpoints, undefined);
  const log: NodeOptions["wal"] = {
    append: (_, done) => {
      events.push("written");
      done();
    },
    appendSnapshotRecord: async () => void events.push("marked"),
    release: () => events.push("released"),
  };
  const snapshots: NodeOptions["snapshots"] = {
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
    log: parts.log(log),
    snapshots: parts.snapshots(snapshots),
    parts,
  };
}

describe("A part of a member with failpoints", () => {
  it("does what it did, in the same turn, while none is set", async () => {
    const { log, snapshots, events, parts } = setUp();
    log.append(batch, () => events.push("done"));
    assert.deepEqual(events, ["written", "done"]);
    assert.equal(parts.beforeApply([entry]), undefined);
    await log.appendSnapshotRecord(metadata);
    log.release(1);
    await snapshots.write(metadata, []);
    await snapshots.open(metadata);
    await snapshots.removeBefore(7);
    await parts.beforeDefragment();
    assert.deepEqual(events.slice(2), ["marked", "released", "saved", "removed"]);
  });

  it("tells of writes late and in order behind raftAfterSave", async () => {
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

  it("holds the loop around raft at raftBeforeSave", async () => {
    const { parts, events, failpoints, clock } = setUp();
    failpoints.set("raftBeforeSave", '1*sleep("30s")');
    void parts.beforeReady()?.then(() => events.push("on"));
    await settle();
    assert.equal(events.length, 0);
    clock.advance(30_000);
    await settle();
    assert.deepEqual(events, ["on"]);
    assert.equal(parts.beforeReady(), undefined);
  });

  it("fails to take in another member's snapshot, and saves its own", async () => {
    const { snapshots, failpoints } = setUp();
    failpoints.set("snapDBDirSyncError", 'return("no sync")');
    await assert.rejects(snapshots.write(metadata, [], 100), /^Error: no sync$/);
    await snapshots.write(metadata, []);
    failpoints.setAll('raftBeforeSaveSnap=return("full");applyBeforeOpenSnapshot=return("gone")');
    await assert.rejects(snapshots.write(metadata, []), /^Error: full$/);
    await assert.rejects(snapshots.open(metadata), /^Error: gone$/);
  });

  it("has a snapshot open, and nothing of it read, at applyAfterOpenSnapshot", async () => {
    const { snapshots, failpoints } = setUp();
    failpoints.set("applyAfterOpenSnapshot", 'return("unreadable")');
    const { chunks } = await snapshots.open(metadata);
    await assert.rejects(chunks[Symbol.asyncIterator]().next(), /^Error: unreadable$/);
  });

  it("holds the thread where it sleeps within a turn", () => {
    const { parts, failpoints, blocks } = setUp();
    failpoints.setAll("compactAfterAcquiredBatchTxLock=sleep(1);compactBeforeSetFinishedCompact=sleep(2)");
    parts.compactionBatchStarted();
    parts.compactionFinished();
    failpoints.set("beforeWritebackBuf", "sleep(3)");
    parts.revisionWritten();
    assert.deepEqual(blocks, [1, 2, 3]);
  });

  it("crashes beside what is applied, compacted and defragmented", async () => {
    const { parts, failpoints, crashes } = setUp();
    failpoints.setAll(
      "beforeApplyOneEntryNormal=panic;beforeApplyOneConfChange=panic;compactBeforeSetFinishedCompact=panic;defragBeforeCopy=panic",
    );
    void parts.beforeApply([entry]);
    void parts.beforeApply([entry, { ...entry, type: entryType.confChange }]);
    parts.compactionFinished();
    await parts.beforeDefragment();
    assert.equal(crashes(), 4);
    failpoints.set("compactBeforeSetFinishedCompact", 'return("nobody hears it")');
    parts.compactionFinished();
  });
});
