import assert from "node:assert/strict";
import {
  type Entry,
  emptyConfState,
  entryType,
  type Snapshot,
} from "../../../../../src/server/raft/index.ts";
import { UnstableLog } from "../../../../../src/server/raft/log/unstable-log.ts";

function entries(from: number, to: number, term: number): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => ({
    term,
    index: from + i,
    type: entryType.normal,
    data: new Uint8Array(1),
  }));
}

function snapshot(index: number, term: number): Snapshot {
  return { metadata: { index, term, confState: emptyConfState }, data: new Uint8Array(0) };
}

function setUp(offset = 5) {
  const log = new UnstableLog(offset);
  const indexes = (): number[] => log.nextEntries().map(({ index }) => index);
  return { log, indexes };
}

describe("UnstableLog (Raft entries and snapshots that are not yet on disk)", () => {
  it("returns its last index and the term of each entry, or undefined while it is empty", () => {
    const { log } = setUp();
    assert.deepEqual([log.lastIndex(), log.term(4), log.term(5)], [undefined, undefined, undefined]);
    log.truncateAndAppend(entries(5, 6, 1));
    assert.deepEqual([log.lastIndex(), log.term(6), log.term(7)], [6, 1, undefined]);
    assert.throws(() => log.truncateAndAppend(entries(9, 9, 1)), /leaves a gap/);
  });

  it("hands out each entry only once to be written to disk, but hands out a new entry that overwrites the same index", () => {
    const { log, indexes } = setUp();
    log.truncateAndAppend(entries(5, 8, 1));
    log.acceptInProgress();
    assert.deepEqual([indexes(), log.hasNextEntries()], [[], false]);
    log.truncateAndAppend(entries(9, 9, 1));
    assert.deepEqual(indexes(), [9]);
    log.truncateAndAppend(entries(7, 7, 2));
    assert.deepEqual([indexes(), log.lastIndex(), log.offsetInProgress], [[7], 7, 7]);
    log.truncateAndAppend(entries(3, 4, 3));
    assert.deepEqual([indexes(), log.offset], [[3, 4], 3]);
  });

  it("releases entries once they are on disk, unless a later term has overwritten them during the write", () => {
    const { log } = setUp();
    log.truncateAndAppend(entries(5, 7, 2));
    log.stableTo(1, 6);
    log.stableTo(2, 9);
    assert.equal(log.offset, 5);
    log.stableTo(2, 6);
    assert.deepEqual([log.offset, log.length, log.offsetInProgress], [7, 1, 7]);
  });

  it("keeps a snapshot until the snapshot itself is saved, even if a log entry with the same index is saved first", () => {
    const { log } = setUp();
    log.truncateAndAppend(entries(5, 7, 1));
    log.restore(snapshot(20, 3));
    assert.deepEqual(
      [log.offset, log.length, log.lastIndex(), log.term(20), log.term(19)],
      [21, 0, 20, 3, undefined],
    );
    assert.equal(log.nextSnapshot()?.metadata.index, 20);
    log.acceptInProgress();
    assert.equal(log.nextSnapshot(), undefined);
    log.stableTo(3, 20);
    assert.deepEqual([log.offset, log.snapshot?.metadata.index], [21, 20]);
    log.stableSnapshotTo(19);
    assert.equal(log.snapshot?.metadata.index, 20);
    log.stableSnapshotTo(20);
    assert.equal(log.snapshot, undefined);
    log.stableSnapshotTo(20);
    log.restore(snapshot(30, 3));
    assert.equal(
      log.nextSnapshot()?.metadata.index,
      30,
      "a later snapshot must be returned for persisting too",
    );
  });
});
