import assert from "node:assert/strict";
import * as fc from "fast-check";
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
    assert.throws(() => fixture.table.revisionAt(5_500), /is ambiguous.* revision 2 or 4,/);
  });

  describe("after a clock was corrected", () => {
    const [MINUTE_MS, YEAR] = [60_000, 525_600];
    const msOf = (minute: number): number => Date.UTC(2026, 5, 1) + minute * MINUTE_MS;

    /** Writes the revisions from 2 on at the given minutes. Returns the result of each lookup, or its candidates. */
    function lookUp(written: number[], now: number, ...minutes: number[]): unknown[] {
      const fixture = new Fixture();
      for (const minute of written) fixture.write(msOf(minute));
      return minutes.map((minute) => {
        try {
          return fixture.table.revisionAt(msOf(minute), msOf(now));
        } catch (error) {
          return /is ambiguous.* revision ([\d or]+),/.exec(String(error))![1];
        }
      });
    }

    it("rejects the times from the last good write to the time that a clock showed while it was ahead", () => {
      const results = lookUp([0, 10, 71, 20, 30, 70.99, 80], 90, -1, 5, 15, 25, 75, 85);
      assert.deepEqual(results, [undefined, 2, "3 or 4", "3 or 5", 7, 8]);
    });

    it("rejects the times from the time that a clock showed while it was behind to the next good write", () => {
      const results = lookUp([0, 10, 70, 20, 21, 90], 100, 5, 20.5, 80, 95);
      assert.deepEqual(results, [2, "3 or 5", "4 or 6", 7]);
    });

    it("rejects only the times of the incident if the clock was wrong by years", () => {
      for (const error of [YEAR, -50 * YEAR]) {
        const results = lookUp([0, 10, 11 + error, 12 + error, 20, 30], 40, -1, 5, 15, 25, 35);
        assert.deepEqual(results, [undefined, 2, "3 or 5", 6, 7], String(error));
      }
    });

    it("rejects a time although nothing has been written since the correction", () => {
      assert.deepEqual(lookUp([0, 10, 71], 20, 5, 15, 20, 80), [2, "3 or 4", "3 or 4", 4]);
    });

    it("rejects a time if the clock was already ahead at the first write", () => {
      assert.deepEqual(lookUp([60, 10, 20], 30, 15), ["1 or 3"]);
    });

    it("ignores the steps that leaders with slightly different clocks cause", () => {
      const results = lookUp([0, 1, 0.94, 0.98, 2], 1.94, 0.5, 0.96, 1.5, 2);
      assert.deepEqual(results, [2, 2, 5, 6]);
    });

    it("gives new stamps the corrected time, but does not follow a small step back", () => {
      const { table } = new Fixture();
      const timesMs = [100_000, 98_000, 50_000].map((timeMs) => {
        table.record(timeMs);
        return table.latestTimeMs;
      });
      assert.deepEqual(timesMs, [100_000, 100_000, 50_000]);
    });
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

  it("can be recovered from its saved blocks after any sequence of writes, compactions and restores", async () => {
    const step = fc.tuple(
      fc.constantFrom("write", "idle", "compact", "restore", "save", "restart"),
      fc.nat(600),
    );
    await fc.assert(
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
