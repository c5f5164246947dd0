import assert from "node:assert/strict";
import * as fc from "fast-check";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { type Entry, emptyConfState, entryType, MemoryLog } from "../../../../../src/server/raft/index.ts";
import { RaftLog } from "../../../../../src/server/raft/log/log.ts";

const NO_LIMIT = Number.POSITIVE_INFINITY;
/** Size that `entryBytes` adds to an entry's data. */
const ENTRY_OVERHEAD_BYTES = 16;

function entries(from: number, to: number, term: number, dataBytes = 10): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => ({
    term,
    index: from + i,
    type: entryType.normal,
    data: new Uint8Array(dataBytes),
  }));
}

function indexes(list: readonly Entry[]): number[] {
  return list.map((entry) => entry.index);
}

/**
 * Creates a log with `durable` entries of term 1 in storage, followed by `tail` unstable entries of term 2.
 */
function setUp(durable: number, tail: number, applyBytesMax = 1_000_000) {
  const stable = new MemoryLog();
  stable.append(entries(1, durable, 1));
  const log = new RaftLog(stable, applyBytesMax, silentLogger);
  log.append(entries(durable + 1, durable + tail, 2));
  /** Simulates a completed write of the entries up to index `to`. */
  const persist = (to: number): void => {
    stable.append(log.slice(stable.lastIndex() + 1, to + 1, NO_LIMIT));
    log.unstable.stableTo(log.term(to)!, to);
  };
  return { stable, log, persist };
}

describe("RaftLog", () => {
  it("starts at the end of storage, with only the snapshot considered committed", () => {
    const stable = new MemoryLog();
    stable.reset(10, 3);
    stable.append(entries(11, 12, 4));
    const log = new RaftLog(stable, 100, silentLogger);
    assert.deepEqual([log.committed, log.applying, log.applied], [10, 10, 10]);
    assert.deepEqual([log.lastIndex(), log.lastTerm(), log.term(10), log.term(9)], [12, 4, 3, undefined]);
    assert.equal(log.unstable.length > 0, false);
  });

  it("returns the terms of stable and unstable entries, and undefined beyond the end", () => {
    const { log } = setUp(3, 2);
    assert.deepEqual(
      [0, 1, 3, 4, 5, 6].map((index) => log.term(index)),
      [0, 1, 1, 2, 2, undefined],
    );
    assert.equal(log.lastTerm(), 2);
  });

  it("returns each entry for persisting only once", () => {
    const { log } = setUp(2, 2);
    assert.deepEqual(indexes(log.unstable.nextEntries()), [3, 4]);
    assert.equal(log.unstable.hasNextEntries(), true);
    log.unstable.acceptInProgress();
    assert.equal(log.unstable.hasNextEntries(), false);
    assert.deepEqual(log.unstable.nextEntries(), []);
    log.append(entries(5, 5, 2));
    assert.deepEqual(indexes(log.unstable.nextEntries()), [5]);
    assert.equal(log.unstable.length > 0, true);
  });

  it("keeps entries in memory while they are being written to disk, and does not request a second write", () => {
    const { log, persist } = setUp(2, 3);
    log.unstable.acceptInProgress();
    persist(4);
    assert.equal(log.unstable.length > 0, true);
    assert.deepEqual(log.unstable.nextEntries(), []);
    assert.deepEqual([log.term(4), log.term(5), log.lastIndex()], [2, 2, 5]);
    persist(5);
    assert.equal(log.unstable.length > 0, false);
  });

  it("does not request a write of entries that have already been reported as durable", () => {
    const { log, persist } = setUp(2, 2);
    persist(4);
    assert.equal(log.unstable.hasNextEntries(), false);
  });

  it("ignores a report that an entry is durable if the entry has another term, is missing, or is already durable", () => {
    const { log } = setUp(2, 2);
    log.unstable.stableTo(1, 4);
    log.unstable.stableTo(2, 9);
    log.unstable.stableTo(1, 2);
    assert.deepEqual(indexes(log.unstable.nextEntries()), [3, 4]);
  });

  it("rejects an append that leaves a gap or overwrites committed entries", () => {
    const { log } = setUp(2, 2);
    assert.throws(() => log.append(entries(6, 6, 2)), /leaves a gap/);
    log.commitTo(4);
    assert.throws(() => log.append(entries(4, 4, 3)), /already committed up to index 4/);
    log.append([]);
    assert.equal(log.lastIndex(), 4);
  });

  it("never lowers the commit index, and throws if it is beyond the end of the log", () => {
    const { log } = setUp(2, 2);
    log.commitTo(3);
    log.commitTo(1);
    assert.equal(log.committed, 3);
    assert.throws(() => log.commitTo(5), /may be corrupt or truncated/);
  });

  it("advances the commit index in maybeCommit only to an entry of the leader's term", () => {
    const { log } = setUp(2, 2);
    assert.equal(log.maybeCommit(2, 2), false);
    assert.equal(log.maybeCommit(2, 5), false);
    assert.equal(log.committed, 0);
    assert.equal(log.maybeCommit(2, 3), true);
    assert.equal(log.committed, 3);
    assert.equal(log.maybeCommit(2, 3), false);
  });

  it("returns only committed, durable entries for applying if the caller does not allow entries that are not durable yet", () => {
    const { log, persist } = setUp(2, 2);
    assert.deepEqual(log.nextCommitted(false), []);
    log.commitTo(4);
    assert.deepEqual(indexes(log.nextCommitted(false)), [1, 2]);
    log.acceptApplying(log.nextCommitted(false), false);
    assert.equal(log.hasNextCommitted(false), false);
    persist(3);
    assert.deepEqual(indexes(log.nextCommitted(false)), [3]);
  });

  it("returns no more committed entries while those being applied have reached the size limit (applyBytesMax)", () => {
    const each = 10 + ENTRY_OVERHEAD_BYTES;
    const { log } = setUp(10, 0, 3 * each);
    log.commitTo(10);
    const first = log.nextCommitted(false);
    assert.deepEqual(indexes(first), [1, 2, 3]);
    log.acceptApplying(first, false);
    assert.equal(log.hasNextCommitted(false), false);
    assert.deepEqual(log.nextCommitted(false), []);
    log.appliedTo(2, 2 * each);
    assert.deepEqual(indexes(log.nextCommitted(false)), [4, 5]);
    log.acceptApplying([], false);
    assert.equal(log.applying, 3);
  });

  it("throws if the applied index moves backwards or beyond the commit index", () => {
    const { log } = setUp(4, 0);
    log.commitTo(3);
    log.appliedTo(2, 0);
    assert.equal(log.applying, 2);
    assert.throws(() => log.appliedTo(1, 0), /out of range/);
    assert.throws(() => log.appliedTo(4, 0), /out of range/);
  });

  it("slices any range of stable and unstable entries within the size limit, returning at least one entry", async () => {
    const each = 10 + ENTRY_OVERHEAD_BYTES;
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 8 }),
        fc.integer({ min: 0, max: 8 }),
        fc.nat(),
        fc.nat(),
        fc.nat(20 * each),
        (durable, tail, fromSeed, lengthSeed, bytesMax) => {
          const { log } = setUp(durable, tail);
          const from = 1 + (fromSeed % log.lastIndex());
          const to = from + 1 + (lengthSeed % (log.lastIndex() + 1 - from));
          const expected = Math.min(to - from, Math.max(1, Math.floor(bytesMax / each)));
          assert.deepEqual(
            indexes(log.slice(from, to, bytesMax)),
            Array.from({ length: expected }, (_, i) => from + i),
          );
        },
      ),
    );
  });

  it("appends only after a matching previous entry, and replaces conflicting entries", () => {
    const { log } = setUp(3, 2);
    assert.equal(log.maybeAppend(4, 1, entries(5, 5, 3), 0), undefined, "entry 4 has a different term");
    assert.equal(log.maybeAppend(6, 2, [], 0), undefined, "entry 6 does not exist");
    assert.equal(log.maybeAppend(4, 2, entries(5, 7, 3), 6), 7);
    assert.deepEqual([log.lastIndex(), log.term(5), log.committed], [7, 3, 6]);
    // A stale append whose entries are all present does not truncate the log.
    assert.equal(log.maybeAppend(4, 2, entries(5, 5, 3), 9), 5);
    assert.deepEqual([log.lastIndex(), log.committed], [7, 6]);
    assert.throws(() => log.maybeAppend(4, 2, entries(5, 5, 9), 0), /conflicts with a committed entry/);
    assert.equal(log.maybeAppend(2, 1, entries(3, 3, 1), 0), 3);
  });

  it("finds the last index at which it may agree with another member's log, given an index and term from that log", () => {
    const stable = new MemoryLog();
    stable.reset(10, 1);
    const log = new RaftLog(stable, 100, silentLogger);
    log.append([...entries(11, 12, 2), ...entries(13, 14, 4)]);
    const find = (index: number, term: number) => {
      const found = log.findConflictByTerm(index, term);
      return [found.index, found.term];
    };
    assert.deepEqual(find(14, 5), [14, 4]);
    assert.deepEqual(find(14, 3), [12, 2]);
    assert.deepEqual(find(14, 1), [10, 1]);
    assert.deepEqual(find(14, 0), [9, 0], "a compacted entry has an unknown term and may match");
    assert.deepEqual(find(20, 4), [20, 0], "an entry beyond the end has an unknown term and may match");
    assert.deepEqual(find(0, 4), [0, 0]);
  });

  it("considers another log up to date if its last term is higher, or equal and the log is at least as long", () => {
    const { log } = setUp(2, 2);
    assert.deepEqual(
      [
        log.isUpToDate(1, 3),
        log.isUpToDate(4, 2),
        log.isUpToDate(5, 2),
        log.isUpToDate(3, 2),
        log.isUpToDate(9, 1),
      ],
      [true, true, true, false, false],
    );
  });

  it("continues from the index of a restored snapshot, and applies nothing until the snapshot is installed", () => {
    const { log, stable } = setUp(2, 2);
    const metadata = { index: 20, term: 5, confState: emptyConfState };
    log.restore({ metadata, data: new Uint8Array(0) });
    assert.deepEqual(
      [log.firstIndex(), log.lastIndex(), log.lastTerm(), log.committed, log.applied],
      [21, 20, 5, 20, 0],
    );
    assert.equal(log.term(4), undefined);
    log.append(entries(21, 21, 5));
    log.commitTo(21);
    assert.equal(log.hasNextCommitted(true), false);
    assert.equal(log.snapshot()?.metadata.index, 20, "the unstable snapshot takes precedence over storage's");
    stable.reset(20, 5);
    log.unstable.stableSnapshotTo(20);
    log.appliedTo(20, 0);
    assert.deepEqual(indexes(log.nextCommitted(true)), [21]);
    assert.equal(log.snapshot(), undefined);
    assert.throws(() => log.slice(20, 22, NO_LIMIT), /out of bound/);
    assert.throws(() => log.slice(21, 23, NO_LIMIT), /out of bound/);
  });

  it("finds a configuration change in a range that needs several scan batches", () => {
    const stable = new MemoryLog();
    stable.append(entries(1, 30, 1, 100_000));
    stable.append([{ term: 1, index: 31, type: entryType.confChange, data: new Uint8Array(9) }]);
    const log = new RaftLog(stable, 100, silentLogger);
    assert.deepEqual(
      [log.hasConfChange(1, 31), log.hasConfChange(1, 32), log.hasConfChange(32, 32)],
      [false, true, false],
    );
  });
});
