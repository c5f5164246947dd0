import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type ByteString, OPEN_END } from "../../../../src/lib/bytes.ts";
import { CountHistory } from "../../../../src/server/storage/count-history.ts";

const key = fc.constantFrom(..."abcdef") as fc.Arbitrary<ByteString>;
const everything = { start: OPEN_END, end: OPEN_END };

describe("CountHistory (a list of recent key creations and deletions)", () => {
  it("returns the exact change in a range's key count since a revision, or undefined if it has dropped the entries needed", async () => {
    const revisions = fc.array(fc.array(key, { maxLength: 5 }), { maxLength: 30 });
    const end = fc.oneof(key, fc.constant(OPEN_END));
    await fc.assert(
      fc.property(
        revisions,
        key,
        end,
        fc.integer({ min: 1, max: 2_000 }),
        (toggled, start, end, bytesMax) => {
          const history = new CountHistory(0, bytesMax);
          const live = new Set<ByteString>();
          const counts = [0];
          for (const keys of toggled) {
            for (const key of keys) {
              const isDeleted = live.delete(key);
              if (!isDeleted) live.add(key);
              history.add(key, counts.length, isDeleted ? -1 : 1);
            }
            counts.push([...live].filter((key) => key >= start && (end === OPEN_END || key < end)).length);
          }
          for (const [revision, count] of counts.entries()) {
            const growth = history.growthSince({ start, end }, revision, Number.POSITIVE_INFINITY);
            const isRecent = 33 * toggled.slice(revision).flat().length <= bytesMax / 2;
            if (isRecent || growth !== undefined) assert.equal(growth, (counts.at(-1) as number) - count);
          }
        },
      ),
      { numRuns: 500 },
    );
  });

  it("forgets the changes up to a compaction, and still counts at the compact revision", () => {
    const history = new CountHistory(0);
    for (const revision of [1, 2, 2, 3, 4]) history.add("k" as ByteString, revision, 1);
    history.compact(0);
    assert.equal(history.growthSince(everything, 0, 1_000), 5);
    history.compact(2);
    assert.equal(history.growthSince(everything, 1, 1_000), undefined);
    assert.equal(history.growthSince(everything, 2, 1_000), 2);
    history.compact(9);
    assert.equal(history.growthSince(everything, 9, 1_000), 0);
  });

  it("returns undefined if the requested revision is older than its entries, or if too many entries would have to be scanned", () => {
    const history = new CountHistory(10, 1_000);
    assert.equal(history.growthSince(everything, 9, 1_000), undefined);
    for (let revision = 11; revision <= 100; revision++) history.add("k" as ByteString, revision, 1);
    assert.equal(history.growthSince(everything, 60, 1_000), undefined);
    assert.equal(history.growthSince(everything, 95, 5), 5);
    assert.equal(history.growthSince(everything, 95, 4), undefined);
  });
});
