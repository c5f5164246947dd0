import assert from "node:assert/strict";
import fc from "fast-check";
import { limits } from "../../../../src/lib/limits.ts";
import { CommitTimes } from "../../../../src/server/state/index.ts";

/** A table over a store that has only its two revisions. */
class Fixture {
  readonly store = { currentRevision: 1, compactRevision: -1 };
  table = new CommitTimes(this.store);

  /** Records a time and then creates `count` revisions. */
  write(timeMs: number, count = 1): void {
    this.table.record(timeMs);
    this.store.currentRevision += count;
  }

  compact(revision: number): void {
    this.store.compactRevision = revision;
    this.table.compact();
  }

  timesOf(...revisions: number[]): (number | undefined)[] {
    return revisions.map((revision) => this.table.timeOf(revision));
  }
}

describe("The table that maps revisions to their commit times", () => {
  it("gives each revision the last timestamp that was recorded before the revision was written", () => {
    const fixture = new Fixture();
    fixture.write(1_000, 0);
    fixture.write(2_000, 2);
    fixture.write(3_000, 0);
    fixture.write(4_000);
    fixture.write(5_000, 0);
    assert.deepEqual(fixture.timesOf(1, 2, 3, 4, 5), [undefined, 2_000, 2_000, 4_000, undefined]);
    const revisions = [999, 1_000, 1_999, 2_000, 3_999, 4_000, 9_000].map((timeMs) =>
      fixture.table.revisionAt(timeMs),
    );
    assert.deepEqual(revisions, [undefined, 1, 1, 3, 3, 4, 4]);
    assert.equal(fixture.table.size, 4);
  });

  it("keeps the time of the compact revision and forgets earlier ones", () => {
    const fixture = new Fixture();
    for (const timeMs of [1_000, 2_000, 3_000]) fixture.write(timeMs, 2);
    fixture.compact(5);
    assert.deepEqual(fixture.timesOf(3, 4, 5, 6), [undefined, undefined, 2_000, 3_000]);
    assert.deepEqual([fixture.table.revisionAt(1_999), fixture.table.revisionAt(2_000)], [undefined, 5]);
    assert.equal(fixture.table.size, 2);
  });

  it("does not go backwards or change earlier times when the clock jumps back", () => {
    const fixture = new Fixture();
    for (const timeMs of [5_000, 6_000, 1, 7_000]) fixture.write(timeMs);
    assert.deepEqual(fixture.timesOf(2, 3, 4, 5), [5_000, 6_000, 6_000, 7_000]);
    assert.equal(fixture.table.revisionAt(5_500), 2);
  });

  it("returns correct times again once a revision with a wrong, far-future timestamp has been compacted", () => {
    const fixture = new Fixture();
    for (const timeMs of [1_000, 9e12, 3_000, 4_000]) fixture.write(timeMs);
    assert.deepEqual(fixture.timesOf(4, 5), [9e12, 9e12]);
    fixture.compact(4);
    assert.deepEqual(fixture.timesOf(4, 5), [3_000, 4_000]);
  });

  it("forgets the oldest times instead of exceeding its maximum number of rows", () => {
    const fixture = new Fixture();
    const count = limits.commitTimeRowsMax + 1;
    for (let second = 1; second <= count; second++) fixture.write(second * 1_000);
    assert.ok(fixture.table.size <= limits.commitTimeRowsMax);
    assert.deepEqual(fixture.timesOf(2, count + 1), [undefined, count * 1_000]);
    assert.equal(fixture.table.revisionAt(1_000), undefined);
  });

  it("can be recovered from its saved blocks after any sequence of writes, compactions and restores", () => {
    const step = fc.tuple(
      fc.constantFrom("write", "idle", "compact", "restore", "save", "restart"),
      fc.nat(600),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40, size: "max" }), (steps) => {
        const fixture = new Fixture();
        const disk = new Map<number, Buffer>();
        const saveAndRecover = (): CommitTimes => {
          for (const { position, rows } of fixture.table.takeChanges()) {
            if (rows === undefined) disk.delete(position);
            else disk.set(position, rows);
          }
          assert.deepEqual(fixture.table.takeChanges(), []);
          const recovered = new CommitTimes(fixture.store);
          recovered.recover([...disk].map(([position, rows]) => ({ position, rows })));
          assert.ok(recovered.encode().equals(fixture.table.encode()));
          return recovered;
        };
        for (const [kind, n] of steps) {
          const { store, table } = fixture;
          if (kind === "write") for (let i = 0; i < n; i++) fixture.write(1 + ((i * n) % 997));
          else if (kind === "idle") fixture.write(1 + n, 0);
          else if (kind === "compact")
            fixture.compact(Math.min(store.currentRevision, store.compactRevision + n));
          else if (kind === "restore") table.restore(table.encode(Math.min(n, table.size)));
          else if (kind === "save") saveAndRecover();
          else fixture.table = saveAndRecover();
        }
        const recovered = saveAndRecover();
        for (let revision = 0; revision <= fixture.store.currentRevision; revision++)
          assert.equal(recovered.timeOf(revision), fixture.table.timeOf(revision));
      }),
    );
  });
});
