import assert from "node:assert/strict";
import { createPrng } from "../../../../src/lib/prng.ts";
import type { RecordCursor, VersionedRecord } from "../../../../src/server/storage/engine.ts";
import { KeyHistory } from "../../../../src/server/storage/key-history.ts";
import { RecordLog } from "../../../../src/server/storage/record-log.ts";
import { put } from "../../../contract/engine-fixture.ts";

/** Appends a record with a history of its own and a size of 1. */
const append = (log: RecordLog, record: VersionedRecord): void =>
  log.append(record, new KeyHistory(record), 1);

function createLog(count: number): RecordLog {
  const log = new RecordLog();
  for (let i = 0; i < count; i++) append(log, put("a", 2 + (i >> 1), i & 1));
  return log;
}

const positions = (records: readonly VersionedRecord[]): number[] =>
  records.map((record) => record.modRevision * 2 + record.sub);

/** Reads a cursor to its end. */
function rest(cursor: RecordCursor, countMax = 900): VersionedRecord[] {
  const records: VersionedRecord[] = [];
  for (;;) {
    const page = cursor.next(countMax) as readonly VersionedRecord[];
    if (page.length === 0) return records;
    records.push(...page);
  }
}

const positionsFrom = (log: RecordLog, fromRevision: number, toRevision: number): number[] =>
  positions(rest(log.cursor(fromRevision, toRevision)));

/** Removes, in random order, the records up to `toRevision` that `isKept` rejects. */
function removeUpTo(log: RecordLog, toRevision: number, isKept: (record: VersionedRecord) => boolean): void {
  const prng = createPrng(toRevision);
  const removed = rest(log.cursor(0, toRevision)).filter((record) => !isKept(record));
  while (removed.length > 0) {
    const [record] = removed.splice(prng.below(removed.length), 1);
    log.remove(record!);
  }
}

describe("The in-memory list of MVCC records in revision order", () => {
  it("returns all records of any revision range, for any page size", () => {
    const log = createLog(5_000);
    assert.equal(log.count, 5_000);
    assert.equal(log.newestRevision, 2_501);
    for (const [from, to] of [
      [0, 9_999],
      [2, 2],
      [257, 258],
      [258, 1_000],
      [2_501, 2_501],
      [2_502, 9_999],
      [10, 9],
    ] as const) {
      const expected = Array.from({ length: 5_000 }, (_, i) => i + 4).filter(
        (p) => p >> 1 >= from && p >> 1 <= to,
      );
      for (const countMax of [1, 511, 512, 513, 9_000]) {
        assert.deepEqual(positions(rest(log.cursor(from, to), countMax)), expected);
      }
    }
  });

  it("can be scanned in batches, even if records are removed between batches", () => {
    const log = createLog(5_000);
    const seen: number[] = [];
    let after: VersionedRecord | undefined;
    let batches = 0;
    do {
      after = log.visit(100, 2_000, after, 300, ({ modRevision, sub }) => seen.push(2 * modRevision + sub));
      batches++;
      // Remove visited records, which repacks the chunks.
      if (batches === 5) removeUpTo(log, 700, () => false);
    } while (after !== undefined);
    assert.deepEqual(
      seen,
      Array.from({ length: 3_802 }, (_, i) => 200 + i),
    );
    assert.equal(batches, 13);
    assert.equal(
      log.visit(9_000, 9_999, undefined, 10, () => assert.fail("there are no records in this range")),
      undefined,
    );
  });

  it("tracks the count and size of the remaining records after removals", () => {
    for (const keptOf of [2, 3, 10, 100, 5_000]) {
      const log = createLog(5_000);
      const isKept = ({ modRevision, sub }: VersionedRecord): boolean =>
        (2 * modRevision + sub) % keptOf === 0;
      removeUpTo(log, 1_000, isKept);
      const expected = Array.from({ length: 5_000 }, (_, i) => i + 4).filter(
        (p) => p >= 2_002 || p % keptOf === 0,
      );
      assert.deepEqual(positionsFrom(log, 0, 9_999), expected);
      assert.deepEqual([log.count, log.sizeBytes], [expected.length, expected.length]);
    }
  });

  it("fails an assertion when removing a record that is not in the log", () => {
    const log = createLog(10);
    const record = put("a", 3, 0);
    append(log, put("a", 9, 0));
    assert.throws(() => log.remove(record), { name: "AssertionError" });
    assert.throws(() => new RecordLog().remove(record), { name: "AssertionError" });
  });

  it("keeps each record linked to the versions of its key after other records are removed", () => {
    const log = new RecordLog();
    const histories = new Map<VersionedRecord, KeyHistory>();
    for (let modRevision = 2; modRevision < 2_002; modRevision++) {
      const record = put("a", modRevision, 0);
      const history = new KeyHistory(record);
      histories.set(record, history);
      log.append(record, history, 1);
    }
    for (const divisor of [1, 2, 3]) {
      removeUpTo(log, 1_500, ({ modRevision }) => modRevision % divisor === 0);
      log.visit(0, 9_999, undefined, 9_999, (record, history) => {
        assert.equal(history, histories.get(record));
      });
    }
    assert.equal(log.count, 250 + 501);
  });

  it("lets an open cursor return every remaining record in order after some records are removed", () => {
    for (let taken = 0; taken <= 3_000; taken += 100) {
      const log = createLog(3_000);
      const open = log.cursor(0, 9_999);
      const seen: number[] = [];
      for (let i = 0; i < taken; i += 50)
        seen.push(...positions(open.next(50) as readonly VersionedRecord[]));
      removeUpTo(log, 900, (record) => record.modRevision % 7 === 0);
      for (let i = 0; i < 10; i++) append(log, put("a", 5_000 + i, 0));
      seen.push(...positions(rest(open)));
      const stays = positionsFrom(log, 0, 9_999);
      assert.deepEqual(
        seen.filter((position) => stays.includes(position)),
        // A cursor that had reached the end before the removal still sees what was appended.
        stays,
      );
      assert.deepEqual(
        seen,
        seen.toSorted((a, b) => a - b),
      );
    }
  });

  it("returns no more records through an open cursor once the whole list has been replaced", () => {
    const log = createLog(100);
    const open = log.cursor(0, 9_999);
    assert.equal((open.next(10) as readonly VersionedRecord[]).length, 10);
    log.replaceBy(createLog(200));
    assert.deepEqual(rest(open), []);
    assert.equal(positionsFrom(log, 0, 9_999).length, 200);
  });

  it("accepts appends after all records have been removed", () => {
    const log = createLog(2_000);
    removeUpTo(log, 9_999, () => false);
    assert.equal(log.count, 0);
    assert.deepEqual([log.newestRevision, log.sizeBytes], [-1, 0]);
    assert.deepEqual(positionsFrom(log, 0, 9_999), []);
    append(log, put("a", 3, 0));
    assert.deepEqual(positionsFrom(log, 0, 9_999), [6]);
    assert.equal(log.count, 1);
  });
});
